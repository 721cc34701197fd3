"""Inspecting and changing a queue's jobs without receiving them."""

from __future__ import annotations

import math
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Any, Literal, Self, cast
from urllib.parse import unquote

from .._jobs import UNFINISHED, DeadLetter, ListedJob, dead_letter, listed_job, result_of
from .._requests import Request, segment
from .._retry import Retry
from .._times import Duration, seconds
from ..errors import ChronikError, ResultTimeoutError
from .transport import report

if TYPE_CHECKING:
    from .. import types
    from .transport import AsyncTransport

_RESULT_WAIT = 20.0
"""The seconds of one long poll, which must stay below the timeouts of proxies."""
_RESULT_GRACE = 2.0
"""How long a response may take after the caller's timeout."""
_MIN_POLL_TIME = 0.25
"""A node that shuts down responds without waiting."""
_TURN_WAIT = 0.25
"""The seconds of one poll while too many calls wait. With the number of their lanes, it limits the rate of requests."""


class AsyncJobHandle:
    """One record of a queue, in any state. Get it with Queue.job.

    The changes return the job's new state, or raise ConflictError with the code "job_state" if its state does not allow them.
    """

    def __init__(self, transport: AsyncTransport, queue_path: str, job: types.QueueJobID) -> None:
        self.topic, self.partition, self.offset = job["topic"], job["partition"], job["offset"]
        self._transport = transport
        self._queue = unquote(queue_path.rpartition("/")[2])
        self._path = f"{queue_path}/jobs/{segment('topic', self.topic)}/{self.partition}/{self.offset}"

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.topic!r}, {self.partition}, {self.offset})"

    async def describe(self) -> types.QueueJob:
        """Return the job's state, its deliveries, its last error, and its progress or result."""
        return cast("types.QueueJob", await self._transport.call(Request("GET", self._path)))

    async def result(self, timeout: Duration | None = None) -> Any:
        """Wait until the job has ended, and return what its handler has returned. The queue needs the setting result_ttl_ms.

        Temporary errors go to the client's on_error, and are retried until `timeout`, which by default has no limit.
        If there is no result, raise a JobResultError: JobDeadError, JobCanceledError, JobSkippedError,
        ResultUnavailableError or ResultTimeoutError.
        """
        limit = math.inf if timeout is None else seconds("timeout", timeout)
        name, deadline, retry = f"{self.topic}/{self.partition}/{self.offset}", time.monotonic() + limit, Retry(longest=1.0)
        job: types.QueueJob | None = None
        while True:
            began = time.monotonic()
            failure = None
            try:
                job = await self._poll(deadline) or job
            except ChronikError as error:
                # A token can expire during a wait. The next request has a new token, or fails immediately.
                error.retryable |= error.code == "credentials_expired" and time.monotonic() - began > _MIN_POLL_TIME
                failure, pause = error, retry.pause_after(error)
                await report(self._transport.on_error, error)
            else:
                if job and job["state"] not in UNFINISHED:
                    return result_of(name, job)
                retry.reset()
                pause = began + _MIN_POLL_TIME - time.monotonic()
            if time.monotonic() >= deadline:
                cause = failure or "waiting behind the client's other calls of result()"
                status = f"it is {job['state']}" if job and not failure else f"its state is unknown after {cause}"
                raise ResultTimeoutError(
                    f"job {name} has no result after {limit:g}s: {status}", code="result_timeout", job=job
                ) from failure
            await self._transport.pause(min(pause, deadline - time.monotonic()))

    async def _poll(self, deadline: float) -> types.QueueJob | None:
        """Return the job's state, or None if the deadline has passed and no lane was free.

        A call without a long poll takes turns with the others, so that slow jobs do not hide a finished job. If its
        deadline comes before its turn, it checks the job once more.
        """
        polls, turns, checks = (await self._transport.connections.pool()).result_lanes
        choices = (polls, -math.inf, _RESULT_WAIT), (turns, deadline, _TURN_WAIT), (checks, deadline + _RESULT_GRACE / 2, 0)
        for lanes, until, longest in choices:
            if await lanes.gate.enter(max(until - time.monotonic(), 0)):
                left = deadline - time.monotonic()
                wait = min(max(left, 0), longest)
                timeout = max(left - wait + _RESULT_GRACE, _RESULT_GRACE / 2)
                request = Request("GET", self._path, {"wait": f"{wait:.3f}"}, wait=wait, timeout=timeout, trace={})
                return cast("types.QueueJob", await self._transport.attempt_in(lanes, request))
        return None

    async def sign(self, *, expires_in: Duration | None = None) -> types.SignedURL:
        """Return a URL that shows this job's state, progress and result without credentials, by default for an hour.

        Its holder can append "&wait=30" to wait for the job's end.
        """
        position = {"queue": self._queue, "topic": self.topic, "partition": self.partition, "offset": self.offset}
        return cast("types.SignedURL", await self._transport.sign(expires_in, operation="get_job", **position))

    async def cancel(self) -> types.QueueJob:
        """End a waiting, delayed, locked or dead job. A worker that holds it loses its lock."""
        return await self._change("cancel", idempotent=True)

    async def deliver_now(self) -> types.QueueJob:
        """End the job's delay or backoff."""
        return await self._change("deliver-now", idempotent=True)

    async def resend(self) -> types.QueueJob:
        """Deliver a finished or dead job again. The request is not repeated after a lost response."""
        return await self._change("resend", idempotent=False)

    def attempts(self, *, result: Literal["failed", "succeeded"] | None = None) -> AsyncIterator[types.WebhookAttempt]:
        """Like Queue.attempts, for this record."""
        return self._transport.items(self._path + "/attempts", "attempts", {"result": result})

    async def _change(self, action: str, *, idempotent: bool) -> types.QueueJob:
        return cast("types.QueueJob", await self._transport.call(Request("POST", f"{self._path}/{action}", idempotent=idempotent)))


class AsyncListing[T](ABC):
    """An iterator over jobs.

    Attributes:
        failed: How many jobs were left out so far because `where` could not be evaluated for them.
        first_failure: The first of those jobs, and the reason.
    """

    def __init__(self, pages: AsyncIterator[Any]) -> None:
        self.failed = 0
        self.first_failure: str | None = None
        self._pages = pages
        self._jobs: deque[dict[str, Any]] = deque()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        while not self._jobs:
            page = await anext(self._pages)
            self.failed += page.get("failed", 0)
            self.first_failure = self.first_failure or page.get("first_failure")
            self._jobs.extend(page["jobs"])
        return self._convert(self._jobs.popleft())

    @staticmethod
    @abstractmethod
    def _convert(wire: dict[str, Any]) -> T: ...


class AsyncDeadLetters(AsyncListing[DeadLetter]):
    """An iterator over dead jobs, with `failed` and `first_failure` for a search. Get it with Queue.dead_letters."""

    _convert = staticmethod(dead_letter)


class AsyncJobList(AsyncListing[ListedJob]):
    """An iterator over jobs, with `failed` and `first_failure` for a search. Get it with Queue.jobs."""

    _convert = staticmethod(listed_job)
