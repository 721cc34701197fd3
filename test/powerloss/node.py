"""The process of one node."""

import contextlib
import random
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from http import HTTPStatus
from pathlib import Path

from client import Client, RequestError
from disk import Disk
from waiting import TIMEOUT_SECONDS, polls

# The ports are below the range from which the kernel chooses, so that no connection takes a port while its node is down.
PORTS = range(10_000, 32_000)
# A small journal and frequent retention put checkpoints and deletions into every round.
FLAGS = ("--journal-bytes", "4MiB", "--retention-check-interval", "300ms", "--group-initial-delay", "1ms")


class ExitError(Exception):
    """A node has exited by itself."""


class DamageError(ExitError):
    """A node has exited because its files are damaged."""


def free_addresses() -> Iterator[str]:
    """Yields unused ports of a random loopback address, which other tests are unlikely to share."""
    host = ".".join(map(str, [127, *random.SystemRandom().choices(range(1, 255), k=3)]))
    for port in PORTS:
        try:
            socket.create_server((host, port)).close()
        except OSError:
            continue
        yield f"{host}:{port}"


class Node:
    """A node that keeps its addresses and its disk through restarts."""

    def __init__(self, number: int, disk: Disk, addresses: Iterator[str], log: Path) -> None:
        self.number = number
        self.disk = disk
        self.http, self.kafka, self.peer = next(addresses), next(addresses), next(addresses)
        self._log = log
        self._process: subprocess.Popen[bytes] | None = None

    def start(self, binary: Path, flags: Sequence[str], *, syncs: bool) -> None:
        command: list[str | Path] = ["setpriv", "--pdeathsig", "KILL"]
        if not syncs:
            command += [sys.executable, Path(__file__).with_name("nosync.py")]
        command += [binary, "serve", "--node-id", str(self.number), "--data-dir", self.disk.directory / "data"]
        command += ["--http", self.http, "--kafka", self.kafka, "--peer", self.peer, *FLAGS, *flags]
        with self._log.open("ab") as log:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def require_running(self) -> None:
        if self._process and (status := self._process.poll()) is not None:
            last_line = self._log.read_text(errors="replace").strip().rpartition("\n")[2]
            error = DamageError if "corrupt" in last_line else ExitError
            raise error(f"node {self.number} has exited with status {status}, and {self._log} ends with: {last_line}")

    def await_ready(self) -> None:
        for _ in polls(f"node {self.number} to be ready"):
            self.require_running()
            with contextlib.suppress(RequestError), Client(self.http) as client:
                if client.send("GET", "/readyz").status == HTTPStatus.OK:
                    return

    def send_signal(self, number: int) -> None:
        if self._process:
            self._process.send_signal(number)

    def await_exit(self) -> None:
        if self._process:
            self._process.wait(TIMEOUT_SECONDS)
