"""An incremental parser of server-sent events."""

from __future__ import annotations

from typing import NamedTuple

from .errors import ChronikError

# The largest record has 64 MiB, and JSON escapes can make a byte six times as long.
_MAX_EVENT_BYTES = 400 << 20


class Event(NamedTuple):
    name: str
    data: bytes
    id: str | None


class EventParser:
    """Returns an event only after its final blank line, so the part of an event before a break has no effect."""

    def __init__(self, max_bytes: int = _MAX_EVENT_BYTES) -> None:
        self._max_bytes = max_bytes
        self._size = 0
        self._partial: list[bytes] = []
        self._after_cr = False
        self._name = ""
        self._data: list[bytes] = []
        self._id: str | None = None

    def feed(self, chunk: bytes) -> list[Event]:
        """Return the events that the next bytes of the stream complete."""
        if not chunk:
            return []
        start = 1 if self._after_cr and chunk.startswith(b"\n") else 0
        self._after_cr = chunk.endswith(b"\r")
        events = []
        for piece in chunk[start:].splitlines(keepends=True):
            self._size += len(piece)
            if self._size > self._max_bytes:
                raise ChronikError(f"an event has more than {self._max_bytes} bytes: check the server's address", code="invalid_response")
            self._partial.append(piece)
            if not piece.endswith((b"\n", b"\r")):
                break
            line = b"".join(self._partial).rstrip(b"\r\n")
            self._partial.clear()
            if line:
                self._set_field(line)
                continue
            if self._data:
                events.append(Event(self._name or "message", b"\n".join(self._data), self._id))
            self._name, self._data, self._id, self._size = "", [], None, 0
        return events

    def _set_field(self, line: bytes) -> None:
        name, _, value = line.partition(b":")
        value = value.removeprefix(b" ")
        if name == b"data":
            self._data.append(value)
        elif name == b"event":
            self._name = value.decode(errors="replace")
        elif name == b"id":
            self._id = value.decode(errors="replace")
