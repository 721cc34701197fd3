"""What a run has counted and found."""

import threading
from collections import Counter
from enum import StrEnum

MAX_PRINTED_FAULTS = 60
MAX_FAULT_CHARACTERS = 1500


class Count(StrEnum):
    """The figures of a run. Each value is the text that follows the figure in the output."""

    CUTS = "cuts"
    ACKNOWLEDGED = "records acknowledged"
    CHECKED = "records checked"
    LOST = "records lost"
    FAULTS = "faults"
    START_CUTS = "cuts during a start"
    STOP_CUTS = "cuts during or after a clean stop"
    CANARIES_LOST = "cuts that lost the unsynced file"
    TORN_DISKS = "disks with torn writes"
    CLIENTS = "clients started"
    TURNED_AWAY = "clients stopped by a temporary error"


HEADLINE = (Count.CUTS, Count.ACKNOWLEDGED, Count.CHECKED, Count.LOST, Count.FAULTS)


class Report:
    """Collects the figures and faults of all threads."""

    def __init__(self) -> None:
        self.counts = Counter[Count]()
        self.found_loss = False
        self._lock = threading.Lock()

    def add(self, count: Count, amount: int = 1) -> None:
        with self._lock:
            self.counts[count] += amount

    def loss(self, text: str) -> None:
        """Reports that something acknowledged is missing, undone or damaged. Only such a fault satisfies a control."""
        self.found_loss = True
        self._print("LOSS", text)

    def fault(self, text: str) -> None:
        """Reports any other reason for which the run fails."""
        self._print("FAULT", text)

    def _print(self, label: str, text: str) -> None:
        self.add(Count.FAULTS)
        if self.counts[Count.FAULTS] <= MAX_PRINTED_FAULTS:
            print(f"{label}: {text[:MAX_FAULT_CHARACTERS]}", flush=True)

    def headline(self) -> str:
        return ", ".join(f"{self.counts[count]} {count}" for count in HEADLINE)

    def details(self) -> str:
        return ", ".join(f"{self.counts[count]} {count}" for count in Count if count not in HEADLINE)
