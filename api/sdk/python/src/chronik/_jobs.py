"""The positions of a queue's jobs, their lists and their endings."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypeAlias

from ._messages import whole_number
from ._records import Record, record_fields
from ._requests import OMITTED
from .errors import JobCanceledError, JobDeadError, JobSkippedError, ResultUnavailableError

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

JobState: TypeAlias = Literal["waiting", "delayed", "locked", "retrying", "dead"]
"""Selects jobs. "retrying" means the waiting and delayed jobs whose last delivery has failed."""

NO_RESULTS = "the queue keeps no results: set its result_ttl_ms"
_NONE_STORED = (
    "either the queue keeps no results (set its result_ttl_ms), "
    "or the worker sent none, for example because it received the job before results were turned on"
)
UNFINISHED = ("waiting", "delayed", "locked")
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
    failure = wire.get("deliveries"), wire.get("redrives", 0), wire.get("last_error"), wire.get("last_error_at")
    return DeadLetter(wire["topic"], wire["partition"], wire["offset"], *failure, _record_of(wire), wire.get("last_traceback"))


@dataclass(frozen=True, slots=True)
class ListedJob:
    """A job in a list. Its fields are those of types.QueueJob, and `record` is None if it can no longer be read."""

    topic: str
    partition: int
    offset: int
    state: str
    record: Record | None
    redrives: int
    deliveries: int | None
    detail: str | None
    due_at: str | None
    locked_until: str | None
    worker: str | None
    started_at: str | None
    progress: Any
    last_error: str | None
    last_error_at: str | None
    last_traceback: str | None


def listed_job(wire: dict[str, Any]) -> ListedJob:
    """Convert a job of the server's list."""
    lock, failure = ("locked_until", "worker", "started_at", "progress"), ("last_error", "last_error_at", "last_traceback")
    given: dict[str, Any] = {name: wire.get(name) for name in (*_POSITION, "state", "deliveries", "detail", "due_at", *lock, *failure)}
    return ListedJob(**given, redrives=wire.get("redrives", 0), record=_record_of(wire))


def _record_of(wire: dict[str, Any]) -> Record | None:
    return Record(*record_fields(wire["record"], wire["topic"])) if "record" in wire else None


def result_of(name: str, job: types.QueueJob) -> Any:
    """Return the result of a job that has ended, or raise the reason why it has none."""
    match job["state"]:
        case "accepted" if "result" in job:
            return job["result"]
        case "dead":
            raise JobDeadError(f"job {name} is dead: {job.get('last_error', 'its last error is unknown')}", code="job_dead", job=job)
        case "canceled":
            raise JobCanceledError(f"job {name} was canceled", code="job_canceled", job=job)
        case "skipped":
            raise JobSkippedError(f"job {name} was skipped: {job.get('detail', 'the reason is unknown')}", code="job_skipped", job=job)
        case "accepted":
            reason = job.get("result_error", _NONE_STORED)
        case _:
            reason = "the queue no longer knows how it ended"
    raise ResultUnavailableError(f"job {name} has ended, but has no result: {reason}", code="result_unavailable", job=job)


def selection(jobs: Iterable[JobID], where: str, state: str = OMITTED) -> dict[str, Any]:
    """Return the body of a change of several jobs. None and empty text are mistakes, which must not select every job."""
    if jobs is not OMITTED:
        if where is not OMITTED or state is not OMITTED:
            raise ValueError(f"pass either jobs or {'state' if where is OMITTED else 'where'}")
        if jobs is None or isinstance(jobs, str):
            raise TypeError(f"jobs must be a list, not {jobs!r}: omit it to select jobs without naming them")
        return {"jobs": [job_id(job) for job in jobs]}
    return {name: search_text(name, value) for name, value in {"state": state, "where": where}.items() if value is not OMITTED}


def search_text(name: str, value: object) -> str:
    """Return a state or a search expression. Blank text is a mistake, and must not select every job."""
    if not isinstance(value, str):
        raise TypeError(f"{name} must be a str, not {type(value).__name__}: omit it to select jobs regardless of it")
    if not value.strip():
        raise ValueError(f"{name} must not be empty: omit it to select jobs regardless of it")
    return value
