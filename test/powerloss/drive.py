"""A drive with a volatile write cache, which a process of its own serves as a FUSE file."""

import mmap
import random
import select
import time
from enum import Enum, auto
from multiprocessing.connection import Connection
from pathlib import Path
from typing import NamedTuple

import fuse

# A cut draws the share of the cached writes that survives, and the size of the pieces that survive or vanish together.
SURVIVING_SHARES = (0, 0.1, 0.5, 0.5, 0.9, 1)
PIECE_BYTES = (fuse.SECTOR_BYTES, fuse.PAGE_BYTES, fuse.PAGE_BYTES, fuse.MAX_WRITE_BYTES)
CUT_CHANCE_PER_FLUSH = 0.3
LYING_FLUSH_SECONDS = 1.5


class Order(Enum):
    """The messages to a drive's process."""

    CUT = auto()  # The drive replies, and serves no request until RELEASE.
    CUT_AT_FLUSH = auto()  # Like CUT, but at one of the next flushes, when the cache is fullest.
    RELEASE = auto()  # The drive serves requests so that the file system can be unmounted, but no write will survive.
    POWER_ON = auto()  # The drive loses cached writes, and replies whether it has kept only a part of them.
    KEEP_NOTHING = auto()  # From now on, no cached write survives a cut.
    LIE = auto()  # From now on, the drive honors only one flush in LYING_FLUSH_SECONDS.


class Write(NamedTuple):
    offset: int
    old: bytes
    new: bytes


class Drive:
    """Applies each write to the image at once, and keeps the old contents until the next flush, to undo the write at a cut."""

    def __init__(self, image: Path, orders: Connection, rng: random.Random) -> None:
        with image.open("r+b") as file:
            self._image = mmap.mmap(file.fileno(), 0)
        self.size = len(self._image)
        self._orders = orders
        self._rng = rng
        self._cached: list[Write] = []
        self._after_cut: list[Write] = []
        self._powered = True
        self._cut_at_flush = False
        self._keeps_nothing = False
        self._lies = False
        self._flushed_at = 0.0

    def serve(self, connection: int) -> None:
        """Serves FUSE requests and orders until the file is unmounted. Raises EOFError if the sender of the orders has ended."""
        while True:
            if self._orders.fileno() in select.select([connection, self._orders.fileno()], [], [])[0]:
                self._obey(self._orders.recv())
            elif not fuse.serve_request(connection, self):
                return

    def read(self, offset: int, length: int) -> bytes:
        return self._image[offset : offset + length]

    def write(self, offset: int, data: bytes) -> None:
        (self._cached if self._powered else self._after_cut).append(Write(offset, self.read(offset, len(data)), data))
        self._store(offset, data)

    def flush(self) -> None:
        if self._cut_at_flush and self._cached and self._rng.random() < CUT_CHANCE_PER_FLUSH:
            self._cut()
        if self._powered and (not self._lies or time.monotonic() > self._flushed_at + LYING_FLUSH_SECONDS):
            self._cached, self._flushed_at = [], time.monotonic()

    def _store(self, offset: int, data: bytes) -> None:
        self._image[offset : offset + len(data)] = data

    def _obey(self, order: Order) -> None:
        match order:
            case Order.CUT:
                self._cut()
            case Order.CUT_AT_FLUSH:
                self._cut_at_flush = True
            case Order.RELEASE:  # An interrupted run withdraws its cut.
                self._cut_at_flush = False
            case Order.POWER_ON:
                self._orders.send(self._power_on())
            case Order.KEEP_NOTHING:
                self._keeps_nothing = True
            case Order.LIE:
                self._lies = True

    def _cut(self) -> None:
        self._powered = self._cut_at_flush = False
        self._orders.send(None)
        while self._orders.recv() is not Order.RELEASE:
            pass  # A CUT can cross the reply to CUT_AT_FLUSH.

    def _power_on(self) -> bool:
        for write in reversed(self._cached + self._after_cut):
            self._store(write.offset, write.old)
        share = 0 if self._keeps_nothing else self._rng.choice(SURVIVING_SHARES)
        piece = self._rng.choice(PIECE_BYTES)
        for write in self._cached:
            for start in range(0, len(write.new), piece):
                if self._rng.random() < share:
                    self._store(write.offset + start, write.new[start : start + piece])
        torn = bool(self._cached) and 0 < share < 1
        self._cached, self._after_cut, self._powered = [], [], True
        return torn
