"""Inspecting and changing a queue's jobs without receiving them."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Any, Literal, cast

from .._jobs import DeadLetter, dead_letter
from .._requests import Request, segment

if TYPE_CHECKING:
    from .. import types
    from .transport import AsyncTransport


class AsyncJobHandle:
    """One record of a queue, in any state. Get it with Queue.job.

    The changes return the job's new state, or raise ConflictError with the code "job_state" if its state does not allow them.
    """

    def __init__(self, transport: AsyncTransport, queue_path: str, job: types.QueueJobID) -> None:
        self.topic, self.partition, self.offset = job["topic"], job["partition"], job["offset"]
        self._transport = transport
        self._path = f"{queue_path}/jobs/{segment('topic', self.topic)}/{self.partition}/{self.offset}"

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.topic!r}, {self.partition}, {self.offset})"

    async def describe(self) -> types.QueueJob:
        """Return the job's state, its deliveries and its last error."""
        return cast("types.QueueJob", await self._transport.call(Request("GET", self._path)))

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


class AsyncDeadLetters:
    """An iterator over dead jobs. Get it with Queue.dead_letters.

    Attributes:
        failed: How many jobs were left out so far because `where` could not be evaluated for them.
        first_failure: The first of those jobs, and the reason.
    """

    def __init__(self, pages: AsyncIterator[Any]) -> None:
        self.failed = 0
        self.first_failure: str | None = None
        self._pages = pages
        self._jobs: deque[dict[str, Any]] = deque()

    def __aiter__(self) -> AsyncDeadLetters:
        return self

    async def __anext__(self) -> DeadLetter:
        while not self._jobs:
            page = await anext(self._pages)
            self.failed += page.get("failed", 0)
            self.first_failure = self.first_failure or page.get("first_failure")
            self._jobs.extend(page["jobs"])
        return dead_letter(self._jobs.popleft())
