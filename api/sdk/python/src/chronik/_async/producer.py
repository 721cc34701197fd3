"""The batching producer."""

from __future__ import annotations

import copy
import os
import sys
import time
from collections import deque
from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING

from .._messages import Headers, Key, Message, encode_message, header_pairs, whole_number
from .._records import WriteResult
from .._requests import Request
from .._responses import write_result
from .._retry import logger
from .._times import Duration, Time, seconds
from .._tracing import Origin, shared_trace, trace_headers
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
from .transport import TICK, AsyncTransport, OnError

if TYPE_CHECKING:
    from .._spans import Operation, Spans

_MAX_FAILED_BATCHES = 1000
_LIMIT_MAX_AGE = 60.0
_LIMIT_TIMEOUT = 2.0
_INTERRUPT_PATIENCE = 5.0


class _Batch:
    """Records that are sent together. Their deliveries share it."""

    __slots__ = ("done", "due", "gap", "lines", "operation", "origins", "pid", "results", "size", "unseen")

    def __init__(self, due: float, pid: int) -> None:
        self.due = due
        self.pid = pid
        self.lines: list[bytes] = []
        self.origins: dict[int, Origin] = {}  # by index, for the records that belong to a trace
        self.operation: Operation | None = None
        self.size = 0
        self.results: list[Result] = []
        self.unseen: dict[int, ChronikError] = {}
        self.gap: ChronikError | None = None
        self.done = False

    def end_spans(self) -> None:
        if self.operation is not None:
            self.operation.end(next(iter(self.unseen.values()), None))
        for index, origin in self.origins.items():
            if origin.operation is not None:
                if self.operation is not None:
                    origin.operation.link(self.operation)
                origin.operation.end(self.unseen.get(index))
        self.operation, self.origins = None, {}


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

    Create it with Topic.producer. An invalid record fails alone. If a request is denied, or still fails after the client's
    retry_for, the records that wait behind it fail too, so that they do not overtake it. With an on_error, the producer reports
    that and continues. Without one, send() raises until flush() or result() has reported the failure.
    With stop_on_failure, send() always raises after an accepted record has failed.
    """

    def __init__(
        self,
        transport: AsyncTransport,
        topic: str,
        topic_path: str,
        query: Mapping[str, object],
        *,
        linger: Duration,
        max_batch_records: int,
        max_batch_bytes: int,
        max_buffer_bytes: int,
        on_error: OnError | None,
        stop_on_failure: bool = False,
    ) -> None:
        self._transport = transport.copy()
        self._connections = transport.connections
        self._tracing = transport.tracing
        self._on_error = on_error
        self._stop_on_failure = stop_on_failure
        self._topic = topic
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
        self._sending = False
        self._sender: runtime.Task[None] | None = None
        self._gap: ChronikError | None = None  # why the producer last gave up
        self._gap_unseen = False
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
        spans, origin = self._tracing.spans(), None
        if traceparent or spans:
            headers, origin = self._trace_record(headers, traceparent, spans)
        message = Message(value, key)
        # Keyword arguments would take longer.
        message.headers, message.partition, message.timestamp = headers, partition, timestamp
        message.delay, message.deliver_at = delay, deliver_at
        try:
            line = encode_message(message, self._transport.encode)
            size = len(line) + 1
            if self._pid != os.getpid():
                self._reset()
            self._state.claim(self._sending)
            with self._state:
                gap = self._gap
                if self._buffered >= self._max_buffer:
                    self._seal()
                    await self._state.wait_for(lambda: self._buffered < self._max_buffer or self._closed or self._gap is not gap)
                if self._closed or self._connections.closing:
                    raise ClosedError("the producer or its client is closed: create a new one")
                if self._gap is not None and self._stop_on_failure:
                    raise _not_sent(self._gap, "; the producer has stopped: create a new one") from self._gap.__cause__
                if self._gap is not None and (self._gap_unseen or self._gap is not gap):
                    advice = "; call flush() before you send again, or give the producer an on_error" if self._gap_unseen else ""
                    raise _not_sent(self._gap, advice) from self._gap.__cause__
                batch = self._filling
                if batch is None or batch.size + size > self._max_bytes:
                    batch = self._begin_batch()
                index = len(batch.lines)
                batch.size += size
                self._buffered += size
                batch.lines.append(line)
                if origin is not None:
                    batch.origins[index] = origin
                if index + 1 >= self._max_records:
                    self._seal()
                no_thread = index == 0 and not self._sending and not self._start_sender()
        except BaseException as error:
            if origin is not None and origin.operation is not None:
                origin.operation.end(error)
            raise
        if no_thread:
            await self._send_batches()
        elif index == 0:  # yielding before the record has its place would let a later send overtake it
            await runtime.checkpoint()
        return AsyncDelivery(self, batch, index)

    def _trace_record(self, headers: Headers | None, traceparent: str | None, spans: Spans | None) -> tuple[Headers | None, Origin | None]:
        """Add the caller's trace context to a record's headers, unless they have one."""
        pairs = header_pairs(headers)
        own = trace_headers(pairs)
        if "traceparent" in own:
            return pairs, Origin(own)
        if traceparent:
            origin = Origin({"traceparent": traceparent})
        elif spans is not None and not self._transport.fixed_traceparent():
            origin = Origin(*spans.create(self._topic))
        else:
            origin = Origin({})
        added = [(name, value) for name, value in origin.headers.items() if name != "baggage" or name not in own]
        return [*pairs, *added] or None, origin if "traceparent" in origin.headers else None

    def _trace_batch(self, batch: _Batch) -> Mapping[str, str]:
        """Return the trace headers of a batch's requests, which the server copies to each record that has none."""
        if self._transport.fixed_traceparent():
            return {}
        origins, spans = list(batch.origins.values()), self._tracing.spans()
        parent = shared_trace(origins, len(batch.lines))
        if spans is None:
            return parent
        batch.operation = spans.send_batch(self._topic, len(batch.lines), parent, (origin.headers for origin in origins))
        return batch.operation.headers()

    async def flush(self) -> None:
        """Wait for all records that were sent before. Raise the first failure that no result() or earlier flush() has raised."""
        if self._pid != os.getpid():
            self._reset()
        if self._sending:
            self._state.claim(True)
        with self._state:
            awaited = list(self._batches)  # a concurrent flush may clear their failures from _failed first
            self._seal()
            await self._state.wait_for(lambda: not awaited or awaited[-1].done)
            error = next((error for batch in (*self._failed, *awaited) for error in batch.unseen.values()), self._overflow)
            self._failed.clear()
            self._overflow, self._gap_unseen = None, False
            self._release_if_idle()
        if error is not None:
            raise copy.copy(error) from error.__cause__

    async def close(self) -> None:
        """Reject further records, and flush.

        While a KeyboardInterrupt is being handled, give up after 5 seconds without progress. One during the call gives up at once.
        """
        self._closed = True
        if self._transport.abandoned:
            return
        try:
            if isinstance(sys.exc_info()[1], KeyboardInterrupt) and not await self._drains():
                self._transport.abandoned = True
                raise ClosedError("the producer was interrupted before all records were acknowledged", outcome="unknown")
            await self.flush()
        except KeyboardInterrupt:
            self._transport.abandoned = True
            raise

    async def _drains(self) -> bool:
        """Wait for all batches, unless one takes too long."""
        if self._pid != os.getpid():
            self._reset()
        with self._state:
            self._seal()
            for batch in list(self._batches):
                if not await self._state.wait_for(partial(getattr, batch, "done"), _INTERRUPT_PATIENCE):
                    return False
        return True

    async def _result(self, batch: _Batch, index: int) -> WriteResult:
        if batch.pid != os.getpid():
            raise ClosedError("the record was sent before the fork: wait for it in the parent process", outcome="unknown")
        if not batch.done:
            with self._state:
                await self._state.wait_for(lambda: batch.done)
        result = batch.results[index]
        if not isinstance(result, ChronikError):
            return write_result(result, self._topic)
        with self._state:
            batch.unseen.pop(index, None)
            if batch.gap is self._gap:
                self._gap_unseen = False
            if not batch.unseen:
                self._failed.pop(batch, None)
                self._release_if_idle()
        raise copy.copy(result) from result.__cause__  # records share an error, whose traceback would grow with each raise

    def _seal(self) -> None:
        if self._filling is not None:
            self._filling = None
            self._state.notify_all()

    def _start_sender(self) -> bool:
        """Start the sender, which lives only while there are records. If that is impossible, the caller must take its place."""
        with self._tracing.detached():
            self._sender = runtime.start_sender("chronik-producer", self._send_batches)
        self._sending = True
        self._connections.unfinished[self] = None
        return self._sender is not None

    def _begin_batch(self) -> _Batch:
        batch = _Batch(time.monotonic() + self._linger, self._pid)
        self._batches.append(batch)
        self._filling = batch
        self._state.notify_all()
        return batch

    def _release_if_idle(self) -> None:
        if not self._sending and not self._failed and self._overflow is None:
            self._connections.unfinished.pop(self, None)

    async def _send_batches(self) -> None:
        try:
            while batch := await self._next_batch():
                error = await self._write(batch)
                with self._state:
                    failures = self._finish(self._batches.popleft()) if error is None else self._fail_all(error)
                await self._report(failures)
        except BaseException as cause:
            with self._state:
                failures = self._fail_all(ClosedError("the producer was canceled: close it before the event loop ends", outcome="unknown"))
                self._sending = False
            if not isinstance(cause, GeneratorExit):
                await self._report(failures)
            raise

    async def _report(self, failures: list[ChronikError]) -> None:
        if self._on_error is None:
            return
        for failure in failures:
            try:
                await runtime.resolve(self._on_error(copy.copy(failure)))
            except Exception:
                logger.exception("on_error of the producer for %s failed", self._path)

    async def _next_batch(self) -> _Batch | None:
        with self._state:
            if not self._batches:
                self._sending = False
                self._release_if_idle()
                return None
            batch = self._batches[0]
            while batch is self._filling and self._sender and not runtime.exiting() and (left := batch.due - time.monotonic()) > 0:
                await self._state.wait_for(lambda: batch is not self._filling, min(left, TICK))
            if batch is self._filling:
                self._filling = None
            return batch

    async def _write(self, batch: _Batch) -> ChronikError | None:
        """Give each record its result. Return the error after which no further records may be sent."""
        try:
            await self._refresh_limit()
            trace = self._trace_batch(batch)
            runs = deque(ordered_runs(batch.lines, self._max_message_bytes) if batch.lines else ())
            while runs:
                run = runs.popleft()
                request = batch_request(self._path, run, self._query)
                request.trace = trace
                try:
                    results = await write_batch(self._transport, request, len(run))
                except ChronikError as error:
                    if not blames_a_record(error):
                        batch.results += [error] * len(run)
                        return error
                    if len(run) > 1:  # halve the run until the invalid records are alone
                        runs.extendleft((run[len(run) // 2 :], run[: len(run) // 2]))
                        continue
                    results = [error]
                batch.results += results
                for result in results:
                    if isinstance(result, ChronikError) and (self._stop_on_failure or result.retryable or result.status in (401, 403)):
                        return result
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
            topic = await self._transport.attempt(Request("GET", self._path, timeout=_LIMIT_TIMEOUT, trace={}))
            self._max_message_bytes = max_message_bytes(topic)
        except ChronikError as error:
            if error.retryable:
                return
        self._limit_expires = time.monotonic() + _LIMIT_MAX_AGE

    def _fail_all(self, error: ChronikError) -> list[ChronikError]:
        """Fail all buffered records, and return the errors for on_error."""
        self._filling = None
        # The sender calls on_error before it writes again, so no record follows a loss that is not reported.
        self._gap, self._gap_unseen = error, self._on_error is None
        # These two failures can leave the records in flight without a result.
        unsent = error if error.code in ("producer_failed", "closed") else _not_sent(error)
        failures = []
        while self._batches:
            batch = self._batches.popleft()
            batch.gap = error
            batch.results += [unsent] * (len(batch.lines) - len(batch.results))
            failures += self._finish(batch)
        if failures and error not in failures:  # an invalid record came first in its batch
            failures.insert(1, error)
        return failures

    def _finish(self, batch: _Batch) -> list[ChronikError]:
        """Publish the results of a batch, and return its first error, if it has one."""
        batch.unseen = {index: result for index, result in enumerate(batch.results) if isinstance(result, ChronikError)}
        if batch.unseen:
            first = next(iter(batch.unseen.values()))
            if self._on_error is None:
                logger.warning("%d of %d records for %s failed: %s", len(batch.unseen), len(batch.results), self._path, first)
            if len(self._failed) < _MAX_FAILED_BATCHES:
                self._failed[batch] = None
            else:
                self._overflow = self._overflow or first
        batch.end_spans()
        self._buffered -= batch.size
        batch.lines = []
        batch.done = True
        self._state.notify_all()
        return list(batch.unseen.values())[:1]


def _not_sent(cause: ChronikError, advice: str = "") -> ChronikError:
    error = copy.copy(cause)
    error.detail = f"the record was not sent, because an earlier one failed: {cause.detail}{advice}"
    error.outcome = "not_applied"
    return error
