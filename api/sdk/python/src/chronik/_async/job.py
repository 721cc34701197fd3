"""A record that a worker has received from a queue."""

from __future__ import annotations

import math
import time
from dataclasses import replace
from typing import Any

from .._acks import (
    MAX_PROGRESS_BYTES,
    Ack,
    ack_errors,
    ack_request,
    encode_document,
    from_old_node,
    lock_expired,
    postpone_unsupported,
    progress_unsupported,
    result_rejected,
    summary,
)
from .._jobs import NO_RESULTS
from .._records import Record, record_fields
from .._retry import Retry
from .._times import Duration, millis
from ..errors import ChronikError, InvalidRequestError, Postpone
from . import runtime
from .transport import AsyncTransport, report


class AsyncJob(Record):
    """A locked record. Its methods raise ConflictError with the code "lock_expired" if the lock was lost.

    Attributes:
        delivery: The number of deliveries, including this one.
        receipt: Identifies this delivery.
    """

    def __init__(self, transport: AsyncTransport, queue_path: str, wire: dict[str, Any], lock_ms: int | None) -> None:
        super().__init__(*record_fields(wire))
        self.delivery: int = wire["delivery"]
        self.receipt: str = wire["receipt"]
        self._transport = transport
        self._queue_path = queue_path
        self._timeout: float = wire.get("timeout_ms", math.inf) / 1000
        self._alone: bool = wire.get("alone", False)
        self._max_result_bytes: int | None = wire.get("max_result_bytes")
        self._has_worker = False
        self._progress: bytes | None = None
        self._sent_progress: bytes | None = None
        self._settling: Ack | None = None  # the handler's own acknowledgement, while it is in flight
        self._verdict: Ack | None = None
        self._abandoned = False
        self._settled = False
        self._lost = False
        self._watched = False
        self._lock_ms = lock_ms
        self._locked_at = time.monotonic()
        self._kept_until = -math.inf  # while the cluster's only node restarts

    @property
    def lock_lost(self) -> bool:
        """Whether the job was canceled, has exceeded its time limit, or may be with another worker. A long handler should then give up.

        If a handler has read this and returns after the lock was lost, the job is released instead of accepted.
        For a job of Queue.receive without `lock`, the lock's end is unknown, so only a failed renew() sets this.
        """
        self._watched = True
        return self._check_lost()

    def _check_lost(self) -> bool:
        # It stays lost even if a late renewal succeeds, because the handler may have given up.
        if not self._settled and self._is_late():
            self._lost = True
        return self._lost

    def _is_late(self) -> bool:
        return time.monotonic() > max(self._locked_at + self._lock_seconds, self._kept_until)

    def _decide(self, ack: Ack) -> None:
        """Set the job's outcome, unless the handler has sent one itself."""
        self._verdict = self._verdict or ack

    def _abandon(self) -> None:
        """Tell a handler that may still run to give up, and ignore what it does with the job from now on."""
        self._abandoned = self._lost = True

    def _ack_after_return(self, result: object) -> Ack:
        """Return the acknowledgement for a handler that has returned. The server would apply a late accept."""
        if self._watched and self._check_lost():
            return Ack("release", self.receipt, "the lock was lost", 0)
        return self._accept_with(result)

    def _accept_with(self, result: object) -> Ack:
        """Return an accept, whatever is wrong with the result, because finished work must not run again."""
        if self._max_result_bytes is None:
            return Ack("accept", self.receipt)
        if result is None:  # A plain accept would leave the job without a result.
            return Ack("accept", self.receipt, value=b"null", job=self._name)
        try:
            value = encode_document("the result", result, self._transport.encode, self._max_result_bytes)
        except Exception as error:
            return Ack("accept", self.receipt, summary(error), job=self._name)
        return Ack("accept", self.receipt, value=value, job=self._name)

    @property
    def _name(self) -> str:
        return f"{self.topic}/{self.partition}/{self.offset}"

    @property
    def _lock_seconds(self) -> float:
        return math.inf if self._lock_ms is None else self._lock_ms / 1000

    async def accept(self, result: object = None) -> None:
        """Mark the job as done, with any JSON value as its result.

        If the queue cannot keep the result, the job is accepted anyway, and ChronikError has the code "result_rejected".
        """
        ack = self._accept_with(result)
        try:
            await self._send(ack)
        except InvalidRequestError as rejection:
            if not ack.value:
                raise
            await self._send(ack.without_result(rejection))
        if result is not None and self._max_result_bytes is None:
            raise result_rejected(self._name, NO_RESULTS)

    async def progress(self, value: object) -> None:
        """Show a JSON value of up to 1 KiB as the job's progress, or raise TypeError or ValueError.

        In Queue.work, this returns at once, and the worker sends the latest value up to four times a second.
        After Queue.receive, this renews the lock. Each later renewal repeats the value.
        """
        self._progress = encode_document("the progress", value, self._transport.encode, MAX_PROGRESS_BYTES)
        if self._has_worker:
            await runtime.checkpoint()  # A handler that only computes would otherwise keep the worker from sending.
        else:
            await self.renew()

    async def release(self, *, delay: Duration | None = None, reason: str | None = None) -> None:
        """Have the job delivered again after `delay`, or after the queue's backoff."""
        await self._send(Ack("release", self.receipt, reason, millis("delay", delay)))

    async def postpone(self, delay: Duration) -> None:
        """Have the job delivered again after `delay`, of up to 7 days. This delivery does not count toward max_deliveries."""
        ack = Ack("postpone", self.receipt, None, Postpone(delay).delay_ms)
        try:
            await self._send(ack)
        except ChronikError as error:
            if not from_old_node(error):
                raise
            await self._send(ack.for_old_node())
            await report(self._transport.on_error, postpone_unsupported())

    async def reject(self, reason: str | None = None) -> None:
        """Make the job a dead letter."""
        await self._send(Ack("reject", self.receipt, reason))

    async def renew(self, lock: Duration | None = None) -> None:
        """Keep the job for `lock` from now, by default for as long as before."""
        lock_ms, sent = self._lock_ms if lock is None else millis("lock", lock), time.monotonic()
        ack = Ack("renew", self.receipt, None, lock_ms, value=self._progress)
        try:
            await self._send(ack)
        except ChronikError as error:
            if not ack.value or not from_old_node(error):
                raise
            await self._send(replace(ack, value=None))
            await report(self._transport.on_error, progress_unsupported())
        self._lock_ms, self._locked_at = lock_ms, sent

    async def _send(self, ack: Ack) -> None:
        if self._abandoned:  # the server would apply a late accept
            raise lock_expired()
        if ack.action == "renew":
            await self._deliver(ack)
            return
        self._settling = ack
        try:
            rejection = await self._deliver(ack)
            self._settled = True
            self._decide(ack)
        finally:
            self._settling = None
        if rejection:
            raise rejection

    async def _deliver(self, ack: Ack) -> ChronikError | None:
        """Return when an acknowledgement is applied, with the rejection of its result if there is one."""
        request, sent = ack_request(self._queue_path, [ack])
        retry = Retry(self._transport.retry_for)
        while error := ack_errors(await self._transport.call(request, retry), sent).get(self.receipt):
            if error.code == "result_rejected":
                return error
            if retry.unknown and error.code == "lock_expired" and ack.action in ("release", "postpone", "reject"):
                if ack.action != "reject":  # the job comes back whether or not the first attempt was applied
                    break
                self._settled = True
            self._note(error)
            await self._transport.pause(retry.pause_after(error))
        return None

    def _note(self, error: ChronikError) -> None:
        self._lost = self._lost or (error.code == "lock_expired" and not self._settled)
