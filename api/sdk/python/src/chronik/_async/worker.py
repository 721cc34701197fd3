"""Runs a handler for the jobs of a queue."""

from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING

from .._acks import (
    MAX_RECEIPTS,
    Ack,
    ack_errors,
    ack_request,
    after_rejected_postponements,
    from_old_node,
    give_back,
    give_back_unstarted,
    postpone_unsupported,
    progress_unsupported,
)
from .._requests import Request
from .._retry import Interrupted, Retry, Stopped
from ..errors import ChronikError, InvalidRequestError, RateLimitError
from . import runtime
from .job import AsyncJob
from .transport import TICK, AsyncTransport, report

if TYPE_CHECKING:
    from .handler import AsyncHandler

_ABORT_TIME = 2.0
_LAST_ACK_TIME = 3.0
"""For how many seconds after a shutdown's deadline the worker still tries to send outcomes."""
_MIN_ACK_TIMEOUT = 5.0
_MIN_RENEW_TIMEOUT = 1.0
_PROGRESS_INTERVAL = 0.25
_OLD_NODE_TIME = 60.0
"""For how many seconds requests omit the fields that a node has rejected."""
_FIRST_ALONE_WAIT = 60.0
_MAX_ALONE_WAIT = 3600.0
_RESTART_LOCK = 5.0
"""The least time for which a lock lasts after its node has started again."""
_COUNT_AFTER = 1.0
_COUNT_EVERY = 60.0
"""A worker counts the cluster's nodes when a job has run for a second, at most once a minute."""


class AsyncWorker:
    """One call of Queue.work.

    Receiving, acknowledging and renewing each have a task, so that none waits behind another's request. The caller is
    one of the runners, so a worker without concurrency or a time limit runs its handler in the caller's thread or task.
    With a deadline for its shutdown, the caller only supervises, because it must be able to return while handlers hang.
    """

    def __init__(
        self,
        transport: AsyncTransport,
        queue_path: str,
        receive: Callable[[int, bool, bool], Request],
        handler: AsyncHandler,
        *,
        concurrency: int,
        lock_ms: int,
        stopped: Stopped,
        shutdown_timeout: float,
    ) -> None:
        self._transport = transport
        self._path = queue_path
        self._receive_request = receive
        self._handler = handler
        self._concurrency = concurrency
        self._lock_ms = lock_ms
        self._stop_requested = stopped
        self._shutdown_timeout = shutdown_timeout
        self._on_error = transport.on_error
        self._state = runtime.Monitor()
        # Idle runners wait apart from the other tasks, so that a job wakes only one. This may be entered inside _state.
        self._arrivals = runtime.Monitor()
        self._ready: deque[AsyncJob] = deque()
        self._receiving = True
        self._held: dict[str, AsyncJob] = {}  # ready, running or waiting to run alone, by receipt
        self._alone: dict[str, AsyncJob] = {}  # those that wait to run alone
        self._alone_wait = _FIRST_ALONE_WAIT
        self._old_node_until = -math.inf
        self._no_progress_until = -math.inf
        self._counted_at = -math.inf
        self._single_node = False
        self._acks: deque[Ack] = deque()  # the first ones may be in flight
        self._ack_deadline = math.inf  # set when no handler runs any longer
        self._throttled: set[str] = set()  # the tasks that wait for a quota, which receives must leave to them
        self._stopped = False
        self._deadline = math.inf  # of the shutdown, set by a stop
        self._cut_off = False  # The running jobs were given back.
        self._ended = False
        self._failure: BaseException | None = None
        self.has_received = False  # so the queue has existed

    async def run(self) -> None:
        acker = self._start("ack", self._send_acks)
        others = [self._start("renew", self._renew_locks)]
        try:
            others.append(self._start("receive", self._receive))
            if self._shutdown_timeout == math.inf:
                others.extend(self._start("handler", self._run_jobs) for _ in range(self._concurrency - 1))
                await self._run_jobs()
            else:
                await self._supervise()
            for task in others[1:]:
                await self._join(task)
            await self._drain(acker, self._transport.retry_for)
            if self._acks and self._failure is None:
                detail = f"the outcomes of {len(self._acks)} of the jobs were not confirmed in time, so those jobs may run again"
                await report(self._on_error, ChronikError(detail, code="shutdown_timeout", outcome="unknown"))
            await self._handler.wait_for_cleanup()
        except BaseException as error:
            self._fail(error)
            for task in others:
                await task.abandon()
            await self._drain(acker, _ABORT_TIME, limit=_ABORT_TIME)
            raise
        finally:
            with self._state:
                self._ended = True
                self._state.notify_all()
            for task in (acker, *others):
                await task.abandon()
        await self._join(others[0], _MIN_RENEW_TIMEOUT)
        if self._failure is not None:
            raise self._failure

    async def _join(self, task: runtime.Task[None], limit: float = math.inf) -> None:
        """Wait for a task, for at most `limit` seconds, and no longer than a shutdown allows."""
        end = time.monotonic() + limit
        while not await task.join(TICK) and time.monotonic() < end:
            if self._stopping() and time.monotonic() >= self._deadline + _LAST_ACK_TIME:
                return

    async def _supervise(self) -> None:
        """Start the runners, and return when they have ended or the shutdown's deadline has passed."""
        runners: list[runtime.Task[None]] = []
        try:
            runners.extend(self._start("handler", self._run_jobs) for _ in range(self._concurrency))
            while runners:
                if self._stopping() and time.monotonic() >= self._deadline:
                    break
                if await runners[-1].join(TICK):
                    runners.pop()
        except BaseException:
            self._give_back_running(runners)
            await self._handler.wait_for_cleanup()
            raise
        if count := self._give_back_running(runners):
            detail = f"{count} of the jobs did not finish within {self._shutdown_timeout:g}s after the stop, and will be delivered again"
            await report(self._on_error, ChronikError(detail, code="shutdown_timeout"))

    def _give_back_running(self, runners: list[runtime.Task[None]]) -> int:
        """Cancel the handlers, and return the number of jobs that they leave unfinished."""
        unfinished = 0
        with self._state:
            self._cut_off = True
            self._stop_runners()
            for job in list(self._held.values()):
                job._abandon()
                # The handler's own acknowledgement may be canceled with it.
                outcome = job._settling or job._verdict
                unfinished += outcome is None
                job._verdict = outcome or give_back(job.receipt)
                self._finish(job, job._verdict)
        for task in runners:
            task.cancel()
            self._handler.leave_behind(task)
        return unfinished

    async def _drain(self, acker: runtime.Task[None], budget: float, limit: float = math.inf) -> None:
        """Send the remaining acknowledgements."""
        self._stop_runners()
        with self._state:
            self._ack_deadline = time.monotonic() + budget
            self._state.notify_all()
        await self._join(acker, limit)

    def _stop_runners(self) -> None:
        """Start no further jobs, and give back those that wait."""
        with self._state, self._arrivals:
            self._receiving = False
            self._arrivals.notify_all()
            while self._ready:
                job = self._ready.popleft()
                self._finish(job, give_back(job.receipt))
            self._give_back_alone(0)

    def _give_back_alone(self, delay_ms: int) -> None:
        for job in list(self._alone.values()):
            self._finish(job, give_back_unstarted(job.receipt, delay_ms))

    def _start(self, name: str, work: runtime.Work[None]) -> runtime.Task[None]:
        return runtime.Task(f"chronik-{name}", partial(self._guard, work))

    async def _guard(self, work: runtime.Work[None]) -> None:
        try:
            await work()
        except BaseException as error:
            self._fail(error)

    def _fail(self, error: BaseException) -> None:
        with self._state:
            canceled = self._ended or (self._cut_off and isinstance(error, runtime.INTERRUPTIONS))  # The worker has canceled the task.
            if not canceled:
                self._failure = self._failure or error
            self._state.notify_all()

    def _stopping(self) -> bool:
        if self._stop_requested():  # remembered, because the application may clear its event before every task has seen it
            self._stopped = True
            self._deadline = min(self._deadline, time.monotonic() + self._shutdown_timeout)
        return self._stopped or self._cut_off or self._failure is not None

    def _is_throttled(self) -> bool:
        return bool(self._throttled)

    def _free_slots(self) -> int:
        return 0 if len(self._acks) >= MAX_RECEIPTS else min(self._concurrency - len(self._held), MAX_RECEIPTS)

    async def _receive(self) -> None:
        try:
            with suppress(Interrupted):
                while not self._stopping():
                    self._transport.check_open()
                    self._handler.check_abandoned()
                    with self._state:
                        await self._state.wait_for(self._free_slots, TICK)
                        free = self._free_slots()
                    if not free:
                        continue
                    jobs = await self._poll(free)
                    with self._state:
                        self._held.update((job.receipt, job) for job in jobs)
                        self._alone.update((job.receipt, job) for job in jobs if job._alone)
                        self._dispatch([job for job in jobs if not job._alone])
                    if self._alone:
                        await self._run_alone()
        finally:
            with self._state, self._arrivals:
                self._give_back_alone(0)
                self._receiving = False
                self._arrivals.notify_all()

    async def _poll(self, limit: int) -> list[AsyncJob]:
        isolate = time.monotonic() >= self._old_node_until
        # Only the first receive may create the queue: a deleted one would deliver its finished jobs again.
        # It does not wait, because its retry could follow a deletion during the wait.
        request = self._receive_request(limit, isolate, not self.has_received)
        try:
            page = await self._transport.poll(request, self._stopping, self._on_error, self._is_throttled)
        except ChronikError as error:
            if not isolate or not self._note_old_node(error):
                raise
            return []
        self.has_received = True
        jobs = [AsyncJob(self._transport, self._path, wire, self._lock_ms) for wire in page["records"]]
        for job in jobs:
            job._has_worker = True
        return jobs

    def _note_old_node(self, error: ChronikError) -> bool:
        """Report whether a node has rejected newer fields, and if so, omit them for a while."""
        if from_old_node(error):
            self._old_node_until = time.monotonic() + _OLD_NODE_TIME
        return from_old_node(error)

    def _dispatch(self, jobs: list[AsyncJob]) -> None:
        with self._arrivals:
            self._ready.extend(jobs)
            self._arrivals.notify(len(jobs))

    async def _run_alone(self) -> None:
        """Run the jobs that may crash the process, one at a time. The receiver does this, so no other jobs arrive meanwhile."""
        wait = self._alone_wait
        if not await self._wait_until_idle(wait):
            self._alone_wait = min(2 * wait, _MAX_ALONE_WAIT)
            with self._state:
                self._give_back_alone(round(4 * wait * 1000))
            detail = f"a job that must run alone was postponed by {4 * wait:g}s, because the other jobs did not finish within {wait:g}s"
            await report(self._on_error, ChronikError(detail, code="isolation_postponed"))
            return
        self._alone_wait = _FIRST_ALONE_WAIT
        for job in list(self._alone.values()):
            error = await self._announce_start(job)
            with self._state:
                if error is not None:
                    job._settled = job._settled or error.code == "lock_expired"
                    self._finish(job, give_back_unstarted(job.receipt))
                elif self._alone.pop(job.receipt, None):  # a worker that fails may have given it back
                    self._dispatch([job])
            await self._wait_until_idle(math.inf)

    async def _wait_until_idle(self, limit: float) -> bool:
        """Wait until no job runs and all are acknowledged. Raise Interrupted after a stop."""
        deadline = time.monotonic() + limit
        while not self._stopping():
            self._transport.check_open()
            with self._state:
                if await self._state.wait_for(lambda: len(self._held) == len(self._alone) and not self._acks, TICK):
                    return True
            if time.monotonic() >= deadline:
                return False
        raise Interrupted

    async def _announce_start(self, job: AsyncJob) -> ChronikError | None:
        """Tell the server that a crash from now on is this job's fault. Return the error for which the job must not run."""
        start = Ack("renew", job.receipt, None, job._lock_ms, start=True)
        retry = Retry(longest=1.0)
        while not self._stopping():
            now = time.monotonic()
            try:
                error = (await self._attempt("start", *ack_request(self._path, [start], _MIN_ACK_TIMEOUT))).get(job.receipt)
            except ChronikError as rejection:
                if not from_old_node(rejection):
                    raise
                return rejection
            finally:
                self._throttled.discard("start")
            if error is None:
                job._locked_at = now
            if error is None or not error.retryable:
                return error
            await self._transport.pause(retry.pause_after(error), self._stopping)
        raise Interrupted

    async def _run_jobs(self) -> None:
        with closing(runtime.Runner()) as runner:
            while True:
                with self._arrivals:
                    await self._arrivals.wait_for(lambda: self._ready or not self._receiving)
                    # A job that was received has a slot, and runs even after a stop.
                    if self._failure is not None or self._cut_off or not self._ready:
                        return
                    job = self._ready.popleft()
                try:
                    await self._handler.handle(job, runner)
                except BaseException as error:
                    self._fail(error)  # before the slot is free, so that no further job is received
                    raise
                finally:
                    with self._state:
                        self._finish(job, job._verdict or give_back(job.receipt))

    def _finish(self, job: AsyncJob, ack: Ack) -> None:
        self._held.pop(job.receipt, None)
        self._alone.pop(job.receipt, None)
        if not job._settled:
            job._settled = True
            self._acks.append(ack)
        self._state.notify_all()

    async def _send_acks(self) -> None:
        retry = Retry(longest=1.0)
        timeout = max(self._lock_ms / 3000, _MIN_ACK_TIMEOUT)
        limit = MAX_RECEIPTS
        while True:
            with self._state:
                await self._state.wait_for(lambda: self._acks or self._ack_deadline < math.inf)
                if not self._acks or self._ended:
                    return
                old = time.monotonic() < self._old_node_until
                acks = islice(self._acks, limit)
                request, sent = ack_request(self._path, map(Ack.for_old_node, acks) if old else acks, timeout)
            try:
                errors = await self._attempt("ack", request, sent)
            except ChronikError as rejection:
                if not old and self._note_old_node(rejection):
                    continue
                if not isinstance(rejection, InvalidRequestError) or not any(ack.value for ack in sent):
                    raise
                # A proxy may allow only small bodies. Smaller requests keep every result that it lets through.
                limit = max(len(sent) // 2, 1)
                if len(sent) == 1:
                    with self._state:
                        self._acks[0] = sent[0].without_result(rejection)
                continue
            limit = min(2 * limit, MAX_RECEIPTS)
            with self._state:
                wanted = [self._acks.popleft() for _ in sent]
                again = [ack for ack in wanted if ack.receipt in errors and errors[ack.receipt].retryable]
                self._acks.extend(again)
                if errors:
                    self._acks.extend(after_rejected_postponements(wanted, errors))
                self._state.notify_all()
            if old and any(ack.action == "postpone" and ack.fallback is None and ack.receipt not in errors for ack in wanted):
                await report(self._on_error, postpone_unsupported())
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
        pause = tick = min(interval, _PROGRESS_INTERVAL)
        while True:
            with self._state:
                if await self._state.wait_for(lambda: self._ended, pause):
                    return
                now, pause = time.monotonic(), tick
                with_progress = now >= self._no_progress_until
                due = {
                    receipt: job
                    for receipt, job in self._held.items()
                    if not job._settled and not job._lost
                    if now >= job._locked_at + job._lock_seconds / 3 or (with_progress and job._progress != job._sent_progress)
                }
                slow = any(now >= job._locked_at + _COUNT_AFTER for job in self._held.values())
            if not due:
                self._throttled.discard("renew")
                if slow:
                    await self._count_nodes()
            while due:
                acks = (
                    Ack("renew", job.receipt, None, job._lock_ms, value=job._progress if with_progress else None) for job in due.values()
                )
                request, sent = ack_request(self._path, acks, timeout)
                now = time.monotonic()
                try:
                    errors = await self._attempt("renew", request, sent)
                except ChronikError as rejection:
                    if not from_old_node(rejection) or not any(ack.value for ack in sent):
                        raise
                    with_progress, self._no_progress_until = False, now + _OLD_NODE_TIME
                    await report(self._on_error, progress_unsupported())
                    continue
                for ack in sent:
                    job = due.pop(ack.receipt)
                    if error := errors.get(ack.receipt):
                        job._note(error)
                        if self._single_node and _is_restarting(error) and not job._is_late():
                            job._kept_until = now + _RESTART_LOCK
                        pause = max(pause, interval, error.retry_after or 0)
                    elif job._lock_ms == ack.millis:
                        job._locked_at, job._sent_progress = now, ack.value
                    else:  # this may have overwritten the handler's own renewal, so repeat that one
                        job._locked_at = now - job._lock_seconds / 3

    async def _count_nodes(self) -> None:
        """Learn whether the cluster has a single node. Otherwise a refusal says nothing about the other nodes."""
        if len(self._transport.connections.routes.servers) > 1 or time.monotonic() < self._counted_at + _COUNT_EVERY:
            return
        self._counted_at = time.monotonic()
        with suppress(ChronikError):  # The renewals report their own errors.
            view = await self._transport.attempt(Request("GET", "/v1/cluster", timeout=_MIN_RENEW_TIMEOUT, trace={}))
            self._single_node = len(view["nodes"]) == 1

    async def _attempt(self, task: str, request: Request, sent: list[Ack]) -> dict[str, ChronikError]:
        """Send acknowledgements once, and return their errors by receipt. Raise an error that no later request can avoid."""
        try:
            errors = ack_errors(await self._transport.attempt(request), sent)
        except ChronikError as error:
            if not error.retryable:
                raise
            errors = {ack.receipt: error for ack in sent}
        if any(isinstance(error, RateLimitError) and error.retryable for error in errors.values()):
            self._throttled.add(task)
        else:
            self._throttled.discard(task)
        distinct = {}
        for ack in sent:
            job = self._held.get(ack.receipt)
            # A renewal that crosses the job's acknowledgement is expected to fail.
            if ack.receipt in errors and (ack.action != "renew" or (job is not None and not job._settled)):
                code = errors[ack.receipt].code
                distinct[ack.receipt if code == "result_rejected" else code] = errors[ack.receipt]
        for failure in distinct.values():
            await report(self._on_error, failure)
        return errors


def _is_restarting(error: BaseException | None) -> bool:
    """Report whether an error, or one of its causes, shows that the node is stopping, stopped or starting."""
    if error is None:
        return False
    if isinstance(error, ChronikError) and error.status is not None:
        return error.code in ("shutting_down", "not_ready")
    causes = getattr(error, "exceptions", [error.__cause__ or error.__context__])  # A host name can have several addresses.
    return isinstance(error, ConnectionRefusedError) or any(map(_is_restarting, causes))
