"""What a client shares with the clients that with_options returns."""

from __future__ import annotations

import os
import socket
import threading
import weakref
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

import httpx

from .._routes import Routes
from . import runtime
from .watch import AsyncWatch, AsyncWatched

if TYPE_CHECKING:
    from .._config import Connection

_LIMITS = httpx.Limits(max_connections=1000, max_keepalive_connections=100)
MAX_SHORT_REQUESTS = 64
_RESULT_LANES = (256, 64, 8)
"""How many waits for results can have a long poll, a short turn and a last check at the same time."""


class AsyncLanes:
    """Connections that each have one request at a time. Whoever has passed the gate takes a free lane."""

    def __init__(self, count: int) -> None:
        self.gate = runtime.Gate(count)
        self.free = [object() for _ in range(count)]  # a stack, so that few connections are in use


class AsyncPool:
    """The connections of one event loop, or of all threads.

    A pool of httpx scans all its connections for each request, and concurrent requests compete for the same idle one. So a
    short request or a wait for a result takes a lane, which is an httpx pool of its own. The other requests share the lane None.
    """

    def __init__(self, settings: Connection, custom: httpx.AsyncBaseTransport | None, routes: Routes) -> None:
        self.short_lanes = AsyncLanes(MAX_SHORT_REQUESTS)
        self.result_lanes = [AsyncLanes(count) for count in _RESULT_LANES]
        self.exchanges: set[AsyncWatched] = set()
        self._settings = settings
        self._custom = custom
        self._http: dict[tuple[str, object], httpx.AsyncClient] = {}
        self._sockets: dict[str, weakref.WeakSet[Any]] = {server: weakref.WeakSet() for server in routes.servers}
        self._sockets_lock = threading.RLock()  # a signal handler may close the client
        watched = routes.servers if len(routes.servers) > 1 else ()
        self._watches = {server: AsyncWatch(server, routes, partial(self._disconnect, server)) for server in watched}
        self._retired = False
        self._interrupted = False

    def http(self, server: str, lane: object) -> httpx.AsyncClient:
        key = server, None if self._custom else lane
        return self._http.get(key) or self._http.setdefault(
            key, httpx.AsyncClient(transport=self._custom or _transport(self._settings, server), trust_env=False)
        )

    async def trace(self, server: str, exchange: AsyncWatched | None, event: str, info: dict[str, Any]) -> None:
        """Learn of new sockets from httpx."""
        if event.endswith((".connect_tcp.complete", ".start_tls.complete")):
            with self._sockets_lock:
                self._sockets[server].add(info["return_value"])
            if self._interrupted or (exchange is not None and exchange.left):
                shut_down(info["return_value"])

    def interrupt(self) -> None:
        """End all requests in flight. Any thread may call this."""
        self._interrupted = True
        for server in self._sockets:
            self._disconnect(server)

    def _disconnect(self, server: str) -> None:
        with self._sockets_lock:
            streams = list(self._sockets[server])
        for stream in streams:
            shut_down(stream)

    async def retire(self) -> None:
        """Keep no idle connections from now on. While an event loop ends, a consumer may still be leaving its group."""
        self._retired = True
        if not self.exchanges:
            await self.close()

    def add(self, exchange: AsyncWatched) -> None:
        self.exchanges.add(exchange)
        if self._watches:
            self._watches[exchange.server].add(exchange)

    async def release(self, exchange: AsyncWatched) -> None:
        self.exchanges.discard(exchange)
        if self._watches:
            self._watches[exchange.server].discard(exchange)
        if self._retired and not self.exchanges:
            await self.close()

    async def close(self) -> None:
        for watch in self._watches.values():
            await watch.stop()
        clients, self._http = list(self._http.values()), {}
        if self._custom is None:  # other event loops share a custom transport
            for http in clients:
                await http.aclose()


class AsyncConnections:
    """The connections to the nodes, and what must end before they do."""

    def __init__(self, settings: Connection, custom: httpx.AsyncBaseTransport | None) -> None:
        self.as_of = 0
        """The latest rewind that a response has shown. It is 0 before the first response, and 1 before the first rewind."""
        self.settings = settings
        self.routes = Routes(settings.servers)
        self.reaper = runtime.Reaper()
        self.closing = False
        self.closed = False
        self.unfinished: dict[runtime.Closable, None] = {}
        """The producers and group members that have something to send before the client closes."""
        self._custom = custom
        self._open()
        if custom is None:
            for server in settings.servers:  # an unusable proxy is reported at once
                _transport(settings, server)

    def _open(self) -> None:
        create = partial(AsyncPool, self.settings, self._custom, self.routes)
        self._pools = runtime.PerLoop(create, AsyncPool.retire, lambda pool: not pool.exchanges)
        self._pid = os.getpid()

    async def pool(self) -> AsyncPool:
        """Return the connections that the caller can use."""
        if self._pid != os.getpid():  # sharing connections with the parent process would mix up the responses
            self._open()
        return await self._pools.get()

    async def close(self) -> None:
        """End all requests in flight."""
        was_closed, self.closed = self.closed, True
        if self._pid != os.getpid():  # the connections belong to the parent process
            return
        for pool in self._pools.all():
            pool.interrupt()
        self.reaper.close()
        await (await self._pools.get()).close()
        if self._custom is not None and not was_closed:
            await self._custom.aclose()


def _transport(settings: Connection, server: str) -> httpx.AsyncBaseTransport:
    try:
        return httpx.AsyncHTTPTransport(verify=settings.verify, limits=_LIMITS, proxy=settings.proxies[server])
    except ImportError:
        raise ValueError(f"the proxy for {server} uses SOCKS: install httpx[socks], or add the server to no_proxy") from None


def shut_down(stream: Any) -> None:
    """Wake whoever is reading from a connection. Closing its socket would leave another thread blocked."""
    with suppress(OSError, LookupError):
        raw = stream.get_extra_info("socket")
        if isinstance(raw, socket.socket):
            socket.socket.shutdown(raw, socket.SHUT_RDWR)  # the override of a TLS socket discards state that the reader uses
        elif raw is not None:
            raw.shutdown(socket.SHUT_RDWR)
