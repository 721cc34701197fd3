"""The batching producer."""

from __future__ import annotations

import copy
import os
import time
from collections import deque
from collections.abc import Mapping

from .._messages import Headers, Key, Message, encode_message, whole_number, with_traceparent
from .._records import WriteResult, write_result
from .._requests import Request
from .._retry import logger
from .._times import Duration, Time, seconds
from .._writes import (
    DEFAULT_MAX_MESSAGE_BYTES,
    MAX_ORDERED_RECORDS,
    Result,
    batch_request,
    blames_a_record,
    max_message_bytes,
    ordered_runs,
)
from ..errors import ChronikError, ClosedError
from . import runtime
from .batch import write_batch
from .transport import TICK, AsyncTransport

_MAX_FAILED_BATCHES = 1000
_LIMIT_MAX_AGE = 60.0
_LIMIT_TIMEOUT = 2.0


class _Batch:
    """Records that are sent together. Their deliveries share it."""

    __slots__ = ("done", "due", "lines", "pid", "results", "size", "unseen")

    def __init__(self, due: float, pid: int) -> None:
        self.due = due
        self.pid = pid
        self.lines: list[bytes] = []
        self.size = 0
        self.results: list[Result] = []
        self.unseen: dict[int, ChronikError] = {}
        self.done = False


class AsyncDelivery(runtime.Pending[WriteResult]):
    """The future result of Producer.send. It may be ignored, because flush() and close() raise failures."""

    __slots__ = ("_batch", "_index", "_producer")

    def __init__(self, producer: AsyncProducer, batch: _Batch, index: int) -> None:
        self._producer = producer
        self._batch = batch
        self._index = index

    async def result(self) -> WriteResult:
        """Wait until the record is stored, or raise its error."""
        return await self._producer._result(self._batch, self._index)


class AsyncProducer(runtime.Closable):
    """Writes records in batches, one request at a time, so that the records of a key are stored once and in order.

    Create it with Topic.producer. If a batch still fails after the client's retry_for, the records that wait behind it
    fail too, so that they do not overtake it.
    """

    def __init__(
        self,
        transport: AsyncTransport,
        topic_path: str,
        query: Mapping[str, object],
        *,
        linger: Duration,
        max_batch_records: int,
        max_batch_bytes: int,
        max_buffer_bytes: int,
    ) -> None:
        self._transport = transport
        self._path = topic_path
        self._query = query
        self._linger = seconds("linger", linger)
        self._max_records = min(whole_number("max_batch_records", max_batch_records, 1), MAX_ORDERED_RECORDS)
        self._max_bytes = whole_number("max_batch_bytes", max_batch_bytes, 1)
        self._max_buffer = whole_number("max_buffer_bytes", max_buffer_bytes, 1)
        self._max_message_bytes = DEFAULT_MAX_MESSAGE_BYTES
        self._limit_expires = 0.0
        self._closed = False
        self._reset()

    def _reset(self) -> None:
        """Start empty. After a fork, the parent sends the buffered records, and its threads may have held the lock."""
        self._state = runtime.Monitor()
        self._batches: deque[_Batch] = deque()  # the first one may be in flight
        self._filling: _Batch | None = None
        self._buffered = 0
        self._sender: runtime.Task[None] | None = None
        self._failed: dict[_Batch, None] = {}
        self._overflow: ChronikError | None = None
        self._pid = os.getpid()

    async def send(
        self,
        value: object,
        key: Key | None = None,
        *,
        headers: Headers | None = None,
        partition: int | None = None,
        timestamp: Time | None = None,
        delay: Duration | None = None,
        deliver_at: Time | None = None,
        traceparent: str | None = None,
    ) -> AsyncDelivery:
        """Add a record to the buffer, and wait only if that is full. See Message for the arguments."""
        if traceparent is None and callable(self._transport.traceparent):  # the batch is sent outside the caller's span
            traceparent = self._transport.traceparent()
        if traceparent:
            headers = with_traceparent(headers, traceparent)
        line = encode_message(
            Message(value, key, headers=headers, partition=partition, timestamp=timestamp, delay=delay, deliver_at=deliver_at)
        )
        size = len(line) + 1
        if self._pid != os.getpid():
            self._reset()
        with self._state:
            if self._buffered >= self._max_buffer:
                self._seal()
                await self._state.wait_for(lambda: self._buffered < self._max_buffer or self._closed)
            if self._closed or self._transport.closing:
                raise ClosedError("the producer or its client is closed: create a new one")
            batch = self._filling
            if batch is None or batch.size + size > self._max_bytes:
                batch = self._begin_batch()
            index = len(batch.lines)
            batch.size += size
            self._buffered += size
            batch.lines.append(line)
            if index + 1 >= self._max_records:
                self._seal()
        if index == 0:  # yielding before the record has its place would let a later send overtake it
            await runtime.checkpoint()
        return AsyncDelivery(self, batch, index)

    async def flush(self) -> None:
        """Wait for all records that were sent before. Raise the first failure that no result() or flush() has raised."""
        if self._pid != os.getpid():
            self._reset()
        with self._state:
            if self._batches:
                last = self._batches[-1]
                self._seal()
                await self._state.wait_for(lambda: last.done)
            error = next((error for batch in self._failed for error in batch.unseen.values()), self._overflow)
            self._failed.clear()
            self._overflow = None
            self._release_if_idle()
        if error is not None:
            raise copy.copy(error) from error.__cause__

    async def close(self) -> None:
        """Reject further records, and flush."""
        self._closed = True
        await self.flush()

    async def _result(self, batch: _Batch, index: int) -> WriteResult:
        if batch.pid != os.getpid():
            raise ClosedError("the record was sent before the fork: wait for it in the parent process", outcome="unknown")
        if not batch.done:
            with self._state:
                await self._state.wait_for(lambda: batch.done)
        result = batch.results[index]
        if not isinstance(result, ChronikError):
            return write_result(result)
        with self._state:
            batch.unseen.pop(index, None)
            if not batch.unseen:
                self._failed.pop(batch, None)
                self._release_if_idle()
        raise copy.copy(result) from result.__cause__  # records share an error, whose traceback would grow with each raise

    def _seal(self) -> None:
        if self._filling is not None:
            self._filling = None
            self._state.notify_all()

    def _begin_batch(self) -> _Batch:
        if self._sender is None:
            # The sender lives only while there are records. It is no daemon, so a process that exits sends them first.
            self._sender = runtime.Task("chronik-producer", self._send_batches, daemon=False)
            self._transport.unfinished[self] = None
        batch = _Batch(time.monotonic() + self._linger, self._pid)
        self._batches.append(batch)
        self._filling = batch
        self._state.notify_all()
        return batch

    def _release_if_idle(self) -> None:
        if self._sender is None and not self._failed and self._overflow is None:
            self._transport.unfinished.pop(self, None)

    async def _send_batches(self) -> None:
        try:
            while batch := await self._next_batch():
                error = await self._write(batch)
                with self._state:
                    if error is not None:
                        self._fail_all(error)
                    else:
                        self._finish(self._batches.popleft())
        except BaseException:
            with self._state:
                self._fail_all(ClosedError("the producer was canceled: close it before the event loop ends", outcome="unknown"))
                self._sender = None
            raise

    async def _next_batch(self) -> _Batch | None:
        with self._state:
            if not self._batches:
                self._sender = None
                self._release_if_idle()
                return None
            batch = self._batches[0]
            while batch is self._filling and not runtime.exiting() and (left := batch.due - time.monotonic()) > 0:
                await self._state.wait_for(lambda: batch is not self._filling, min(left, TICK))
            if batch is self._filling:
                self._filling = None
            return batch

    async def _write(self, batch: _Batch) -> ChronikError | None:
        """Give each record its result. Return the error after which no further records may be sent."""
        try:
            await self._refresh_limit()
            runs = deque(ordered_runs(batch.lines, self._max_message_bytes) if batch.lines else ())
            while runs:
                run = runs.popleft()
                try:
                    results = await write_batch(self._transport, batch_request(self._path, run, self._query), len(run))
                except ChronikError as error:
                    if len(run) > 1 and blames_a_record(error):  # halve the run until the invalid records are alone
                        runs.extendleft((run[len(run) // 2 :], run[: len(run) // 2]))
                        continue
                    results = [error] * len(run)
                batch.results += results
                for result in results:
                    if isinstance(result, ChronikError) and result.retryable:
                        return _not_sent(result)
        except Exception as cause:  # for example from the application's token function
            failure = ChronikError(f"the batch could not be sent: {cause!r}", code="producer_failed", outcome="unknown")
            failure.__cause__ = cause
            return failure
        return None

    async def _refresh_limit(self) -> None:
        """Learn the topic's max.message.bytes. Any failure keeps the last value, and is left to the write to report."""
        if time.monotonic() < self._limit_expires:
            return
        try:
            topic = await self._transport.attempt(Request("GET", self._path, timeout=_LIMIT_TIMEOUT))
            self._max_message_bytes = max_message_bytes(topic)
        except ChronikError as error:
            if error.retryable:
                return
        self._limit_expires = time.monotonic() + _LIMIT_MAX_AGE

    def _fail_all(self, error: ChronikError) -> None:
        self._filling = None
        while self._batches:
            batch = self._batches.popleft()
            batch.results += [error] * (len(batch.lines) - len(batch.results))
            self._finish(batch)

    def _finish(self, batch: _Batch) -> None:
        batch.unseen = {index: result for index, result in enumerate(batch.results) if isinstance(result, ChronikError)}
        if batch.unseen:
            first = next(iter(batch.unseen.values()))
            logger.warning("%d of %d records for %s failed: %s", len(batch.unseen), len(batch.results), self._path, first)
            if len(self._failed) < _MAX_FAILED_BATCHES:
                self._failed[batch] = None
            else:
                self._overflow = self._overflow or first
        self._buffered -= batch.size
        batch.lines = []
        batch.done = True
        self._state.notify_all()


def _not_sent(cause: ChronikError) -> ChronikError:
    error = copy.copy(cause)
    error.detail = f"the record was not sent, because an earlier one failed: {cause.detail}"
    error.outcome = "not_applied"
    return error
