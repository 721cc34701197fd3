"""The membership of one consumer in a group."""

from __future__ import annotations

import os
import sys
import time
import uuid
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from .._records import Record, record_fields, rewind_text
from .._requests import Request, fields
from .._retry import Interrupted, Retry, Stopped, logger
from ..errors import ChronikError, ClosedError, NotFoundError
from . import runtime
from .transport import POLL_WAIT, TICK, AsyncTransport, OnError, report

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

# A member that shuts down during an outage gives up after these times. Its records are then delivered again.
_LAST_COMMIT_TIME = 10.0
_LEAVE_TIME = 2.0
_POLL_END_TIME = 2 * POLL_WAIT
_HEARTBEAT_CHECK = 0.25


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
        self._latest_ack: str | None = None  # the same, but also after it was handed to a transaction
        self._missed_ack: str | None = None  # of the last poll, if it has reported deleted records and returned no others
        self._state = runtime.Monitor()
        self._polling = False
        self._polled_at = time.monotonic()
        self._heartbeat: runtime.Task[None] | None = None
        self.session: float = settings["session_ms"] / 1000
        self.left = False
        self._closed = False
        self.stale = False
        """Whether a background poll has followed the last batch. Any poll can complete a rebalance that takes its partitions."""
        self._pid = os.getpid()

    def processed(self, count: int) -> None:
        """Have the next poll commit the first records of the last batch."""
        self._processed = count

    def forget(self, ack: str) -> None:
        if ack == self._ack:
            self._ack = None

    async def poll(self, stopped: Stopped) -> AsyncGroupBatch | None:
        """Return the next records, or None if there are none yet."""
        self.check_open()
        self._transport.connections.unfinished[self] = None
        ack, count = (self._ack, self._processed) if self._ack and self._processed else (self._missed_ack, None)
        request = self._request(ack, count, self._settings["limit"], POLL_WAIT)
        try:
            page = await self._send_poll(request, stopped)
        except ChronikError as error:
            if error.code != "fenced_generation" or ack is None:
                raise
            self._ack = self._missed_ack = None
            await report(self._on_error, error)
            return None
        for gap in page.get("missed", ()):
            if "rewound_from" in gap:
                await report(self._on_error, NotFoundError(rewind_text(gap["topic"], gap), code="log_rewound"))
                continue
            offsets = f"offsets {gap['offset']} to {gap['log_start_offset'] - 1} of {gap['topic']}/{gap['partition']}"
            fate = "lost to damage" if gap.get("damaged") else "deleted before the group read them"
            await report(self._on_error, NotFoundError(f"{offsets} were {fate}", code="offset_trimmed"))
        self.check_open()
        return AsyncGroupBatch([Record(*record_fields(item)) for item in page["records"]], page["ack"], self) if page["records"] else None

    async def _send_poll(self, request: Request, stopped: Stopped) -> Any:
        with self._state:
            await self._state.wait_for(lambda: not self._polling)
            self._polling = True
        try:
            page = await self._transport.poll(request, lambda: self.left or stopped(), self._on_error)
            self._id, self._processed, self.stale = page["member"], 0, False
            self._ack = self._latest_ack = page.get("ack")
            self._missed_ack = page.get("missed_ack")
            return page
        except Interrupted:
            self.check_open()
            raise
        finally:
            self._end_poll()

    def _end_poll(self) -> None:
        with self._state:
            self._polling = False
            self._polled_at = time.monotonic()
            self._state.notify_all()

    def keep_alive(self) -> None:
        """Until close(), poll in the background whenever the handler has run for half a session. Polls are the only heartbeat."""
        self._heartbeat = runtime.Task("chronik-heartbeat", self._beat)

    async def _beat(self) -> None:
        retrying = False
        while True:
            with self._state:
                if await self._state.wait_for(lambda: self.left, _HEARTBEAT_CHECK):
                    return
                retrying = retrying and self.stale
                if self._polling or self._id is None or (not retrying and time.monotonic() < self._polled_at + self.session / 2):
                    continue
                self._polling = self.stale = True
            # With the ack, the progress is committed before a rebalance hands the partitions to another member.
            request = self._request(self._ack, self._processed if self._ack else None, 1, 0)
            request.timeout = self.session / 6
            try:
                await self._transport.attempt(request)
                retrying = False
            except ChronikError as error:  # the next regular poll reports it, if it persists
                logger.debug("a heartbeat failed: %s", error)
                retrying = error.retryable
                if error.code == "fenced_generation":  # it stays a member, because its expiry would fence all others again
                    self._ack, retrying = None, True
            except Exception as error:  # for example from the application's token function
                logger.debug("a heartbeat failed: %r", error)
                retrying = True
            finally:
                self._end_poll()

    def check_open(self) -> None:
        if self._transport.connections.closing:
            raise ClosedError("the client is closed: create a new one")

    async def commit(self, ack: str) -> None:
        if self.left:  # the poll would join the group again
            raise ClosedError("the consumer has left the group: commit inside the loop")
        if ack == self._latest_ack:
            await self._transport.call(self._request(ack, None, 1, 0))
            self._ack = self._latest_ack = None

    async def close(self) -> None:
        """Commit what is processed, and leave, so that the other members need not wait for the session to end.

        A static member stays, so that its successor takes over without a rebalance.
        """
        if self._pid != os.getpid() or sys.is_finalizing():
            return
        with self._state:
            if self.left:  # Client.close() must not end the connections while the consumer still commits and leaves
                await self._state.wait_for(lambda: self._closed, _POLL_END_TIME + _LAST_COMMIT_TIME + _LEAVE_TIME)
                return
            self.left = True
        try:
            with self._state:  # Client.close() may have been called during a poll, which would join the group again
                self._state.notify_all()
                await self._state.wait_for(lambda: not self._polling, _POLL_END_TIME)
            if self._heartbeat is not None and not await self._heartbeat.join(TICK if self._polling else _POLL_END_TIME):
                await self._heartbeat.abandon()
            if self._ack and self._processed:
                await self._try(self._request(self._ack, self._processed, 1, 0), _LAST_COMMIT_TIME)
            if not self._settings["instance"] and self in self._transport.connections.unfinished:
                await self._try(Request("DELETE", f"{self._path}/members/{self._id}", trace={}), _LEAVE_TIME)
        finally:
            self._transport.connections.unfinished.pop(self, None)
            with self._state:
                self._closed = True
                self._state.notify_all()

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
        timeout, decoded = self.session / 2, self._settings["value"] is not None
        path = self._path + "/poll"
        return Request(
            "POST", path, body=body, idempotent=True, harmless=ack is None, wait=wait, timeout=timeout, decoded=decoded, trace={}
        )
