"""Chooses the node for each attempt."""

from __future__ import annotations

import time

from .errors import ChronikError, RequestTimeoutError

_MAX_DETOURS = 1000
_HUNG_TIME = 30.0
_NODE_FAULTS = ("shutting_down", "not_ready", "http_502", "http_503", "http_504")


class Routes:
    """All requests go to one node, until it fails.

    A node's own 503 may concern only one topic, group or queue, and the next node may hang. So only the requests for that
    resource try the next node, and the others follow when it has responded. Threads may race here, which costs an attempt.
    """

    def __init__(self, servers: tuple[str, ...]) -> None:
        self.servers = servers
        self.current = servers[0]
        self.node_ids: dict[str, int] = {}  # the id that each address has last told
        self.untried = set(servers if len(servers) > 1 else ())  # the addresses that have never responded, if there is a choice
        self._detours: dict[str, str] = {}
        self._hung_until: dict[str, float] = {}

    def server_for(self, path: str) -> str:
        return self._detours.get(_resource(path), self.current) if self._detours else self.current

    def responded(self, server: str, path: str) -> None:
        """Note a response that is not a server error."""
        self._hung_until.pop(server, None)
        self.untried.discard(server)
        if self._detours and self._detours.get(_resource(path)) == server:
            self._detours.pop(_resource(path), None)
            self.current = server

    def failed(self, server: str, path: str, error: ChronikError) -> None:
        """Note a failure of the connection, or a 502, 503 or 504."""
        resource, now = _resource(path), time.monotonic()
        candidates = [*self.others(server), server]
        if isinstance(error, RequestTimeoutError):
            self._hung_until[server] = now + _HUNG_TIME
        if error.status is None or error.code in _NODE_FAULTS:
            if self.current == server:  # concurrent failures of one node advance only once
                self.current = candidates[0]
            if self._detours.get(resource) == server:
                self._detours[resource] = candidates[0]
        elif self.server_for(path) == server:
            if len(self._detours) >= _MAX_DETOURS:
                self._detours.clear()
            self._detours[resource] = next((other for other in candidates if self._hung_until.get(other, 0) <= now), server)

    def others(self, server: str) -> list[str]:
        """Return the addresses after `server` in turn, except that those that have hung recently come last."""
        at, now = self.servers.index(server), time.monotonic()
        return sorted(self.servers[at + 1 :] + self.servers[:at], key=lambda other: self._hung_until.get(other, 0) > now)

    def leave(self, server: str, witness: str) -> None:
        """Send new requests to the node that has reported that `server` is down."""
        self._hung_until[server] = time.monotonic() + _HUNG_TIME
        self._detours = {resource: other for resource, other in self._detours.copy().items() if other != server}
        if self.current == server:
            self.current = witness


def _resource(path: str) -> str:
    return "/".join(path.split("/", 4)[:4])
