"""Consuming as a group, and administering it."""

from __future__ import annotations

import time
from collections.abc import AsyncGenerator, Callable, Sequence
from typing import TYPE_CHECKING, Any, cast

from .._requests import Request, fields, names, segment, value_form
from .._retry import Interrupted, Stopped
from .._times import Duration, Time, seconds, time_text
from . import runtime
from .feed import AsyncFeed, Control
from .member import AsyncGroupBatch, AsyncMember

if TYPE_CHECKING:
    from .. import types
    from .._records import Record
    from .._tracing import Tracing
    from .transport import AsyncTransport, OnError

# A rebalance waits for each member's next poll, so a long session must not delay it.
_MAX_POLL_INTERVAL = 5.0


class AsyncGroup:
    """A consumer group, which need not exist yet. Get it with Client.group."""

    def __init__(self, transport: AsyncTransport, name: str) -> None:
        self.name = name
        self._transport = transport
        self._path = "/v1/groups/" + segment("group", name)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    async def describe(self) -> types.Group:
        """Return the group's state, members, offsets and lag."""
        self._transport.connections.reaper.reap()  # an iterator of batches that was just dropped is no member any longer
        return cast("types.Group", await self._transport.call(Request("GET", self._path)))

    async def lag(self) -> types.GroupLag:
        """Return how far the group is behind, in total and in each partition."""
        return cast("types.GroupLag", await self._transport.call(Request("GET", self._path + "/lag")))

    async def offsets(self) -> types.GroupOffsets:
        """Return the committed offsets."""
        return cast("types.GroupOffsets", await self._transport.call(Request("GET", self._path + "/offsets")))

    async def reset(self, topic: str, to: Time, *, partitions: Sequence[int] | None = None, dry_run: bool = False) -> types.OffsetsReset:
        """Move the offsets of a group without members to "earliest", "latest", an offset (an int), or a time in any other form."""
        self._transport.connections.reaper.reap()
        target, offset = ("offset", to) if isinstance(to, int) else (time_text("to", to), None)
        chosen = None if partitions is None else list(partitions)
        body = fields(topic=topic, to=target, offset=offset, partitions=chosen, dry_run=dry_run)
        return cast("types.OffsetsReset", await self._transport.call(Request("PUT", self._path + "/offsets", body=body, harmless=dry_run)))

    async def delete(self) -> None:
        """Delete the group's offsets. It must have no members."""
        self._transport.connections.reaper.reap()
        await self._transport.delete(Request("DELETE", self._path))

    async def consume(
        self,
        topics: str | Sequence[str],
        handler: Callable[[Record], object],
        *,
        start: Time = "earliest",
        limit: int | None = None,
        session: Duration = 30,
        instance: str | None = None,
        decode: bool = False,
        on_error: OnError | None = None,
        stop: runtime.Event | None = None,
    ) -> None:
        """Call `handler` for each record, in order, and commit a record after the call has returned. Delivery is at least once.

        If the handler raises an exception, the records before are committed, and the exception is raised here.

        Background polls keep the session alive during a slow call, but they also let a rebalance complete. If that moves
        the partition, its new owner gets the same record while the call still runs. No further record of it is handled here.

        Args:
            start: Where to begin in a partition without a committed offset.
            limit: The most records of one poll.
            session: After how long other members take over from one that has crashed.
            instance: A name for static membership. Such a member does not leave when it stops: its partitions wait for
                `session`, so that a restart causes no rebalance.
            decode: Convert values that have a schema to JSON.
            on_error: Gets the temporary errors, which are retried without limit, and "offset_trimmed" for records that were
                deleted before the group read them. It also gets "log_rewound" if records were lost after they were read.
                The default is the client's.
            stop: When it is set, finish the current record, commit, leave the group and return. In the main thread,
                Client does the same on SIGINT or SIGTERM, and raises KeyboardInterrupt on a second signal.
        """
        runtime.check_callback("handler", handler)
        settings = _settings(topics, start, limit, session, instance, decode)
        on_error = self._transport.listener(on_error)
        with runtime.stop_requests(stop) as stopped:
            member = AsyncMember(self._transport, self._path, settings, on_error)
            try:
                with self._transport.tracing.detached():
                    member.keep_alive()
                await _consume(member, handler, stopped, self._transport.tracing, self.name)
            except Interrupted:
                pass
            finally:
                await member.close()

    def batches(
        self,
        topics: str | Sequence[str],
        *,
        start: Time = "earliest",
        limit: int | None = None,
        session: Duration = 30,
        instance: str | None = None,
        decode: bool = False,
        on_error: OnError | None = None,
        stop: runtime.Event | None = None,
    ) -> AsyncFeed[AsyncGroupBatch]:
        """Iterate over batches of records. Asking for the next batch commits the previous one; leaving the loop does not.

        Each batch must be processed within `session`, so choose `limit` accordingly. See consume() for the options.
        """
        settings = _settings(topics, start, limit, session, instance, decode)
        on_error = self._transport.listener(on_error)

        async def generate(control: Control) -> AsyncGenerator[AsyncGroupBatch]:
            def stopped() -> bool:
                return control.closed or (stop is not None and stop.is_set())

            async with AsyncMember(self._transport, self._path, settings, on_error) as member:
                while not stopped():
                    if batch := await member.poll(stopped):
                        # The span is not made current, because it would stay so after a break.
                        operation = self._transport.tracing.process_batch(batch.records, self.name)
                        try:
                            yield batch
                            if operation is not None:
                                operation.set_outcome("accepted")
                        finally:
                            if operation is not None:
                                operation.end()
                        member.processed(len(batch.records))

        return AsyncFeed(self._transport, generate)


async def _consume(member: AsyncMember, handler: Callable[[Record], object], stopped: Stopped, tracing: Tracing, group: str) -> None:
    while not stopped():
        batch = await member.poll(stopped)
        if batch is None:
            continue
        # Polling again soon commits the progress, and lets a rebalance proceed before the handler gets the next record.
        poll_again = time.monotonic() + min(member.session / 3, _MAX_POLL_INTERVAL)
        for count, record in enumerate(batch.records, 1):
            if stopped() or member.left or member.stale:
                break
            operation = tracing.process(record, group)
            if operation is None:
                await runtime.resolve(handler(record))
            else:
                with operation:
                    await runtime.resolve(handler(record))
                    operation.set_outcome("accepted")
            member.processed(count)
            if time.monotonic() > poll_again:
                break


def _settings(
    topics: str | Sequence[str],
    start: Time,
    limit: int | None,
    session: Duration,
    instance: str | None,
    decode: bool,
) -> dict[str, Any]:
    return {
        "topics": names(topics),
        "from": time_text("start", start),
        "limit": limit,
        "session_ms": round(seconds("session", session, positive=True) * 1000),
        "instance": instance,
        "value": value_form(decode),
    }
