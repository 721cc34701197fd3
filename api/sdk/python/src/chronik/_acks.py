"""Acknowledgements of a queue's jobs."""

from __future__ import annotations

import json
import traceback
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Any, Literal, NoReturn

from ._encoding import TextEncoder
from ._messages import dump_json
from ._requests import Request
from ._responses import problem_error
from .errors import ChronikError, ConflictError, Reject, Release

MAX_RECEIPTS = 1000
MAX_PROGRESS_BYTES = 1024
_MAX_BODY_BYTES = 900_000
"""A node allows more, but many proxies reject a body of over 1 MiB."""
_MAX_REASON = 1024
_MAX_TRACEBACK_BYTES = 4096
_MIN_LOCK_MS = 100


@dataclass(frozen=True, slots=True)
class Ack:
    """What to do with one job.

    `millis` is the delay of a release or postponement, or the lock of a renewal. `fallback` replaces a postponement that
    the worker has chosen, if the node cannot postpone. `value` is the JSON of an accept's result or a renewal's progress.
    The `reason` of an accept says why it lacks its result, and `job` names the job in that error.
    """

    action: Literal["accept", "release", "reject", "renew", "postpone"]
    receipt: str
    reason: str | None = None
    millis: int | None = None
    traceback: str | None = None
    start: bool = False
    fallback: Ack | None = None
    value: bytes | None = None
    job: str = ""

    def for_old_node(self) -> Ack:
        """Return the nearest acknowledgement that a node of 0.4.0 accepts."""
        if self.action == "postpone":
            return self.fallback or Ack("release", self.receipt, "postponed", self.millis)
        return replace(self, traceback=None) if self.traceback else self

    def without_result(self, rejection: ChronikError) -> Ack:
        """Return the accept to send after a node or a proxy has rejected the request with this result."""
        return replace(self, value=None, reason=f"the request with the result was rejected: {rejection}")

    def wire(self) -> bytes:
        if self.action == "accept" and not self.value and not self.reason:
            return dump_json(self.receipt)
        item: dict[str, object] = {"receipt": self.receipt}
        if self.reason:
            reason = str(self.reason)[:_MAX_REASON].encode(errors="replace").decode()
            item["result_error" if self.action == "accept" else "reason"] = reason
        if self.millis is not None:
            item["lock_ms" if self.action == "renew" else "delay_ms"] = self.millis
        if self.traceback:
            item["traceback"] = _shorten(self.traceback)
        if self.start:
            item["start"] = True
        if not self.value:
            return dump_json(item)
        return b'%s,"%s":%s}' % (dump_json(item)[:-1], b"result" if self.action == "accept" else b"progress", self.value)


def encode_document(what: str, value: object, encode: TextEncoder, limit: int) -> bytes:
    """Return the JSON of a result or of progress. Raise TypeError or ValueError for a value that a node would reject."""
    data = encode(value).encode()
    if len(data) > limit:
        raise ValueError(f"{what} has {len(data)} bytes as JSON, and the limit is {limit}: store the data elsewhere, and pass its address")
    json.loads(data.decode(), parse_int=len, parse_constant=_reject_constant)  # The application's encoder may return anything.
    return data


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"JSON cannot represent {name}: use None or a string")


def _shorten(text: str) -> str:
    data, gap = text.encode(errors="replace"), b"\n...\n"
    if len(data) > _MAX_TRACEBACK_BYTES:
        half = (_MAX_TRACEBACK_BYTES - len(gap)) // 2
        data = data[:half] + gap + data[-half:]
    return data.decode(errors="ignore")


def summary(error: BaseException) -> str:
    """Return the type and the message of any exception."""
    return "".join(traceback.format_exception_only(error)).strip()


def ack_for(receipt: str, error: BaseException) -> Ack:
    """Return the acknowledgement of a job whose handler has raised an exception."""
    where = "".join(traceback.format_exception(error))
    if isinstance(error, Reject):
        return Ack("reject", receipt, error.reason, traceback=where)
    if isinstance(error, Release):
        return Ack("release", receipt, error.reason, error.delay_ms, where)
    delay_ms = None if isinstance(error, Exception) else 0  # the worker exits, and another one can take over at once
    return Ack("release", receipt, summary(error), delay_ms, where)


def give_back(receipt: str) -> Ack:
    """Return the acknowledgement of a job that the worker cannot finish, through no fault of the job."""
    return Ack("postpone", receipt, None, 0, fallback=Ack("release", receipt, "the worker stopped", 0))


def give_back_unstarted(receipt: str, delay_ms: int = 0) -> Ack:
    """Like give_back, for a job that waits to run alone. A release would end its last delivery, but the end of its lock does not."""
    return Ack("postpone", receipt, None, delay_ms, fallback=Ack("renew", receipt, None, max(delay_ms, _MIN_LOCK_MS)))


def after_rejected_postponements(acks: Iterable[Ack], errors: dict[str, ChronikError]) -> Iterator[Ack]:
    """Yield what to send instead. Left locked, such a job would look as if it had crashed its worker."""
    for ack in acks:
        error = errors.get(ack.receipt)
        if ack.action == "postpone" and error is not None and not error.retryable and error.code != "lock_expired":
            yield ack.fallback or Ack("release", ack.receipt, f"the job could not be postponed: {error.detail}")


def from_old_node(error: ChronikError) -> bool:
    """Report whether a request has failed only because of fields that an earlier release lacks."""
    return error.code == "unknown_field"


def postpone_unsupported() -> ChronikError:
    detail = "a node cannot postpone jobs, so the job was released, which counts as a delivery: upgrade all nodes"
    return ChronikError(detail, code="postpone_unsupported")


def progress_unsupported() -> ChronikError:
    return ChronikError("a node cannot store the progress of jobs: upgrade all nodes", code="progress_unsupported")


def result_rejected(job: str, reason: str) -> ChronikError:
    return ChronikError(f"job {job} is accepted, but without its result: {reason}", code="result_rejected")


def ack_request(queue_path: str, acks: Iterable[Ack], timeout: float | None = None) -> tuple[Request, list[Ack]]:
    """Return a request for as many of the first acknowledgements as fit into one, and those acknowledgements."""
    lists: dict[str, list[bytes]] = {}
    taken: list[Ack] = []
    size = 0
    for ack in acks:
        item = ack.wire()
        size += len(item) + 1
        if len(taken) == MAX_RECEIPTS or (taken and size > _MAX_BODY_BYTES):
            break
        lists.setdefault(ack.action, []).append(item)
        taken.append(ack)
    body = b"{%s}" % b",".join(b'"%s":[%s]' % (action.encode(), b",".join(items)) for action, items in lists.items())
    return Request("POST", queue_path + "/ack", body=body, idempotent=True, timeout=timeout, trace={}), taken


def ack_errors(wire: dict[str, Any], sent: Iterable[Ack]) -> dict[str, ChronikError]:
    """Return the errors of the acknowledgements, by receipt. After "result_rejected", the job is accepted anyway."""
    jobs = {ack.receipt: ack.job for ack in sent if ack.job}
    errors = {}
    for item in wire["results"]:
        if item["status"] == "result_rejected":
            errors[item["receipt"]] = result_rejected(jobs[item["receipt"]], item["result_error"])
        elif item["status"] != "ok":
            errors[item["receipt"]] = problem_error(item["error"]) if item.get("error") else lock_expired()
    return errors


def lock_expired() -> ChronikError:
    detail = "the job's lock was lost, so it is delivered again unless it was canceled; renew locks in time, or use a longer lock"
    return ConflictError(detail, code="lock_expired", status=409)
