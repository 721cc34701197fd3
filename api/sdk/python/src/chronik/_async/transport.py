"""Sends requests to the nodes, with credentials, failover and retries."""

from __future__ import annotations

import copy
import math
import sys
import time
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, TypeAlias

import httpx

from .._config import bearer, header_value
from .._requests import Request, fields
from .._responses import parse, transport_error, unavailable_result
from .._retry import Interrupted, Retry, Stopped, logger
from .._times import Duration, seconds
from ..errors import ChronikError, ClosedError, NetworkError, NotFoundError, RequestTimeoutError
from . import runtime
from .watch import CHECK_TIME

if TYPE_CHECKING:
    from .._encoding import TextEncoder
    from .._tracing import Tracing
    from .connections import AsyncConnections, AsyncLanes, AsyncPool

OnError: TypeAlias = Callable[[Exception], object]
Token: TypeAlias = str | Callable[[], runtime.Returns[str]]
Traceparent: TypeAlias = str | Callable[[], str | None]

POLL_WAIT = 1.0
"""The seconds of a worker's or consumer's long poll. A stop waits for it, because a canceled poll can lose its records' locks."""
TICK = 0.05
"""How often a wait checks whether it should stop."""
_CONNECT_TIMEOUT = 5.0
_CONNECT_STEPS = (3.0, 1.0)
"""A thread cannot be woken while it connects. So shorter attempts come first, after which the node may have been left."""
_STOP_GRACE = 0.5
_FIND_TIME = 10.0
"""The limit of the search for a node that responds. It leaves time for the cluster to report a node as down."""


class AsyncTransport:
    """The options of one client, and its connections."""

    def __init__(
        self,
        connections: AsyncConnections,
        *,
        token: Token | None,
        timeout: float,
        retry_for: float,
        traceparent: Traceparent | None,
        headers: Mapping[str, str],
        on_error: OnError | None,
        encode: TextEncoder,
        tracing: Tracing,
    ) -> None:
        self.connections = connections
        self.timeout = timeout
        self.retry_for = retry_for
        self.traceparent = traceparent
        self.encode = encode
        self.tracing = tracing
        self.abandoned = False
        """Ends the retries of this copy only."""
        self._token = token
        self._headers = {"user-agent": "chronik-python", **{name.lower(): header_value(name, value) for name, value in headers.items()}}
        self.on_error = on_error
        self._warned: set[str] = set()

    def copy(self) -> AsyncTransport:
        """Return a transport with options of its own and the same connections."""
        return copy.copy(self)

    def as_of_now(self) -> AsyncTransport:
        """Return a copy whose conditions fail if their record is lost in a rewind that no response has shown yet."""
        pinned = self.copy()
        pinned._headers = {**dict(self._as_of_header()), **self._headers}
        return pinned

    def _as_of_header(self) -> list[tuple[str, str]]:
        return [("log-as-of", str(self.connections.as_of))] if self.connections.as_of and "log-as-of" not in self._headers else []

    def listener(self, on_error: OnError | None) -> OnError | None:
        """Return a call's on_error, or else the client's."""
        if on_error is None:
            return self.on_error
        runtime.check_callback("on_error", on_error)
        return on_error

    @property
    def closed(self) -> bool:
        return self.connections.closed or self.abandoned

    def check_open(self) -> None:
        if self.closed:
            raise ClosedError("the producer was interrupted" if self.abandoned else "the client is closed: create a new one")

    def fixed_traceparent(self) -> str | None:
        """Return the trace context that the application has set for all requests."""
        return (None if callable(self.traceparent) else self.traceparent) or self._headers.get("traceparent")

    def sending(self, request: Request, topic: str | None, count: int | None = None) -> AbstractContextManager[None]:
        """Give a write its span, unless the application has chosen its trace context. `count` is the size of a batch."""
        spans = self.tracing.spans()
        if spans is None:
            return nullcontext()
        chosen = request.traceparent or (self.traceparent() if callable(self.traceparent) else None) or self.fixed_traceparent()
        if chosen:
            request.trace = {"traceparent": chosen}
            return nullcontext()
        operation = spans.send(topic, count)
        request.trace = operation.headers()
        return operation

    async def call(self, request: Request, retry: Retry | None = None) -> Any:
        """Return the response's document, after as many attempts as are safe and fit into retry_for."""
        retry = retry or Retry(self.retry_for)
        if request.expects_offset and "log-as-of" not in dict(request.headers):  # all attempts have the same value
            request.headers = [*request.headers, *self._as_of_header()]
        routes, probed = self.connections.routes, set[str]()
        while not request.repeatable and routes.current in routes.untried - probed:
            # A harmless request moves from a silent node. Otherwise a program that makes one change would fail in every run.
            probed.add(routes.current)
            with suppress(ChronikError):
                await self.attempt(Request("GET", "/readyz", timeout=_FIND_TIME, raw=True, trace={}))
        while True:
            try:
                return await self.attempt(request)
            except ChronikError as error:
                pause = retry.pause_after(error, repeatable=request.repeatable)
            except Exception as cause:  # from the application's token or traceparent function
                if not retry.unknown:
                    raise
                detail = f"a retry could not be sent, and an earlier attempt may have been applied: {cause!r}"
                raise ChronikError(detail, code="callback_failed", outcome="unknown") from cause
            await self.pause(pause)

    async def call_until(self, request: Request, stopped: Stopped, on_error: OnError | None, held: Stopped | None = None) -> Any:
        """Retry without a time limit, but not while `held`. Raise Interrupted after a stop, also if the node hangs."""
        retry = Retry()
        while not stopped():
            if held and held() and not self.closed:
                await self.pause(TICK)
                continue
            try:
                return await self._attempt_until(request, stopped)
            except ChronikError as error:
                pause = retry.pause_after(error)
                await report(on_error, error)
            await self.pause(pause, stopped)
        raise Interrupted

    async def poll(self, request: Request, stopped: Stopped, on_error: OnError | None, held: Stopped | None = None) -> Any:
        """Like call_until, for a long poll. A node that responds at once without records does not cause a busy loop."""
        started = time.monotonic()
        page = await self.call_until(request, stopped, on_error, held)
        if not page["records"]:
            await self.pause(started + TICK - time.monotonic(), stopped)
        return page

    async def _attempt_until(self, request: Request, stopped: Stopped) -> Any:
        task = runtime.Task("chronik-poll", lambda: self.attempt(request))
        give_up = time.monotonic() + request.wait + _STOP_GRACE
        try:
            while not await task.join(TICK):
                if stopped() and time.monotonic() > give_up:
                    raise Interrupted
        except BaseException:
            await task.abandon()
            await task.join(max(give_up - time.monotonic(), 0))  # a poll that outlives its member would join the group again
            raise
        return task.result()

    async def delete(self, request: Request) -> Any:
        """Like call. If the resource is missing after an attempt with an unknown outcome, the deletion has succeeded."""
        try:
            return await self.call(request)
        except NotFoundError as error:
            if error.outcome != "unknown":
                raise
            return None

    async def sign(self, expires_in: Duration | None, **scope: object) -> Any:
        """Return a signed URL that begins with this client's address."""
        body = fields(**scope, expires_in_seconds=None if expires_in is None else math.ceil(seconds("expires_in", expires_in)))
        signed = await self.call(Request("POST", "/v1/signed-urls", body=body, harmless=True))
        signed["url"] = self.connections.routes.current + signed["path"]
        return signed

    async def items(self, path: str, field: str, query: Mapping[str, object]) -> AsyncIterator[Any]:
        """Yield the items of all pages of a list."""
        async for page in self.pages(Request("GET", path, query)):
            for item in page[field]:
                yield item

    async def pages(self, request: Request) -> AsyncIterator[Any]:
        """Yield the pages of a list. One that is empty need not be the last."""
        while True:
            page = await self.call(request)
            yield page
            if not page.get("next_page_token"):
                return
            request = replace(request, query={**request.query, "page_token": page["next_page_token"]})

    async def pause(self, seconds: float, stopped: Stopped | None = None) -> None:
        """Sleep, but no longer than until a stop or until the client is closed."""
        deadline = time.monotonic() + seconds
        while not self.closed and not (stopped and stopped()) and (left := deadline - time.monotonic()) > 0:
            await runtime.sleep(min(left, TICK))

    async def attempt(self, request: Request) -> Any:
        """Send a request once."""
        if request.wait or request.timeout or request.patience:  # long polls, renewals and heartbeats never queue
            return await self._exchange(request, None)
        lanes = (await self.connections.pool()).short_lanes
        if not await lanes.gate.enter(self.timeout):
            detail = "the request was not sent, because earlier ones did not finish in time: send fewer at once, or use a producer"
            raise RequestTimeoutError(detail, code="timeout", retryable=True)
        return await self.attempt_in(lanes, request)

    async def attempt_in(self, lanes: AsyncLanes, request: Request) -> Any:
        """Send a request once, and then leave the gate that the caller has entered."""
        lane = lanes.free.pop()
        try:
            return await self._exchange(request, lane)
        finally:
            lanes.free.append(lane)
            lanes.gate.leave()

    def warn_once(self, subject: str, text: str) -> None:
        """Log the first warning about a topic, which each of its keys would repeat."""
        if subject not in self._warned:
            self._warned.add(subject)
            logger.warning("%s", text)

    async def _exchange(self, request: Request, lane: object) -> Any:
        deadline = time.monotonic() + self._timeout_of(request)
        exchange = AsyncExchange(self, request, lane)
        async with exchange as response:
            if "/keys/" in request.path and "log-missed" in response.headers:
                topic, ranges = request.path.partition("/keys/")[0], response.headers["log-missed"]
                self.warn_once(topic, f"keys of {topic} may have outdated values, because newer records were lost to damage: {ranges}")
            document = parse(request, response, await read_body(response, deadline))
        if error := unavailable_result(request, response, document):
            self.failed(exchange, request, error)
        warnings = document.get("warnings") if request.method != "GET" and isinstance(document, dict) else None
        if warnings and "expect_key_offset" in request.query:
            self.warn_once(request.path, "; ".join(warnings))
        else:
            for warning in warnings or ():
                logger.warning("%s", warning)
        return document

    async def send(self, pool: AsyncPool, exchange: AsyncExchange, request: Request, lane: object) -> httpx.Response:
        """Return a response whose body is not read yet. Use it through Exchange."""
        self.check_open()
        server = exchange.server
        http = pool.http(server, lane)
        outgoing = await self._build(http, server, request)
        if request.trace == {}:  # so that the node does not trace the polling either
            outgoing.headers.setdefault("x-requested-with", "chronik-client")
        outgoing.extensions["trace"] = partial(pool.trace, server, exchange)
        # httpx looks up the read timeout once for the headers, and again for the body.
        timeouts = outgoing.extensions["timeout"]
        for_body = timeouts["read"]
        if request.patience and len(self.connections.routes.servers) > 1:
            timeouts.update({phase: min(request.patience, timeouts[phase] or math.inf) for phase in ("connect", "read")})
        try:
            with nullcontext() if request.trace is None else self.tracing.uninstrumented():
                response = await self._connect_and_send(http, outgoing, exchange, request)
        except Exception as cause:
            if request.patience and isinstance(cause, httpx.TimeoutException):  # all nodes may be slow
                request.patience = min(2 * request.patience, self.timeout)
            self.failed(exchange, request, cause)
            raise
        timeouts["read"] = for_body
        as_of = response.headers.get("log-as-of", "1" if response.is_success and request.path.startswith("/v1/") else "")
        if as_of.isdecimal():
            self.connections.as_of = max(self.connections.as_of, int(as_of))
        if not response.is_server_error:
            self.connections.routes.responded(server, request.path)
        return response

    async def _connect_and_send(
        self, http: httpx.AsyncClient, outgoing: httpx.Request, exchange: AsyncExchange, request: Request
    ) -> httpx.Response:
        timeouts, left = outgoing.extensions["timeout"], self._timeout_of(request)
        if len(self.connections.routes.servers) > 1 and timeouts["connect"] == _CONNECT_TIMEOUT and left > _CONNECT_TIMEOUT:
            for step in _CONNECT_STEPS:
                timeouts["connect"] = step
                try:
                    return await http.send(outgoing, stream=True)
                except httpx.ConnectTimeout:
                    if exchange.left or self.closed:
                        raise
            timeouts["connect"] = min(_CONNECT_TIMEOUT, left - sum(_CONNECT_STEPS))
        return await http.send(outgoing, stream=True)

    async def probe(self, pool: AsyncPool, server: str, path: str) -> httpx.Response | None:
        """Send a request of a watch, which moves no other request. Return None if there is no response in time."""
        if self.connections.closed:
            raise Interrupted
        http = pool.http(server, None)
        outgoing = await self._build(http, server, Request("GET", path, trace={}))
        outgoing.extensions.update(trace=partial(pool.trace, server, None), timeout=httpx.Timeout(CHECK_TIME).as_dict())
        try:
            with self.tracing.uninstrumented():
                return await http.send(outgoing)
        except httpx.RequestError, OSError:
            return None

    def failed(self, exchange: AsyncExchange, request: Request, cause: BaseException) -> None:
        """Move to the next node if this one is at fault, and raise a failure of the connection as a ChronikError."""
        server = exchange.server
        if isinstance(cause, ChronikError):
            if cause.status in (502, 503, 504):
                self.connections.routes.failed(server, request.path, cause)
                cause._moved = self.connections.routes.server_for(request.path) != server
        elif self.connections.closed and isinstance(cause, Exception):
            outcome = transport_error(request, server, cause).outcome
            raise ClosedError("the client was closed during the request", outcome=outcome) from None
        elif isinstance(cause, (httpx.RequestError, OSError)):
            proxy = self.connections.settings.proxies[server]
            error = transport_error(request, f"{server} (through the proxy {proxy.url})" if proxy else server, cause)
            if exchange.left:
                detail = f"{server} failed its readiness checks while a node is down"
                error = NetworkError(detail, code="network_error", retryable=True, outcome=error.outcome)
            self.connections.routes.failed(server, request.path, error)
            raise error from (None if isinstance(cause, httpx.LocalProtocolError) else cause)

    def _timeout_of(self, request: Request) -> float:
        return min(self.timeout, request.timeout or math.inf) + request.wait

    async def _build(self, http: httpx.AsyncClient, server: str, request: Request) -> httpx.Request:
        headers = dict(self._headers)
        if callable(self._token):
            headers["authorization"] = bearer(await runtime.resolve(self._token()))
        elif self.connections.settings.authorization:
            headers["authorization"] = self.connections.settings.authorization
        if request.trace is None and callable(self.traceparent):
            traceparent = request.traceparent or self.traceparent()
        else:
            traceparent = request.traceparent or self.fixed_traceparent()
        for name, value in (request.trace or {"traceparent": traceparent or ""}).items():
            if value and (name != "baggage" or name not in headers):
                headers[name] = header_value(name, value)
        if request.body is not None and request.content_type:
            headers["content-type"] = header_value("content_type", request.content_type)
        for name, _ in request.headers:
            headers.pop(name.lower(), None)
        lines = [(name.encode(), value.encode()) for name, value in (*headers.items(), *request.headers)]
        limit = self._timeout_of(request)
        timeout = httpx.Timeout(None if math.isinf(limit) else limit, connect=min(limit, _CONNECT_TIMEOUT))
        try:
            return http.build_request(request.method, server + request.target(), content=request.body, headers=lines, timeout=timeout)
        except httpx.InvalidURL as error:
            raise ValueError(f"the request's path or query is not valid: {error}") from None


class AsyncExchange:
    """One attempt, as a context manager for its response.

    This is not a generator, because an event loop that ends closes all generators at once, in no particular order.
    """

    def __init__(self, transport: AsyncTransport, request: Request, lane: object = None) -> None:
        self._lane = lane
        self._transport = transport
        self._request = request
        self.server = transport.connections.routes.server_for(request.path)
        self.left = False
        """Whether the node was found to be down during this attempt."""

    async def probe(self, server: str, path: str) -> httpx.Response | None:
        """Send a request of a watch, with the credentials and connections of this attempt."""
        return await self._transport.probe(self._pool, server, path)

    async def __aenter__(self) -> httpx.Response:
        self._pool = await self._transport.connections.pool()
        self._pool.add(self)
        try:
            self._response = await self._transport.send(self._pool, self, self._request, self._lane)
        except BaseException:
            await self._pool.release(self)
            raise
        return self._response

    async def __aexit__(self, _: object, error: BaseException | None, __: object) -> None:
        if sys.is_finalizing():  # an iterator was still open at exit, and closing its response can crash Python 3.13.0
            return
        try:
            with suppress(httpx.RequestError, OSError):
                await self._response.aclose()
        finally:
            await self._pool.release(self)
        if error is not None:
            self._transport.failed(self, self._request, error)


async def read_body(response: httpx.Response, deadline: float) -> bytes:
    """Read a whole body. The timeouts of httpx apply to each read, so a body that trickles in would never exceed them."""
    chunks = []
    async for chunk in response.aiter_bytes():
        chunks.append(chunk)
        if time.monotonic() > deadline:
            raise httpx.ReadTimeout("the response was too slow")
    return b"".join(chunks)


async def report(on_error: OnError | None, error: Exception) -> None:
    """Pass on an error that does not stop the caller."""
    if on_error is not None:
        await runtime.resolve(on_error(error))
    elif isinstance(error, ChronikError):
        logger.warning("continuing after %s", error)
    else:
        logger.error("continuing after %r", error, exc_info=error)
