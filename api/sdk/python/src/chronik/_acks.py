"""Acknowledgements of a queue's jobs."""

from __future__ import annotations

import traceback
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Any, Literal

from ._messages import dump_json
from ._requests import Request
from ._responses import problem_error
from .errors import ChronikError, ConflictError, Reject, Release

MAX_RECEIPTS = 1000
_MAX_BODY_BYTES = 900_000
_MAX_REASON = 1024
_MAX_TRACEBACK_BYTES = 4096
_MIN_LOCK_MS = 100


@dataclass(frozen=True, slots=True)
class Ack:
    """What to do with one job.

    `millis` is the delay of a release or postponement, or the lock of a renewal. `fallback` replaces a postponement that
    the worker has chosen, if the node cannot postpone.
    """

    action: Literal["accept", "release", "reject", "renew", "postpone"]
    receipt: str
    reason: str | None = None
    millis: int | None = None
    traceback: str | None = None
    start: bool = False
    fallback: Ack | None = None

    def for_old_node(self) -> Ack:
        """Return the nearest acknowledgement that a node of 0.4.0 accepts."""
        if self.action == "postpone":
            return self.fallback or Ack("release", self.receipt, "postponed", self.millis)
        return replace(self, traceback=None) if self.traceback else self

    def wire(self) -> object:
        if self.action == "accept":
            return self.receipt
        item: dict[str, object] = {"receipt": self.receipt}
        if self.reason:
            item["reason"] = str(self.reason)[:_MAX_REASON].encode(errors="replace").decode()
        if self.millis is not None:
            item["lock_ms" if self.action == "renew" else "delay_ms"] = self.millis
        if self.traceback:
            item["traceback"] = _shorten(self.traceback)
        if self.start:
            item["start"] = True
        return item


def _shorten(text: str) -> str:
    data, gap = text.encode(errors="replace"), b"\n...\n"
    if len(data) > _MAX_TRACEBACK_BYTES:
        half = (_MAX_TRACEBACK_BYTES - len(gap)) // 2
        data = data[:half] + gap + data[-half:]
    return data.decode(errors="ignore")


def ack_for(receipt: str, error: BaseException) -> Ack:
    """Return the acknowledgement of a job whose handler has raised an exception."""
    where = "".join(traceback.format_exception(error))
    if isinstance(error, Reject):
        return Ack("reject", receipt, error.reason, traceback=where)
    if isinstance(error, Release):
        return Ack("release", receipt, error.reason, error.delay_ms, where)
    delay_ms = None if isinstance(error, Exception) else 0  # the worker exits, and another one can take over at once
    return Ack("release", receipt, "".join(traceback.format_exception_only(error)).strip(), delay_ms, where)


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
    """Report whether a request has failed only because of fields that 0.4.0 lacks."""
    return error.code == "unknown_field"


def postpone_unsupported() -> ChronikError:
    detail = "a node cannot postpone jobs, so the job was released, which counts as a delivery: upgrade all nodes"
    return ChronikError(detail, code="postpone_unsupported")


def ack_request(queue_path: str, acks: Iterable[Ack], timeout: float | None = None) -> tuple[Request, list[Ack]]:
    """Return a request for as many of the first acknowledgements as fit into one, and those acknowledgements."""
    body: dict[str, list[object]] = {}
    taken: list[Ack] = []
    size = 0
    for ack in acks:
        size += len(ack.receipt) + 64 + (6 * _MAX_REASON if ack.reason else 0)  # JSON needs up to six bytes for a character
        if ack.traceback:
            size += 6 * min(len(ack.traceback), _MAX_TRACEBACK_BYTES)
        if len(taken) == MAX_RECEIPTS or size > _MAX_BODY_BYTES:
            break
        body.setdefault(ack.action, []).append(ack.wire())
        taken.append(ack)
    return Request("POST", queue_path + "/ack", body=dump_json(body), idempotent=True, timeout=timeout, trace={}), taken


def ack_errors(wire: dict[str, Any]) -> dict[str, ChronikError]:
    """Return the errors of the acknowledgements that were not applied, by receipt."""
    return {
        item["receipt"]: problem_error(item["error"]) if item.get("error") else lock_expired()
        for item in wire["results"]
        if item["status"] != "ok"
    }


def lock_expired() -> ChronikError:
    detail = "the job's lock was lost, so it is delivered again unless it was canceled; renew locks in time, or use a longer lock"
    return ConflictError(detail, code="lock_expired", status=409)
