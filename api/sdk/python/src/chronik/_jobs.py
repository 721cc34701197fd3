"""The positions of a queue's jobs, and its dead letters."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias

from ._messages import whole_number
from ._records import Record, record_fields

if TYPE_CHECKING:
    from . import types


class _Positioned(Protocol):
    @property
    def topic(self) -> str | None: ...
    @property
    def partition(self) -> int | None: ...
    @property
    def offset(self) -> int | None: ...


JobID: TypeAlias = _Positioned | Mapping[str, object] | tuple[str, int, int] | str
"""A name like "orders/0/17", a tuple of topic, partition and offset, or anything with those three, such as a WriteResult or a Record."""

_POSITION = ("topic", "partition", "offset")


def job_id(job: object) -> types.QueueJobID:
    """Check a JobID, and convert it to the server's form."""
    if isinstance(job, str):
        name = re.fullmatch(r"([^/]+)/([0-9]+)/([0-9]+)", job.strip())
        if not name:
            raise ValueError(f'{job!r} is not the name of a job: use TOPIC/PARTITION/OFFSET, such as "orders/0/17"')
        job = name[1], int(name[2]), int(name[3])
    parts = job if isinstance(job, tuple) else [job.get(n) if isinstance(job, Mapping) else getattr(job, n, None) for n in _POSITION]
    if len(parts) != len(_POSITION) or not isinstance(parts[0], str):
        raise TypeError(f'a job needs a topic, a partition and an offset, as in ("orders", 0, 17), which this {type(job).__name__} lacks')
    return {"topic": parts[0], "partition": whole_number("partition", parts[1]), "offset": whole_number("offset", parts[2])}


@dataclass(frozen=True, slots=True)
class DeadLetter:
    """A job that is dead. Its fields are those of types.QueueJob, and `record` is None if it can no longer be read."""

    topic: str
    partition: int
    offset: int
    deliveries: int | None
    redrives: int
    last_error: str | None
    last_error_at: str | None
    record: Record | None
    last_traceback: str | None = None


def dead_letter(wire: dict[str, Any]) -> DeadLetter:
    """Convert a job of the server's list."""
    record = Record(*record_fields(wire["record"], wire["topic"])) if "record" in wire else None
    failure = wire.get("deliveries"), wire.get("redrives", 0), wire.get("last_error"), wire.get("last_error_at")
    return DeadLetter(wire["topic"], wire["partition"], wire["offset"], *failure, record, wire.get("last_traceback"))


def expression(where: object) -> str:
    """Return a search expression. A blank one is a mistake, and must not select every job."""
    if not isinstance(where, str):
        raise TypeError(f"where must be a str, not {type(where).__name__}: omit it to select all dead jobs")
    if not where.strip():
        raise ValueError("where must not be empty: omit it to select all dead jobs")
    return where
