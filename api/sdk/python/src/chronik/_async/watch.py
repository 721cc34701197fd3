"""Leaves a node that has failed two readiness checks in a row, once another node confirms that it is down.

The TypeScript and Go clients have the same rule and the same times.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol

from .._retry import logger
from . import runtime

if TYPE_CHECKING:
    import httpx

    from .._routes import Routes

SLOW_AFTER = 0.5
"""The seconds for which a request waits before its node is checked."""
CHECK_TIME = 1.0
"""The interval of the checks, and the timeout of each of their requests."""
_MISSES_TO_LEAVE = 2


class AsyncWatched(Protocol):
    """What a watch needs from a request in flight."""

    server: str
    left: bool

    async def probe(self, server: str, path: str) -> httpx.Response | None: ...


class AsyncWatch:
    """The requests in flight at one address. Begun checks outlast them, so that calls with short deadlines also leave the node."""

    def __init__(self, server: str, routes: Routes, disconnect: Callable[[], None]) -> None:
        self._server = server
        self._routes = routes
        self._disconnect = disconnect
        self._lock = threading.RLock()  # to add to _waiting, and for _timer; a signal handler may close the client
        self._waiting: dict[AsyncWatched, float] = {}  # when each began, from the oldest
        self._timer: runtime.Repeater | None = None
        self._misses = 0
        self._missed: AsyncWatched | None = None  # the request whose first failed check needs a second

    def add(self, exchange: AsyncWatched) -> None:
        with self._lock:
            self._waiting[exchange] = time.monotonic()
            if self._timer is None or self._timer.done():
                self._timer = runtime.Repeater("chronik-watch", SLOW_AFTER, self._step)

    def discard(self, exchange: AsyncWatched) -> None:
        self._waiting.pop(exchange, None)

    async def stop(self) -> None:
        with self._lock:
            timer, self._timer, self._missed, self._misses = self._timer, None, None, 0
        if timer is not None:
            await timer.stop()

    async def _step(self) -> float | None:
        """Check the node if that is due. Return the seconds until the next step, or None if no request waits."""
        with self._lock:
            exchange, began = next(iter(self._waiting.copy().items()), (self._missed, 0.0))
            if exchange is None:
                self._timer, self._misses = None, 0
                return None
        now = time.monotonic()
        if not self._misses and now < began + SLOW_AFTER:
            return began + SLOW_AFTER - now
        try:
            await self._check(exchange)
        except Exception as error:  # The requests report their own errors, such as those of a token function.
            logger.debug("checking %s failed: %r", self._server, error)
            self._misses = 0
        self._missed = exchange if self._misses == 1 else None
        return max(now + CHECK_TIME - time.monotonic(), 0)

    async def _check(self, exchange: AsyncWatched) -> None:
        readiness = await exchange.probe(self._server, "/readyz")
        self._misses = self._misses + 1 if readiness is None or readiness.is_server_error else 0
        if self._misses < _MISSES_TO_LEAVE:
            return
        for witness in self._routes.others(self._server):
            view = await self._view(exchange, witness)
            if not view.get("controller"):
                continue
            if readiness is not None and not all(node["alive"] for node in view["nodes"]):
                await self._view(exchange, self._server)  # An address that responds can tell its node's id.
            if not all(node["alive"] for node in self._candidates(view["nodes"])):
                self._leave(witness)
            return

    def _candidates(self, nodes: list[Any]) -> list[Any]:
        """Return the nodes that may be at the address: the node whose id it has told, or else the nodes that advertise it, or else all.

        A wrong guess is not repeated at the witness, because the witness has told its id.
        """
        told = self._routes.node_ids.get(self._server)
        return [node for node in nodes if (node["id"] == told if told else self._server.endswith(f"//{node.get('http')}"))] or nodes

    async def _view(self, exchange: AsyncWatched, server: str) -> Any:
        """Return the cluster as an address describes it, or an empty document if it does not do so in time."""
        response = await exchange.probe(server, "/v1/cluster")
        try:
            view = response.json() if response is not None and response.is_success else {}
        except ValueError:
            return {}
        if "node_id" in view:
            self._routes.node_ids[server] = view["node_id"]
        return view

    def _leave(self, witness: str) -> None:
        self._routes.leave(self._server, witness)
        for exchange in self._waiting.copy():
            exchange.left = True
        self._disconnect()
