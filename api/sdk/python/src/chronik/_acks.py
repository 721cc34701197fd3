"""Acknowledgements of a queue's jobs."""

from __future__ import annotations

import traceback
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Literal

from ._messages import dump_json
from ._requests import Request
from ._responses import problem_error
from .errors import ChronikError, ConflictError, Reject, Release

MAX_RECEIPTS = 1000
_MAX_BODY_BYTES = 900_000
_MAX_REASON = 1024


@dataclass(frozen=True, slots=True)
class Ack:
    """What to do with one job. `millis` is the delay of a release, or the lock of a renewal."""

    action: Literal["accept", "release", "reject", "renew"]
    receipt: str
    reason: str | None = None
    millis: int | None = None

    def wire(self) -> object:
        if self.action == "accept":
            return self.receipt
        item: dict[str, object] = {"receipt": self.receipt}
        if self.reason:
            item["reason"] = str(self.reason)[:_MAX_REASON].encode(errors="replace").decode()
        if self.millis is not None:
            item["lock_ms" if self.action == "renew" else "delay_ms"] = self.millis
        return item


def ack_for(receipt: str, error: BaseException) -> Ack:
    """Return the acknowledgement of a job whose handler has raised an exception."""
    if isinstance(error, Reject):
        return Ack("reject", receipt, error.reason)
    if isinstance(error, Release):
        return Ack("release", receipt, error.reason, error.delay_ms)
    return Ack("release", receipt, "".join(traceback.format_exception_only(error)).strip())


def ack_request(queue_path: str, acks: Iterable[Ack], timeout: float | None = None) -> tuple[Request, list[Ack]]:
    """Return a request for as many of the first acknowledgements as fit into one, and those acknowledgements."""
    body: dict[str, list[object]] = {}
    taken: list[Ack] = []
    size = 0
    for ack in acks:
        size += len(ack.receipt) + 64 + (6 * _MAX_REASON if ack.reason else 0)  # JSON needs up to six bytes for a character
        if len(taken) == MAX_RECEIPTS or size > _MAX_BODY_BYTES:
            break
        body.setdefault(ack.action, []).append(ack.wire())
        taken.append(ack)
    return Request("POST", queue_path + "/ack", body=dump_json(body), idempotent=True, timeout=timeout), taken


def ack_errors(wire: dict[str, Any]) -> dict[str, ChronikError]:
    """Return the errors of the acknowledgements that were not applied, by receipt."""
    return {
        item["receipt"]: problem_error(item["error"]) if item.get("error") else _expired()
        for item in wire["results"]
        if item["status"] != "ok"
    }


def _expired() -> ChronikError:
    detail = "the job's lock was lost, so it is delivered again unless it was canceled; renew locks in time, or use a longer lock"
    return ConflictError(detail, code="lock_expired", status=409)
