"""What a client shares with the clients that with_options returns."""

from __future__ import annotations

import os
import socket
import weakref
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import httpx

from .._routes import Routes
from . import runtime

if TYPE_CHECKING:
    from .._config import Connection

_LIMITS = httpx.Limits(max_connections=1000, max_keepalive_connections=100)
MAX_SHORT_REQUESTS = 64


class AsyncConnections:
    """The connections to the nodes, and what must end before they do.

    A pool of httpx scans all its connections for each request, and concurrent requests compete for the same idle one. So a
    short request passes the gate and takes a lane, which is a pool of its own. The other requests share the lane None.
    """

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

    def _open(self) -> None:
        self._http: dict[tuple[str, int | None], httpx.AsyncClient] = {}
        self.gate = runtime.Gate(MAX_SHORT_REQUESTS)
        self.free_lanes = list(range(MAX_SHORT_REQUESTS))  # a stack, so that few connections are in use
        self._sockets: weakref.WeakSet[Any] = weakref.WeakSet()
        self._pid = os.getpid()
        for server in self.settings.servers:  # an unusable proxy is reported at once
            self.http(server, None)

    def http(self, server: str, lane: int | None) -> httpx.AsyncClient:
        key = server, None if self._custom else lane
        if key not in self._http:
            self._http[key] = httpx.AsyncClient(transport=self._pool(server), trust_env=False)
        return self._http[key]

    def _pool(self, server: str) -> httpx.AsyncBaseTransport:
        try:
            return self._custom or httpx.AsyncHTTPTransport(
                verify=self.settings.verify, limits=_LIMITS, proxy=self.settings.proxies[server]
            )
        except ImportError:
            raise ValueError(f"the proxy for {server} uses SOCKS: install httpx[socks], or add the server to no_proxy") from None

    def check_process(self) -> None:
        """Start anew after a fork. Sharing connections with the parent process would mix up the responses."""
        if self._pid != os.getpid():
            self._open()

    async def trace(self, event: str, info: dict[str, Any]) -> None:
        """Learn of new sockets from httpx."""
        if event.endswith((".connect_tcp.complete", ".start_tls.complete")):
            self._sockets.add(info["return_value"])
            if self.closed:
                shut_down(info["return_value"])

    async def close(self) -> None:
        """End all requests in flight."""
        self.closed = True
        if self._pid != os.getpid():  # the connections belong to the parent process
            return
        for stream in list(self._sockets):
            shut_down(stream)
        self.reaper.close()
        for http in list(self._http.values()):
            await http.aclose()


def shut_down(stream: Any) -> None:
    """Wake whoever is reading from a connection. Closing its socket would leave another thread blocked."""
    with suppress(OSError, LookupError):
        raw = stream.get_extra_info("socket")
        if isinstance(raw, socket.socket):
            socket.socket.shutdown(raw, socket.SHUT_RDWR)  # the override of a TLS socket discards state that the reader uses
        elif raw is not None:
            raw.shutdown(socket.SHUT_RDWR)
