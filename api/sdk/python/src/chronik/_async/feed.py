"""Iterators over pages and records."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

import httpx

from .._responses import parse, unexpected
from .._retry import Interrupted, Retry
from .._sse import EventParser
from ..errors import ChronikError
from . import runtime
from .connections import shut_down
from .transport import AsyncExchange, AsyncTransport, OnError, read_body, report

if TYPE_CHECKING:
    from typing import Self

    from .. import types
    from .._reads import Read
    from .._records import Page, Record
    from .._requests import Request


_ERROR_BODY_TIMEOUT = 10.0


class Control:
    """Lets close() end a generator that another thread or task is running."""

    def __init__(self) -> None:
        self.closed = False
        self.stream: Any = None

    def is_closed(self) -> bool:
        return self.closed

    @contextmanager
    def watching(self, response: httpx.Response) -> Iterator[None]:
        """Have close() break the connection while the block reads from it."""
        self.stream = response.extensions.get("network_stream")
        try:
            if self.closed:
                raise Interrupted
            yield
        finally:
            self.stream = None


class AsyncFeed[T](runtime.Closable):
    """An iterator that holds resources until it is closed, or until shortly after it is dropped.

    After an error or a cancellation, it can be continued.
    """

    def __init__(self, transport: AsyncTransport, start: Callable[[Control], AsyncGenerator[T]], *, holds: bool = True) -> None:
        self._transport = transport
        self._holds = holds
        self._unwatch: Callable[[], object] = lambda: None
        self._start = start
        self._control = Control()
        self._source: AsyncGenerator[T] | None = None
        self._running = False

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        if self._control.closed:
            raise StopAsyncIteration
        if self._running:
            raise RuntimeError("the iterator is already waiting: use it from one thread or task at a time")
        self._transport.check_open()
        if self._source is None:
            self._source = self._start(self._control)
            if self._holds:
                self._unwatch = self._transport.connections.reaper.watch(self, self._source)
        source = self._source
        self._running = True
        try:
            item = await anext(source)
        except StopAsyncIteration, Interrupted:
            self._control.closed = True
            self._unwatch()
            raise StopAsyncIteration from None
        except BaseException:
            self._source = None
            self._unwatch()
            raise
        finally:
            self._running = False
        if self._control.closed:
            await source.aclose()
            self._unwatch()
            raise StopAsyncIteration
        return item

    async def close(self) -> None:
        """End the iteration. This may be called while another thread or task waits for the next item."""
        self._control.closed = True
        if self._running:
            if (stream := self._control.stream) is not None:
                shut_down(stream)
        elif self._source is not None:
            with suppress(ValueError):  # another thread has just resumed it, and closes it when it returns
                await self._source.aclose()
                self._unwatch()


class AsyncRecords(runtime.Closable):
    """An iterator of records. The first request is sent by the first iteration, or on entering a `with` block."""

    def __init__(self, read: Read, pages: AsyncFeed[Page]) -> None:
        self._read = read
        self._pages = pages
        self._records: deque[Record] = deque()
        self._cursor = self._next_cursor = read.cursor
        self._closed = False

    @property
    def cursor(self) -> str | None:
        """Where to resume, or None for the start. A read from here skips nothing, but may repeat records of the current page."""
        return self._cursor if self._records else self._next_cursor

    @property
    def stats(self) -> types.Search | None:
        """What a search has scanned so far, and on how many records its expression failed."""
        return self._read.stats

    @property
    def stream_closed(self) -> bool:
        """Whether the read of a key has reached the end of a closed stream."""
        return self._read.stream_closed

    @property
    def may_be_truncated(self) -> bool:
        """Whether the read of a key has found that retention, a trim or compaction may have removed its first records."""
        return self._read.may_be_truncated

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Record:
        while not self._closed:
            if self._records:
                return self._records.popleft()
            await self._fetch()
        raise StopAsyncIteration

    async def __aenter__(self) -> Self:
        if self._next_cursor is None and not self._records:
            with suppress(StopAsyncIteration):
                await self._fetch()
        return self

    async def _fetch(self) -> None:
        page = await anext(self._pages)
        self._cursor = self._next_cursor
        self._records.extend(page.records)
        self._next_cursor = page.cursor

    async def close(self) -> None:
        """End the iteration. This may be called while another thread or task waits for the next record."""
        self._closed = True
        await self._pages.close()


def paged(transport: AsyncTransport, read: Read) -> AsyncFeed[Page]:
    """Read JSON pages until the end."""
    read.warn_once = transport.warn_once

    async def pages(_: Control) -> AsyncGenerator[Page]:
        while not read.done:
            yield read.take_page(await transport.call(read.page_request()))

    return AsyncFeed(transport, pages, holds=False)


def followed(transport: AsyncTransport, read: Read, on_error: OnError | None) -> AsyncFeed[Page]:
    """Read event streams, each from where the previous one broke."""
    read.warn_once = transport.warn_once

    async def pages(control: Control) -> AsyncGenerator[Page]:
        # With a position from the start, no break can move "latest" past a record.
        if request := read.end_request():
            read.cursor = (await transport.call_until(request, control.is_closed, on_error))["cursor"] or None
            yield read.empty_page()
        retry, patience = Retry(), None
        while not read.done and not control.closed:
            request = read.stream_request(patience)
            try:
                async with AsyncExchange(transport, request) as response:
                    if response.status_code == 204:
                        return
                    await _check_stream(request, response)
                    parser = EventParser()
                    with control.watching(response):
                        async for chunk in response.aiter_bytes():
                            for page in filter(None, map(read.take_event, parser.feed(chunk))):
                                retry.reset()
                                request.patience = None
                                yield page
                                if read.done:
                                    return
                                transport.check_open()
                    raise httpx.ReadError("the stream ended")
            except ChronikError as error:
                if control.closed:
                    return
                pause, patience = retry.pause_after(error), request.patience
                await report(on_error, error)
                await transport.pause(pause, control.is_closed)

    return AsyncFeed(transport, pages)


async def _check_stream(request: Request, response: httpx.Response) -> None:
    if not response.is_success:
        parse(request, response, await read_body(response, time.monotonic() + _ERROR_BODY_TIMEOUT))
    if not response.headers.get("Content-Type", "").startswith("text/event-stream"):
        raise unexpected(request, "is not an event stream")
