"""What a client shares with the clients that with_options returns."""

from __future__ import annotations

import os
import socket
import weakref
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

import httpx

from .._routes import Routes
from . import runtime

if TYPE_CHECKING:
    from .._config import Connection

_LIMITS = httpx.Limits(max_connections=1000, max_keepalive_connections=100)
MAX_SHORT_REQUESTS = 64


class AsyncPool:
    """The connections of one event loop, or of all threads.

    A pool of httpx scans all its connections for each request, and concurrent requests compete for the same idle one. So a
    short request passes the gate and takes a lane, which is an httpx pool of its own. The other requests share the lane None.
    """

    def __init__(self, settings: Connection, custom: httpx.AsyncBaseTransport | None) -> None:
        self.gate = runtime.Gate(MAX_SHORT_REQUESTS)
        self.free_lanes = list(range(MAX_SHORT_REQUESTS))  # a stack, so that few connections are in use
        self.exchanges: set[object] = set()
        self._settings = settings
        self._custom = custom
        self._http: dict[tuple[str, int | None], httpx.AsyncClient] = {}
        self._sockets: weakref.WeakSet[Any] = weakref.WeakSet()
        self._retired = False
        self._interrupted = False

    def http(self, server: str, lane: int | None) -> httpx.AsyncClient:
        key = server, None if self._custom else lane
        return self._http.get(key) or self._http.setdefault(
            key, httpx.AsyncClient(transport=self._custom or _transport(self._settings, server), trust_env=False)
        )

    async def trace(self, event: str, info: dict[str, Any]) -> None:
        """Learn of new sockets from httpx."""
        if event.endswith((".connect_tcp.complete", ".start_tls.complete")):
            self._sockets.add(info["return_value"])
            if self._interrupted:
                shut_down(info["return_value"])

    def interrupt(self) -> None:
        """End all requests in flight. Any thread may call this."""
        self._interrupted = True
        for stream in list(self._sockets):
            shut_down(stream)

    async def retire(self) -> None:
        """Keep no idle connections from now on. While an event loop ends, a consumer may still be leaving its group."""
        self._retired = True
        if not self.exchanges:
            await self.close()

    async def release(self, exchange: object) -> None:
        self.exchanges.discard(exchange)
        if self._retired and not self.exchanges:
            await self.close()

    async def close(self) -> None:
        clients, self._http = list(self._http.values()), {}
        if self._custom is None:  # other event loops share a custom transport
            for http in clients:
                await http.aclose()


class AsyncConnections:
    """The connections to the nodes, and what must end before they do."""

    def __init__(self, settings: Connection, custom: httpx.AsyncBaseTransport | None) -> None:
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
        self._pools = runtime.PerLoop(partial(AsyncPool, self.settings, self._custom), AsyncPool.retire, lambda pool: not pool.exchanges)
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
