"""Nodes that lose their power together."""

import contextlib
import random
import signal
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from disk import Disk, isolate_mounts
from node import Node, free_addresses
from report import Count, Report

CUT_AT_FLUSH_CHANCE = 0.7


class Control(StrEnum):
    """A deliberate defect, with which a run must find a loss."""

    NO_SYNC = "no-sync"
    LYING_DISK = "lying-disk"


@dataclass
class Options:
    """The command line, which runner.py describes."""

    chronik: Path
    logs: Path
    file_system: str
    cuts: int
    nodes: int
    object_store: bool
    control: Control | None
    seed: int


class Cluster:
    """Creates a disk for each node in `directory`. The stack `cleanup` kills the nodes and unmounts the disks."""

    def __init__(self, options: Options, directory: Path, report: Report, cleanup: contextlib.ExitStack) -> None:
        self._options = options
        self._report = report
        self._rng = random.Random(f"{options.seed} cluster")
        self.nodes: list[Node] = []
        outer_namespace, addresses = isolate_mounts(), free_addresses()
        for number in range(1, options.nodes + 1):
            disk = Disk(directory / f"disk{number}", options.file_system, self._rng.getrandbits(64), outer_namespace, cleanup)
            self.nodes.append(Node(number, disk, addresses, options.logs / f"node{number}.log"))
        cleanup.callback(self._kill)

    def start(self) -> None:
        flags = []
        if self._options.object_store:  # The store is on the first disk, so that it loses power too.
            flags += ["--object-store", (self.nodes[0].disk.directory / "store").as_uri(), "--restore-point-interval", "1s"]
        if len(self.nodes) > 1:
            flags += ["--peers", ",".join(f"{node.number}@{node.peer}" for node in self.nodes)]
        for node in self.nodes:
            node.start(self._options.chronik, flags, syncs=self._options.control is not Control.NO_SYNC)

    def await_ready(self) -> None:
        for node in self.nodes:
            node.await_ready()

    def require_running(self) -> None:
        for node in self.nodes:
            node.require_running()

    def begin_control(self) -> None:
        """Makes the empty topics durable, so that a control loses records instead of the whole cluster."""
        for node in self.nodes:
            node.send_signal(signal.SIGSTOP)  # The sync must not catch a node between two related writes.
            node.disk.begin_control(lying=self._options.control is Control.LYING_DISK)
            node.send_signal(signal.SIGCONT)

    def begin_clean_stop(self) -> None:
        for node in self.nodes:
            node.send_signal(signal.SIGTERM)

    def cut_power(self) -> None:
        """Cuts the power, and mounts the disks again. A file that nobody syncs, the canary, shows whether the cut loses anything."""
        canary, contents = self.nodes[0].disk.directory / "unsynced", self._rng.randbytes(64)
        canary.write_bytes(contents)
        at_flush = self._rng.random() < CUT_AT_FLUSH_CHANCE
        for node in self.nodes:
            node.disk.begin_cut(at_flush)
        for node in self.nodes:
            node.disk.await_cut()
        self._kill()
        for node in self.nodes:
            self._report.add(Count.TORN_DISKS, node.disk.power_on())
        self._report.add(Count.CUTS)
        self._report.add(Count.CANARIES_LOST, not canary.exists() or canary.read_bytes() != contents)
        canary.unlink(missing_ok=True)

    def _kill(self) -> None:
        # With SIGKILL pending, no thread returns from a sync, so no node can acknowledge a write that a released drive discards.
        for node in self.nodes:
            node.send_signal(signal.SIGKILL)
        for node in self.nodes:
            node.disk.release()
        for node in self.nodes:
            node.await_exit()
