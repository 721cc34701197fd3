"""Cuts the power of nodes that run on a kernel file system, and checks everything that they had acknowledged.

Needs Linux, root, /dev/fuse, a loop device and mkfs for the file system. It mounts only images that it has created.
The exit status is 3 if something acknowledged was lost or damaged, and 1 after any other failure.
"""

import argparse
import contextlib
import random
import shutil
import signal
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NoReturn

from checks import Checks, check_corruption, check_object_store
from client import Client, RequestError, TemporaryError
from cluster import Cluster, Control, Options
from history import History
from node import DamageError, ExitError
from report import Count, Report
from waiting import polls
from workload import Role, Workload, create_topics

EXIT_FAULT = 1
EXIT_LOSS = 3
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
LOAD_SECONDS = (0.5, 4)
START_CUT_CHANCE = 0.25
START_CUT_SECONDS = (0.05, 0.1, 0.2, 0.4, 0.8)
MAX_CUTS_PER_START = 5
STOP_CUT_CHANCE = 0.15
STOP_CUT_SECONDS = (0.01, 0.05, 0.2, 1)
MAX_TURNED_AWAY_SHARE = 0.25
MAX_CLIENTS = 32


class Runner:
    """Runs rounds of load, cut, restart and checks, until the first round with a fault."""

    def __init__(self, options: Options, cluster: Cluster, threads: ThreadPoolExecutor, report: Report) -> None:
        self._options = options
        self._cluster = cluster
        self._threads = threads
        self._report = report
        self._rng = random.Random(options.seed)
        self._history = History(report)
        self._workload = Workload(self._history, report)
        self.acknowledged_steps = Counter[str]()  # by role
        self._steps_lock = threading.Lock()

    def run(self) -> None:
        self._start(cut_first=not self._options.control)
        with Client(self._cluster.nodes[0].http, patient=True) as client:
            create_topics(client, tiered=self._options.object_store)
        if self._options.control:
            self._cluster.begin_control()
        for number in range(1, self._options.cuts + 1):
            self._cut_under_load()
            self._start(cut_first=not self._options.control and self._rng.random() < START_CUT_CHANCE)
            self._check(everything=number == self._options.cuts)
            print(f"round {number}: {self._report.headline()}", flush=True)
            if self._report.counts[Count.FAULTS]:
                return
        self._require_coverage()

    def _start(self, *, cut_first: bool) -> None:
        """Starts the nodes. With `cut_first`, cuts interrupt at least one start before that."""
        for _ in range(MAX_CUTS_PER_START if cut_first else 0):
            self._cluster.start()
            time.sleep(self._rng.choice(START_CUT_SECONDS) * self._rng.uniform(0.5, 1.5))
            self._cluster.require_running()
            self._cluster.cut_power()
            self._report.add(Count.START_CUTS)
            if self._rng.random() >= START_CUT_CHANCE:
                break
        self._cluster.start()
        self._cluster.await_ready()

    def _cut_under_load(self) -> None:
        roles, cutting = self._workload.roles(), threading.Event()
        clients = [
            self._threads.submit(self._run_client, role, self._rng.choice(self._cluster.nodes).http, self._rng.getrandbits(64), cutting)
            for role in roles
            for _ in range(role.clients)
        ]
        self._report.add(Count.CLIENTS, len(clients))
        for _ in polls("an acknowledgment for every kind of client"):  # A slow machine must not reduce what a short run covers.
            if all(self.acknowledged_steps[role.name] for role in roles) or any(client.done() for client in clients):
                break
        time.sleep(self._rng.uniform(*LOAD_SECONDS))
        self._cluster.require_running()
        cutting.set()
        if not self._options.control and self._rng.random() < STOP_CUT_CHANCE:
            self._cluster.begin_clean_stop()
            time.sleep(self._rng.choice(STOP_CUT_SECONDS))
            self._report.add(Count.STOP_CUTS)
        self._cluster.cut_power()
        for client in clients:
            client.result()

    def _run_client(self, role: Role, address: str, seed: int, cutting: threading.Event) -> None:
        """Repeats a step until a request fails, as every request does once the nodes are killed."""
        rng = random.Random(seed)
        try:
            with Client(address) as client:
                while True:
                    if role.step(client, rng):
                        with self._steps_lock:
                            self.acknowledged_steps[role.name] += 1
                    time.sleep(role.pause_seconds)
        except RequestError as error:
            if cutting.is_set():
                return
            if isinstance(error, TemporaryError):
                self._report.add(Count.TURNED_AWAY)
                print(f"the client {role.name} has stopped: {error}", flush=True)
            else:
                self._report.fault(f"the client {role.name} has failed before the cut: {error}")

    def _check(self, *, everything: bool) -> None:
        nodes = self._cluster.nodes
        with Client(self._rng.choice(nodes).http, patient=True) as client:
            Checks(client, self._history, self._workload, self._report, random.Random(self._rng.getrandbits(64)), everything).run()
        for node in nodes:
            check_corruption(node, self._report)
        if self._options.object_store:
            check_object_store(self._options.chronik, nodes[0], self._report)

    def _require_coverage(self) -> None:
        """Fails a run that has found nothing because it has tested too little."""
        counts = self._report.counts
        for role in self._workload.roles():
            if not self.acknowledged_steps[role.name]:
                self._report.fault(f"the nodes have acknowledged nothing to the client {role.name}")
        if not counts[Count.CHECKED]:
            self._report.fault("no record was checked")
        if not counts[Count.CANARIES_LOST]:
            self._report.fault("no cut has lost the unsynced file, so the cuts have no effect")
        if counts[Count.TURNED_AWAY] > MAX_TURNED_AWAY_SHARE * counts[Count.CLIENTS]:
            self._report.fault(f"temporary errors have stopped {counts[Count.TURNED_AWAY]} of {counts[Count.CLIENTS]} clients")


def parse_options() -> Options:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--chronik", type=Path, required=True, help="the binary")
    parser.add_argument("--logs", type=Path, required=True, help="an existing directory for the logs of the nodes")
    parser.add_argument("--file-system", default="ext4", choices=["ext4", "xfs", "btrfs"])
    parser.add_argument("--cuts", type=int, required=True, help="the number of cuts under load; further cuts interrupt starts")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--object-store", action="store_true", help="keep a continuous backup and a tiered topic on the first disk")
    parser.add_argument("--control", type=Control, choices=list(Control), help="a defect with which the run must find a loss")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30), help="repeats the random choices, but not the timing")
    options = Options(**vars(parser.parse_args()))
    if options.control and options.file_system != "ext4":
        parser.error("--control works only on ext4")
    return options


def describe(options: Options) -> str:
    parts = [options.file_system, "1 node" if options.nodes == 1 else f"{options.nodes} nodes"]
    if options.object_store:
        parts.append("object store")
    if options.control:
        parts.append(f"control {options.control}")
    return ", ".join([*parts, f"seed {options.seed}"])


def ignore_stop_signals() -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)


def stop(number: int, _: object) -> NoReturn:
    ignore_stop_signals()
    sys.exit(f"stopped by {signal.Signals(number).name}")


def main() -> int:
    options, report = parse_options(), Report()
    for number in STOP_SIGNALS:
        signal.signal(number, stop)
    print(f"starting {describe(options)}", flush=True)
    directory = Path(tempfile.mkdtemp(prefix="chronik-power-loss-")).resolve()
    keep_images = False
    try:
        # The clients end only when the nodes do, so the cleanup comes before the wait for the threads.
        with ThreadPoolExecutor(MAX_CLIENTS) as threads, contextlib.ExitStack() as cleanup:
            runner = Runner(options, Cluster(options, directory, report, cleanup), threads, report)
            cleanup.callback(ignore_stop_signals)
            try:
                runner.run()
            except DamageError as error:
                report.loss(str(error))
            except (ExitError, RequestError, TimeoutError) as error:
                report.fault(str(error))
            keep_images = report.counts[Count.FAULTS] > 0 and not options.control
    finally:
        if keep_images:
            print(f"the images of the disks are in {directory}")
        else:
            shutil.rmtree(directory)
    print(f"acknowledged steps: {', '.join(f'{role} {steps}' for role, steps in sorted(runner.acknowledged_steps.items()))}")
    print(f"details: {report.details()}")
    print(f"summary: {describe(options)}: {report.headline()}")
    if report.found_loss:
        return EXIT_LOSS
    return EXIT_FAULT if report.counts[Count.FAULTS] else 0


if __name__ == "__main__":
    sys.exit(main())
