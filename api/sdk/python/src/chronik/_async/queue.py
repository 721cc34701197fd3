"""Working on a queue, and administering it."""

from __future__ import annotations

import math
import os
import re
import socket
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Literal, cast, overload

from .._jobs import JobID, JobState, job_id, search_text, selection
from .._messages import dump_json, whole_number
from .._reads import SCAN_WAIT
from .._requests import OMITTED, Request, fields, names, segment, value_form
from .._retry import Interrupted, Stopped
from .._times import Duration, millis, seconds, time_text
from ..errors import ChronikError, NotFoundError, PermissionDeniedError
from . import runtime
from .handler import AsyncHandler
from .job import AsyncJob
from .jobs import AsyncDeadLetters, AsyncJobHandle, AsyncJobList
from .transport import POLL_WAIT, AsyncTransport, OnError
from .worker import AsyncWorker

if TYPE_CHECKING:
    from .. import types

_DEFAULT_LOCK_MS = 30_000
_MAX_PUSH_TIMEOUT = 300.0
_MAX_WORKER_NAME = 128


class AsyncQueue:
    """A work queue, which need not exist yet. Get it with Client.queue.

    Settings have the names and units of types.QueueSettings, such as `lock_ms`, `timeout_ms` and `result_ttl_ms`.
    Write `from_` for "from". With priority="topics", list the most urgent topic first.
    """

    def __init__(self, transport: AsyncTransport, name: str) -> None:
        self.name = name
        self._transport = transport
        self._path = "/v1/queues/" + segment("queue", name)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    async def create(self, topics: str | Sequence[str], **settings: Any) -> types.Queue:
        """Create the queue, or raise PreconditionFailedError if it exists. With the outcome "unknown", it may be this call's."""
        return await self._configure("PUT", {**settings, "topics": topics}, [("If-None-Match", "*")])

    async def ensure(self, topics: str | Sequence[str], **settings: Any) -> types.Queue:
        """Create the queue, or replace its settings. The state of its jobs is kept, except in topics that the call omits."""
        return await self._configure("PUT", {**settings, "topics": topics})

    async def alter(self, **settings: Any) -> types.Queue:
        """Change the named settings. None resets one."""
        return await self._configure("PATCH", settings)

    async def _configure(self, method: str, settings: dict[str, Any], headers: Sequence[tuple[str, str]] = ()) -> types.Queue:
        body = {name.removesuffix("_"): value for name, value in settings.items()}
        if body.get("topics") is not None:
            body["topics"] = names(body["topics"])
        if body.get("from") is not None:
            body["from"] = time_text("from_", body["from"])
        # A second rotation would retire the secret that the endpoint still uses.
        rotates = isinstance(body.get("push"), dict) and body["push"].get("rotate_secret")
        request = Request(method, self._path, body=dump_json(body), headers=headers, idempotent=not rotates)
        return cast("types.Queue", await self._transport.call(request))

    async def describe(self) -> types.Queue:
        """Return the queue's settings and counts."""
        return cast("types.Queue", await self._transport.call(Request("GET", self._path)))

    @overload
    def job(self, job: JobID, /) -> AsyncJobHandle: ...
    @overload
    def job(self, topic: str, partition: int, offset: int, /) -> AsyncJobHandle: ...
    def job(self, *position: object) -> AsyncJobHandle:
        """Return one job, without a request: `queue.job("orders/0/17")`, or the job of a write's result, a record or a dead letter."""
        return AsyncJobHandle(self._transport, self._path, job_id(position[0] if len(position) == 1 else position))

    def dead_letters(self, *, where: str | None = None, decode: bool = False, page_size: int | None = None) -> AsyncDeadLetters:
        """Iterate over the dead jobs, newest first.

        Args:
            where: Return only the jobs for which this CEL expression is true. It also sees the chronik-dead-* headers.
            decode: Convert values that have a schema to JSON.
            page_size: The number of jobs in a response, up to 1,000. The default is 50.
        """
        return AsyncDeadLetters(self._pages("dead-letters", None, where, decode, page_size))

    def jobs(
        self, state: JobState | None = None, *, where: str | None = None, decode: bool = False, page_size: int | None = None
    ) -> AsyncJobList:
        """Iterate over the jobs in a state, by default all unfinished jobs, one partition after another. See dead_letters."""
        return AsyncJobList(self._pages("jobs", state, where, decode, page_size))

    def _pages(self, route: str, state: str | None, where: str | None, decode: bool, page_size: int | None) -> AsyncIterator[Any]:
        search = {name: search_text(name, value) for name, value in {"state": state, "where": where}.items() if value is not None}
        query = {**search, "value": value_form(decode), "limit": page_size}
        return self._transport.pages(Request("GET", f"{self._path}/{route}", query, wait=SCAN_WAIT if where else 0, decoded=decode))

    async def activity(self) -> types.QueueActivity:
        """Return the connected workers, and the completed and failed jobs of each minute in the last hour."""
        return cast("types.QueueActivity", await self._transport.call(Request("GET", self._path + "/activity")))

    async def redrive(self, *, jobs: Iterable[JobID] = OMITTED, where: str = OMITTED) -> types.QueueRedriven:
        """Deliver dead jobs again: up to 1,000 `jobs`, those that dead_letters(where=where) finds, or without arguments all.

        An empty `jobs` selects nothing. None and an empty `where` are errors. If `where` could not be evaluated for
        some jobs, they stay dead, and the result has `failed` and `first_failure`.
        """
        body = cast("types.QueueRedrive", selection(jobs, where))
        return cast("types.QueueRedriven", await self._change_jobs("redrive", "redriven", body))

    async def cancel(self, *, jobs: Iterable[JobID] = OMITTED, state: JobState = OMITTED, where: str = OMITTED) -> types.QueueJobsChanged:
        """Cancel up to 1,000 `jobs`, or those that jobs(state, where=where) finds. Unlike in redrive, a selection is required."""
        if not (body := selection(jobs, where, state)):
            raise TypeError("pass jobs, state or where: to cancel all unfinished jobs, call purge")
        return cast("types.QueueJobsChanged", await self._change_jobs("cancel", "changed", body))

    async def deliver_now(
        self, *, jobs: Iterable[JobID] = OMITTED, state: Literal["delayed", "retrying"] = OMITTED, where: str = OMITTED
    ) -> types.QueueJobsChanged:
        """End the delay or backoff of jobs, which are selected as in cancel."""
        if not (body := selection(jobs, where, state)):
            raise TypeError('pass jobs, state or where: to deliver all delayed jobs, pass state="delayed"')
        return cast("types.QueueJobsChanged", await self._change_jobs("deliver-now", "changed", body))

    async def _change_jobs(self, route: str, counter: str, body: Mapping[str, object]) -> dict[str, Any]:
        """Apply a change to all pages of a selection, and add up the responses."""
        total: dict[str, Any] = {counter: 0}
        if body.get("jobs") == []:
            return total
        while True:
            request = Request("POST", f"{self._path}/{route}", body=dump_json(body), wait=SCAN_WAIT if body.keys() - {"jobs"} else 0)
            try:
                page = await self._transport.call(request)
            except ChronikError as error:
                if total[counter]:  # the earlier pages are applied
                    error.outcome = "unknown"
                raise
            total[counter] += page[counter]
            if page.get("failed"):
                total["failed"] = total.get("failed", 0) + page["failed"]
                total.setdefault("first_failure", page.get("first_failure", ""))
            if not page.get("next_page_token"):
                return total
            body = {**body, "page_token": page["next_page_token"]}

    async def purge(self, *, include_dead: bool = False) -> types.QueuePurged:
        """Cancel all unfinished jobs. The request is not repeated after a lost response, which would also cancel newer jobs."""
        request = Request("POST", self._path + "/purge", body=fields(include_dead=include_dead))
        return cast("types.QueuePurged", await self._transport.call(request))

    def attempts(self, *, result: Literal["failed", "succeeded"] | None = None) -> AsyncIterator[types.WebhookAttempt]:
        """Iterate over the recent webhook requests, newest first. Their `response` is untrusted, so escape it before you show it."""
        return self._transport.items(self._path + "/attempts", "attempts", {"result": result})

    async def test(self) -> types.WebhookAttempt:
        """Send one test webhook, and return the attempt, also if it has failed. The request is not repeated after a lost response."""
        return cast("types.WebhookAttempt", await self._transport.call(Request("POST", self._path + "/test", wait=_MAX_PUSH_TIMEOUT)))

    async def delete(self) -> None:
        """Delete the queue and the state of its jobs. Its topics remain."""
        await self._transport.delete(Request("DELETE", self._path))

    async def receive(
        self,
        topics: str | Sequence[str] | None = None,
        *,
        limit: int = 1,
        wait: Duration = 0,
        lock: Duration | None = None,
        decode: bool = False,
        worker_name: str | None = None,
    ) -> list[AsyncJob]:
        """Lock and return up to `limit` jobs, and wait up to `wait` for the first. With `topics`, a missing queue is created.

        The request is not repeated after a lost response, whose jobs stay locked for `lock` or the queue's lock_ms.
        """
        lock_ms = millis("lock", lock)
        request = self._receive_request(topics, limit, seconds("wait", wait), lock_ms, decode, _worker_name(worker_name))
        with self._explaining_absence():
            page = await self._transport.call(request)
        return [AsyncJob(self._transport, self._path, wire, lock_ms) for wire in page["records"]]

    async def work(
        self,
        handler: Callable[[AsyncJob], object],
        *,
        concurrency: int = 1,
        topics: str | Sequence[str] | None = None,
        lock: Duration | None = None,
        timeout: Duration | None = None,
        decode: bool = False,
        on_error: OnError | None = None,
        stop: runtime.Event | None = None,
        shutdown_timeout: Duration | None = None,
        worker_name: str | None = None,
    ) -> None:
        """Call `handler` for each job, and renew the job's lock meanwhile. Delivery is at least once.

        If the handler returns, the job is accepted. If it raises Reject, the job is a dead letter. After Release or any
        other exception, it is delivered again. After Postpone it is too, but the delivery does not count.
        If the queue has result_ttl_ms, the return value is the job's result. If the value is too large or not JSON, the job is
        accepted without it, and on_error gets the code "result_rejected".
        A permanent error, such as a revoked token or a deleted queue, stops the worker and is raised.
        If the handler has read `job.lock_lost` and returns after the lock was lost, the job is released, because it may be unfinished.
        A job that may have crashed a worker has its last delivery alone, so that it cannot take other jobs with it.

        Args:
            concurrency: How many jobs run at once, each in its own thread or task.
            topics: Creates the queue if it is missing at the start. If it has further topics, their jobs arrive too: see `job.topic`.
            lock: After how long the jobs of a crashed worker are delivered again. The default is the queue's lock_ms at the start.
            timeout: The time limit of a job, unless the queue's timeout_ms is lower. At the limit, the job is released, its
                slot is free, `job.lock_lost` is true, and a task is canceled. A thread runs on, and its result is ignored.
                A job with a limit never runs in the caller's thread. If more than 100 handlers run on, the worker fails.
            decode: Convert values that have a schema to JSON.
            on_error: Gets the handler's exceptions and temporary errors. The default is the client's.
            stop: When it is set, finish the jobs that were received, acknowledge them and return. In the main thread, Client
                does the same on SIGINT or SIGTERM, and raises KeyboardInterrupt on a second signal.
            shutdown_timeout: How long jobs may run after a stop. Their handlers are then canceled as at `timeout`, and the jobs
                are delivered again without using a delivery. The worker then tries for at most 3 seconds to send the outcomes.
                With this option, no job runs in the caller's thread.
            worker_name: Names this worker in its jobs and in the queue's activity. The default is HOSTNAME:PID.
        """
        runtime.check_callback("handler", handler)
        on_error = self._transport.listener(on_error)
        whole_number("concurrency", concurrency, 1)
        time_limit = math.inf if timeout is None else seconds("timeout", timeout, positive=True)
        shutdown_limit = math.inf if shutdown_timeout is None else seconds("shutdown_timeout", shutdown_timeout)
        name = _worker_name(worker_name)
        transport = self._transport.copy()
        transport.on_error = on_error
        with transport.tracing.detached(), runtime.stop_requests(stop) as stopped, suppress(Interrupted):
            # Each receive names the lock, so that a later change of the queue cannot make the renewals late.
            lock_ms = millis("lock", lock)
            if lock_ms is None:
                lock_ms = await self._default_lock_ms(stopped, on_error)
            worker = AsyncWorker(
                transport,
                self._path,
                lambda limit, isolate, first: self._receive_request(
                    topics if first else None, limit, 0 if first else POLL_WAIT, lock_ms, decode, name, isolate
                ),
                AsyncHandler(handler, self.name, time_limit, transport.tracing, on_error),
                concurrency=concurrency,
                lock_ms=lock_ms,
                stopped=stopped,
                shutdown_timeout=shutdown_limit,
            )
            with self._explaining_absence(existed=lambda: worker.has_received):
                await worker.run()

    @contextmanager
    def _explaining_absence(self, existed: Callable[[], bool] = lambda: False) -> Iterator[None]:
        """Replace the server's advice, which is about the request's body."""
        try:
            yield
        except NotFoundError as error:
            if error.code == "unknown_queue":
                missing = 'does not exist: pass topics=["TOPIC"] to create it, or call queue.create(topics) first'
                error.detail = f"queue {self.name!r} {'was deleted while the worker was running' if existed() else missing}"
                error.args = (error.detail,)
            raise

    async def _default_lock_ms(self, stopped: Stopped, on_error: OnError | None) -> int:
        try:
            return int((await self._transport.call_until(Request("GET", self._path, trace={}), stopped, on_error))["lock_ms"])
        except NotFoundError, PermissionDeniedError:  # the first receive creates the queue, or reports the error
            return _DEFAULT_LOCK_MS

    def _receive_request(
        self,
        topics: str | Sequence[str] | None,
        limit: int,
        wait: float,
        lock_ms: int | None,
        decode: bool,
        worker: str,
        isolate: bool = False,
    ) -> Request:
        chosen = None if topics is None else names(topics)
        body = fields(
            topics=chosen, limit=limit, wait_ms=millis("wait", wait), lock_ms=lock_ms, value=value_form(decode), isolate=isolate or None
        )
        return Request("POST", self._path + "/receive", body=body, headers=[("Log-Worker", worker)], wait=wait, decoded=decode, trace={})


def _worker_name(name: str | None) -> str:
    """Return a name that is valid in a header. A long name keeps its end, which tells the processes of a host apart."""
    if name is None:
        name = f"{socket.gethostname()}:{os.getpid()}"
    if not isinstance(name, str) or not name.strip():
        raise ValueError(f"worker_name must be text that is not empty, not {name!r}")
    return re.sub(r"[^ -~]", "_", name.strip())[-_MAX_WORKER_NAME:].strip()
