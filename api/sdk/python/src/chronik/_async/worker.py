"""Runs a handler for the jobs of a queue."""

from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from .._acks import MAX_RECEIPTS, Ack, ack_errors, ack_for, ack_request
from .._retry import HandlerTypeError, Interrupted, Retry, Stopped
from ..errors import ChronikError, RateLimitError, Reject, Release
from . import runtime
from .job import AsyncJob
from .transport import TICK, AsyncTransport, OnError, report

if TYPE_CHECKING:
    from .._requests import Request

_ABORT_TIME = 2.0
_MIN_ACK_TIMEOUT = 5.0
_MIN_RENEW_TIMEOUT = 1.0


class AsyncWorker:
    """One call of Queue.work.

    Receiving, acknowledging and renewing each have a task, so that none waits behind another's request. The caller is
    one of the runners, so a worker without concurrency runs its handler in the caller's thread or task.
    """

    def __init__(
        self,
        transport: AsyncTransport,
        queue_path: str,
        receive: Callable[[int], Request],
        handler: Callable[[AsyncJob], object],
        *,
        concurrency: int,
        lock_ms: int,
        stopped: Stopped,
        on_error: OnError | None,
    ) -> None:
        self._transport = transport
        self._path = queue_path
        self._receive_request = receive
        self._handler = handler
        self._concurrency = concurrency
        self._lock_ms = lock_ms
        self._stop_requested = stopped
        self._on_error = on_error
        self._state = runtime.Monitor()
        # Idle runners wait apart from the other tasks, so that a job wakes only one. This may be entered inside _state.
        self._arrivals = runtime.Monitor()
        self._ready: deque[AsyncJob] = deque()
        self._receiving = True
        self._held: dict[str, AsyncJob] = {}  # ready or running, by receipt
        self._acks: deque[Ack] = deque()  # the first ones may be in flight
        self._ack_deadline = math.inf  # set when no handler runs any longer
        self._throttled: set[str] = set()  # the tasks that wait for a quota, which receives must leave to them
        self._stopped = False
        self._ended = False
        self._failure: BaseException | None = None

    async def run(self) -> None:
        acker = self._start("ack", self._send_acks)
        others = [self._start("renew", self._renew_locks)]
        try:
            others.append(self._start("receive", self._receive))
            others.extend(self._start("handler", self._run_jobs) for _ in range(self._concurrency - 1))
            await self._run_jobs()
            for task in others[1:]:
                await task.join()
            await self._drain(acker, self._transport.retry_for)
        except BaseException as error:
            self._fail(error)
            for task in others:
                await task.abandon()
            await self._drain(acker, _ABORT_TIME, wait=_ABORT_TIME)
            raise
        finally:
            with self._state:
                self._ended = True
                self._state.notify_all()
            await acker.abandon()
            await others[0].abandon()
        await others[0].join(_MIN_RENEW_TIMEOUT)
        if self._failure is not None:
            raise self._failure

    async def _drain(self, acker: runtime.Task[None], budget: float, wait: float | None = None) -> None:
        """Send the remaining acknowledgements."""
        self._stop_runners()
        with self._state:
            self._ack_deadline = time.monotonic() + budget
            self._state.notify_all()
        await acker.join(wait)

    def _stop_runners(self) -> None:
        """Start no further jobs, and release those that wait."""
        with self._state, self._arrivals:
            self._receiving = False
            self._arrivals.notify_all()
            while self._ready:
                job = self._ready.popleft()
                self._finish(job, Ack("release", job.receipt, "the worker stopped", 0))

    def _start(self, name: str, work: runtime.Work[None]) -> runtime.Task[None]:
        return runtime.Task(f"chronik-{name}", partial(self._guard, work))

    async def _guard(self, work: runtime.Work[None]) -> None:
        try:
            await work()
        except BaseException as error:
            self._fail(error)

    def _fail(self, error: BaseException) -> None:
        with self._state:
            if not self._ended:  # afterward, the error is the cancellation of a task
                self._failure = self._failure or error
            self._state.notify_all()

    def _stopping(self) -> bool:
        if self._stop_requested():  # remembered, because the application may clear its event before every task has seen it
            self._stopped = True
        return self._stopped or self._failure is not None

    def _is_throttled(self) -> bool:
        return bool(self._throttled)

    def _free_slots(self) -> int:
        return 0 if len(self._acks) >= MAX_RECEIPTS else min(self._concurrency - len(self._held), MAX_RECEIPTS)

    async def _receive(self) -> None:
        try:
            with suppress(Interrupted):
                while not self._stopping():
                    self._transport.check_open()
                    with self._state:
                        await self._state.wait_for(self._free_slots, TICK)
                        free = self._free_slots()
                    if not free:
                        continue
                    page = await self._transport.poll(self._receive_request(free), self._stopping, self._on_error, self._is_throttled)
                    jobs = [AsyncJob(self._transport, self._path, wire, self._lock_ms) for wire in page["records"]]
                    with self._state, self._arrivals:
                        self._held.update((job.receipt, job) for job in jobs)
                        self._ready.extend(jobs)
                        self._arrivals.notify(len(jobs))
        finally:
            with self._arrivals:
                self._receiving = False
                self._arrivals.notify_all()

    async def _run_jobs(self) -> None:
        while True:
            with self._arrivals:
                await self._arrivals.wait_for(lambda: self._ready or not self._receiving)
                # A job that was received has a slot, and runs even after a stop: a release would use up a delivery.
                if self._failure is not None or not self._ready:
                    return
                job = self._ready.popleft()
            ack = Ack("release", job.receipt, "the worker stopped", 0)
            try:
                await runtime.resolve(self._handler(job))
                ack = job._ack_after_return()
            except (Reject, Release) as verdict:
                ack = ack_for(job.receipt, verdict)
            except BaseException as error:
                ack = ack_for(job.receipt, error)
                if not isinstance(error, Exception) or isinstance(error, HandlerTypeError):
                    ack = Ack("release", job.receipt, ack.reason, 0)
                    self._fail(error)
                    raise
                await report(self._on_error, error)
            finally:
                with self._state:
                    self._finish(job, ack)

    def _finish(self, job: AsyncJob, ack: Ack) -> None:
        self._held.pop(job.receipt, None)
        if not job._settled:
            job._settled = True
            self._acks.append(ack)
        self._state.notify_all()

    async def _send_acks(self) -> None:
        retry = Retry(longest=1.0)
        timeout = max(self._lock_ms / 3000, _MIN_ACK_TIMEOUT)
        while True:
            with self._state:
                await self._state.wait_for(lambda: self._acks or self._ack_deadline < math.inf)
                if not self._acks or self._ended:
                    return
                request, sent = ack_request(self._path, self._acks, timeout)
            errors = await self._attempt("ack", request, sent)
            again = [ack for ack in sent if ack.receipt in errors and errors[ack.receipt].retryable]
            with self._state:
                for _ in sent:
                    self._acks.popleft()
                self._acks.extend(again)
                self._state.notify_all()
            if not again:
                retry.reset()
                continue
            error = errors[again[0].receipt]
            if time.monotonic() >= self._ack_deadline:
                raise error
            await self._transport.pause(retry.pause_after(error), lambda: self._ended or time.monotonic() >= self._ack_deadline)

    async def _renew_locks(self) -> None:
        # Each job is renewed after a third of its lock, which leaves time for several attempts.
        interval = min(self._lock_ms / 12_000, 1.0)
        timeout = max(self._lock_ms / 4000, _MIN_RENEW_TIMEOUT)
        pause = interval
        while True:
            with self._state:
                if await self._state.wait_for(lambda: self._ended, pause):
                    return
                now, pause = time.monotonic(), interval
                due = {
                    receipt: job
                    for receipt, job in self._held.items()
                    if not job._settled and not job._lost and now >= job._locked_at + job._lock_seconds / 3
                }
            if not due:
                self._throttled.discard("renew")
            while due:
                request, sent = ack_request(self._path, (Ack("renew", job.receipt, None, job._lock_ms) for job in due.values()), timeout)
                now = time.monotonic()
                errors = await self._attempt("renew", request, sent)
                for ack in sent:
                    job = due.pop(ack.receipt)
                    if error := errors.get(ack.receipt):
                        job._note(error)
                        pause = max(pause, error.retry_after or 0)
                    elif job._lock_ms == ack.millis:
                        job._locked_at = now
                    else:  # this may have overwritten the handler's own renewal, so repeat that one
                        job._locked_at = now - job._lock_seconds / 3

    async def _attempt(self, task: str, request: Request, sent: list[Ack]) -> dict[str, ChronikError]:
        """Send acknowledgements once, and return their errors by receipt. Raise an error that no later request can avoid."""
        try:
            errors = ack_errors(await self._transport.attempt(request))
        except ChronikError as error:
            if not error.retryable:
                raise
            errors = {ack.receipt: error for ack in sent}
        if any(isinstance(error, RateLimitError) and error.retryable for error in errors.values()):
            self._throttled.add(task)
        else:
            self._throttled.discard(task)
        by_code = {}
        for ack in sent:
            job = self._held.get(ack.receipt)
            # A renewal that crosses the job's acknowledgement is expected to fail.
            if ack.receipt in errors and (ack.action != "renew" or (job is not None and not job._settled)):
                by_code[errors[ack.receipt].code] = errors[ack.receipt]
        for failure in by_code.values():
            await report(self._on_error, failure)
        return errors
