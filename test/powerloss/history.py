"""What the nodes have acknowledged, and which requests a cut has left without a response.

Where the outcome of a change is `bool | None`, None means that the last request had no response, so both outcomes are correct.
"""

import threading
import zlib
from collections import defaultdict
from dataclasses import dataclass, field

from client import Json
from report import Count, Report


def checksum(value: str) -> int:
    return zlib.crc32(value.encode())


@dataclass
class Partition:
    checksums: dict[int, int] = field(default_factory=dict)  # by offset
    unchecked: set[int] = field(default_factory=set)  # the offsets that no check has read yet
    checked_to: int = 0


@dataclass
class Stream:
    """The records of one key, which is then closed or erased."""

    values: list[str]
    closed: bool | None = False
    erased: bool | None = False

    def allows(self, values: list[str], closed: bool) -> bool:
        """Returns whether a read of the key may have this result."""
        if self.erased is not False:
            return not closed and (not values or (self.erased is None and values == self.values))
        if closed:
            return values == self.values
        return self.closed is None and values == self.values[:-1]


class History:
    """Clients share only `partitions` and `retries`. The checks run while no client does."""

    def __init__(self, report: Report) -> None:
        self._report = report
        self._lock = threading.Lock()
        self.partitions = defaultdict[tuple[str, int], Partition](Partition)  # by topic and partition
        self.retries: dict[str, Json | None] = {}  # the response to each idempotent write since the last check, by value
        self.event_offsets = defaultdict[str, list[int]](list)  # by key
        self.possible_values = defaultdict[str, set[str | None]](lambda: {None})  # by key; None stands for a deleted key
        self.streams: dict[str, Stream] = {}  # by key
        self.transactions: dict[str, bool | None] = {}  # whether each id is committed
        self.received_jobs: set[int] = set()
        self.accepted_jobs: set[int] = set()
        self.committed_offset = 0
        self.topics: dict[str, bool | None] = {}  # whether each topic exists
        self.schema_ids: dict[str, int] = {}  # by subject
        self.trim_requested = 0
        self.trim_acknowledged = 0

    def acknowledge(self, topic: str, result: Json, value: str) -> None:
        """Notes the partition and offset that a node has returned for a record."""
        offset = result["offset"]
        with self._lock:
            partition = self.partitions[topic, result["partition"]]
            if offset not in partition.checksums:
                partition.checksums[offset] = checksum(value)
                partition.unchecked.add(offset)
                self._report.add(Count.ACKNOWLEDGED)
            elif partition.checksums[offset] != checksum(value):
                self._report.loss(f"offset {offset} of {topic}/{result['partition']} was acknowledged for two records")
