"""A throwaway node for an application's tests. With pytest, use the fixtures chronik_node and chronik_client."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING

from ._times import Duration, seconds

if TYPE_CHECKING:
    from typing import Self

__all__ = ["Node"]


class Node:
    """Starts a node on free ports of 127.0.0.1. close() ends it and deletes its data, and so does any end of this process.

    Args:
        flags: Additional flags of `chronik serve`. The node ignores the CHRONIK_* and OTEL_* variables of this process.
        binary: The server's program. The default is CHRONIK_BINARY, or else `chronik` on PATH.
        timeout: How long to wait until the node is ready.

    Attributes:
        url: The HTTP address, for Client.
        kafka: The address for Kafka clients.
        directory: The node's working directory, with its output in the file "log".
    """

    def __init__(self, *flags: str, binary: str | os.PathLike[str] | None = None, timeout: Duration = 60) -> None:
        deadline = time.monotonic() + seconds("timeout", timeout)
        name = os.fspath(binary or os.environ.get("CHRONIK_BINARY") or "chronik")
        program = shutil.which(name)
        if program is None:
            raise FileNotFoundError(f"cannot find the program {name!r}: put chronik on PATH, or set CHRONIK_BINARY to its path")
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("CHRONIK_", "OTEL_"))}
        environment |= dict.fromkeys(("CHRONIK_HTTP", "CHRONIK_KAFKA", "CHRONIK_PEER"), "127.0.0.1:0")
        environment |= {"CHRONIK_LOG_FORMAT": "json", "CHRONIK_GROUP_INITIAL_DELAY": "0s"}
        self.directory = Path(tempfile.mkdtemp(prefix="chronik-"))
        self._pid = os.getpid()
        script = Path(__file__).with_name("_supervisor.py")
        try:
            self._supervisor = subprocess.Popen(
                [sys.executable, "-I", "-S", script, self.directory, Path(program).absolute(), "serve", *flags],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                env=environment,
                start_new_session=True,  # it must outlive a signal to the process group of the tests
            )
        except BaseException:
            shutil.rmtree(self.directory, ignore_errors=True)
            raise
        try:
            ready = self._wait_until_ready(deadline)
        except BaseException:
            self.close()
            raise
        self.url: str = ready["http"]
        self.kafka: str = ready["kafka"]

    def _wait_until_ready(self, deadline: float) -> dict[str, str]:
        log = self.directory / "log"
        while True:
            ended = (self.directory / "ended").exists() or self._supervisor.poll() is not None
            output = log.read_text(encoding="utf-8", errors="replace") if log.exists() else ""
            for line in output.splitlines(keepends=True):
                if '"msg":"ready"' in line and line.endswith("\n"):
                    return dict(json.loads(line))
            if ended or time.monotonic() > deadline:
                raise RuntimeError(f"the node {'ended before it was ready' if ended else 'was not ready in time'}:\n{output[-4000:]}")
            time.sleep(0.01)

    def close(self) -> None:
        """End the node, and delete its directory."""
        if self._pid == os.getpid() and self._supervisor.returncode is None:
            self._supervisor.communicate(b"\n")  # a forked process may keep the pipe open

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
