"""The membership of one consumer in a group."""

from __future__ import annotations

import os
import uuid
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from .._records import Record, record_fields
from .._requests import Request, fields
from .._retry import Retry, Stopped
from ..errors import ChronikError, ClosedError
from . import runtime
from .transport import POLL_WAIT, AsyncTransport, OnError, report

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

# A member that shuts down during an outage gives up after these times. Its records are then delivered again.
_LAST_COMMIT_TIME = 10.0
_LEAVE_TIME = 2.0


@dataclass(eq=False)
class AsyncGroupBatch:
    """The records of one poll. `ack` identifies them in a commit."""

    records: list[Record]
    ack: str
    _member: AsyncMember = field(repr=False)

    def __iter__(self) -> Iterator[Record]:
        return iter(self.records)

    async def commit(self) -> None:
        """Commit now. ConflictError with the code "fenced_generation" means that the records are delivered again."""
        await self._member.commit(self.ack)

    def _hand_over(self) -> str:
        """Return the ack for a transaction. Whether or not that succeeds, the next poll must not commit it."""
        self._member.forget(self.ack)
        return self.ack


class AsyncMember(runtime.Closable):
    """Polls a group. Each poll commits the records that were marked as processed."""

    def __init__(self, transport: AsyncTransport, group_path: str, settings: Mapping[str, Any], on_error: OnError | None) -> None:
        self._transport = transport
        self._path = group_path
        self._settings = settings
        self._on_error = on_error
        # Choosing the id makes the first poll safe to retry. A static member replaces its predecessor only without one.
        self._id = None if settings["instance"] else f"http.{uuid.uuid4()}"
        self._ack: str | None = None  # of the last batch, while this member is responsible for committing it
        self._processed = 0
        self.left = False
        self._pid = os.getpid()

    def processed(self, count: int) -> None:
        """Have the next poll commit the first records of the last batch."""
        self._processed = count

    def forget(self, ack: str) -> None:
        if ack == self._ack:
            self._ack = None

    async def poll(self, stopped: Stopped, limit: int | None = None) -> AsyncGroupBatch | None:
        """Return the next records, or None if there are none yet."""
        if self.left:
            raise ClosedError("the client is closed: create a new one")
        self._transport.unfinished[self] = None
        ack = self._ack if self._processed else None
        request = self._request(ack, self._processed if ack else None, limit or self._settings["limit"], POLL_WAIT)
        try:
            page = await self._transport.poll(request, lambda: self.left or stopped(), self._on_error)
        except ChronikError as error:
            if error.code != "fenced_generation" or ack is None:
                raise
            self._ack = None
            await report(self._on_error, error)
            return None
        self._id, self._ack, self._processed = page["member"], page.get("ack"), 0
        return AsyncGroupBatch([Record(*record_fields(item)) for item in page["records"]], page["ack"], self) if page["records"] else None

    async def commit(self, ack: str) -> None:
        if self.left:  # the poll would join the group again
            raise ClosedError("the consumer has left the group: commit inside the loop")
        if ack == self._ack:
            await self._transport.call(self._request(ack, None, 1, 0))
            self.forget(ack)

    async def close(self) -> None:
        """Commit what is processed, and leave, so that the other members need not wait for the session to end."""
        if self.left or self._pid != os.getpid():
            return
        self.left = True
        try:
            if self._ack and self._processed:
                await self._try(self._request(self._ack, self._processed, 1, 0), _LAST_COMMIT_TIME)
            if self._id and self in self._transport.unfinished:
                await self._try(Request("DELETE", f"{self._path}/members/{quote(self._id, safe='')}"), _LEAVE_TIME)
        finally:
            self._transport.unfinished.pop(self, None)

    async def _try(self, request: Request, budget: float) -> None:
        request.timeout = budget / 2
        try:
            await self._transport.call(request, Retry(min(budget, self._transport.retry_for)))
        except ChronikError as error:
            if request.method != "DELETE" or error.retryable:
                await report(self._on_error, error)

    def _request(self, ack: str | None, count: int | None, limit: int | None, wait: float) -> Request:
        """Return a poll. Records that it returns are delivered again until they are acknowledged, so they may be ignored."""
        body = fields(**{**self._settings, "limit": limit}, member=self._id, ack=ack, ack_records=count, wait_ms=round(wait * 1000))
        # A node that hangs must be replaced before the session ends.
        timeout = self._settings["session_ms"] / 2000
        return Request("POST", self._path + "/poll", body=body, idempotent=True, harmless=ack is None, wait=wait, timeout=timeout)
