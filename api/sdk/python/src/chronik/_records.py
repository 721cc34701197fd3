"""Records as they are read, and the results of writes."""

from __future__ import annotations

import json
import re
from binascii import a2b_base64
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from . import types


@dataclass(frozen=True, slots=True)
class WriteResult:
    """Where a record is stored. With acks="none", `offset` and `timestamp` are -1.

    `duplicate` is true if an earlier attempt with the same idempotency key had already stored it.
    """

    partition: int
    offset: int
    timestamp: int
    duplicate: bool
    topic: str


class Payload:
    """Access to the key, the value and the headers of a record."""

    __slots__ = ()
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]

    def text(self) -> str | None:
        """Return the value as UTF-8 text, or None for a tombstone."""
        return None if self.value is None else self.value.decode()

    def json(self) -> Any:
        """Return the value parsed as JSON, or None for a tombstone."""
        return None if self.value is None else json.loads(self.value)

    def key_text(self) -> str | None:
        """Return the key as UTF-8 text, or None if there is none."""
        return None if self.key is None else self.key.decode()

    def header(self, name: str) -> str | None:
        """Return the last header of this name as text, or None. `headers` has the exact bytes."""
        for candidate, value in reversed(self.headers):
            if candidate == name:
                return None if value is None else value.decode(errors="replace")
        return None

    @property
    def traceparent(self) -> str | None:
        """The W3C trace context of the write."""
        return self.header("traceparent")

    @property
    def expires_at(self) -> int | None:
        """When the value expires, in Unix milliseconds, or None if it was written without a ttl."""
        text = self.header("chronik-expires-at") or ""
        return int(text) if re.fullmatch("[0-9]{1,19}", text) else None


@dataclass(slots=True)
class Record(Payload):
    """A stored record. `timestamp` is in Unix milliseconds, and `value` is None for a tombstone.

    After a read with decode=True, `value` is the decoded document as JSON, and `schema_id` names its schema.
    If the value could not be decoded, it is the stored bytes, and `schema_error` has the reason.
    """

    topic: str
    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]
    schema_id: int | None = None
    schema_error: str | None = None


@dataclass(frozen=True, slots=True)
class Page:
    """One response of a read. `cursor` continues after its records, and `more` says whether there are any.

    In a search, `stats` describes what was scanned for this page. `stream_closed` and `may_be_truncated` are as in Records.
    """

    records: list[Record]
    cursor: str | None
    more: bool
    stats: types.Search | None = None
    stream_closed: bool = False
    may_be_truncated: bool = False


def record_fields(wire: dict[str, Any], topic: str = "") -> tuple[Any, ...]:
    """Convert the server's record to the arguments of Record."""
    headers = wire["headers"]
    if headers:
        headers = [(header["name"], _decode(header["value"], header.get("encoding"))) for header in headers]
    return (
        wire.get("topic", topic),
        wire["partition"],
        wire["offset"],
        wire["timestamp"],
        _decode(wire["key"], wire.get("key_encoding")),
        _decode(wire["value"], wire.get("encoding")),
        headers,
        wire.get("schema_id"),
        wire.get("schema_error"),
    )


def _decode(text: str | None, encoding: str | None) -> bytes | None:
    if text is None:
        return None
    return a2b_base64(text) if encoding == "base64" else text.encode()


def rewind_text(topic: str, gap: dict[str, Any]) -> str:
    """Describe an element of `missed` that has `rewound_from`."""
    offsets = f"offsets {gap['offset']} to {gap['rewound_from'] - 1}"
    return f"{topic}/{gap['partition']} was rewound: {offsets} were lost after they were read, and new records get them"
