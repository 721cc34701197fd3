"""Records as they are written, and their encoding."""

from __future__ import annotations

import json
from binascii import b2a_base64
from collections.abc import Iterable, Mapping
from dataclasses import KW_ONLY, dataclass
from json.encoder import encode_basestring
from typing import TypeAlias

from ._encoding import TextEncoder
from ._times import Duration, Time, millis, time_text, unix_millis

Key: TypeAlias = str | bytes
Headers: TypeAlias = Mapping[str, str | bytes | None] | Iterable[tuple[str, str | bytes | None]]

_BINARY = (bytes, bytearray, memoryview)
_dumps = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode


@dataclass(slots=True)
class Message:
    """A record to write.

    Attributes:
        value: bytes are stored as they are, a str as UTF-8, None as a tombstone, and anything else as JSON. See JSONEncoder.
        key: Selects the partition, so records with one key stay in order.
        headers: A mapping, or pairs if a name repeats.
        partition: Overrides the partition that the key selects.
        timestamp: Defaults to the node's clock.
        delay: Queues deliver the record this much later.
        deliver_at: Queues deliver the record at this time.
        topic: Required in a transaction.
    """

    value: object
    key: Key | None = None
    _: KW_ONLY
    headers: Headers | None = None
    partition: int | None = None
    timestamp: Time | None = None
    delay: Duration | None = None
    deliver_at: Time | None = None
    topic: str | None = None


def dump_json(document: object) -> bytes:
    """Return compact JSON. NaN and infinity are errors."""
    return _dumps(document).encode()


def is_document(value: object) -> bool:
    """Report whether a value is stored as JSON."""
    return value is not None and not isinstance(value, (str, *_BINARY))


def encode_value(value: object, encode: TextEncoder) -> tuple[bytes, str | None]:
    """Return the stored bytes of a value that is not a tombstone, and their content type."""
    if isinstance(value, _BINARY):
        return bytes(value), None
    if isinstance(value, str):
        return value.encode(), "text/plain; charset=utf-8"
    return encode(value).encode(), "application/json"


def to_bytes(name: str, data: object) -> bytes:
    """Return the bytes of a key or a header's value."""
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, _BINARY):
        return bytes(data)
    raise TypeError(f"{name} must be str or bytes, not {type(data).__name__}")


def header_pairs(headers: Headers | None) -> list[tuple[str, bytes | None]]:
    """Return record headers in order."""
    pairs = []
    for name, value in headers.items() if isinstance(headers, Mapping) else headers or ():
        if not isinstance(name, str):
            raise TypeError(f"a header's name must be str, not {type(name).__name__}")
        pairs.append((name, None if value is None else to_bytes(f"the header {name!r}", value)))
    return pairs


def log_headers(key: Key | None, headers: Headers | None) -> list[tuple[str, str]]:
    """Return the HTTP headers that carry the key and the headers of a single record."""
    lines = [] if key is None else [("Log-Key", _sequence(to_bytes("key", key)))]
    for name, value in header_pairs(headers):
        lines.append(("Log-Header", _sequence(name.encode()) + ("" if value is None else "=" + _sequence(value))))
    return lines


def placement(message: Message) -> dict[str, int | str]:
    """Return the fields that are the same in a batch and in the query of a single write."""
    fields: dict[str, int | str] = {}
    if message.partition is not None:
        fields["partition"] = whole_number("partition", message.partition)
    if message.timestamp is not None:
        # The server scales an int itself, and recognizes a repeated write by the number as it was sent.
        fields["timestamp"] = message.timestamp if type(message.timestamp) is int else unix_millis("timestamp", message.timestamp)
    if message.delay is not None:
        if message.deliver_at is not None:
            raise ValueError("pass either delay or deliver_at")
        fields["delay"] = f"{millis('delay', message.delay)}ms"
    if message.deliver_at is not None:
        fields["deliver_at"] = time_text("deliver_at", message.deliver_at, round_up=True)  # a job must never be early
    return fields


def require_message(message: object) -> None:
    """Reject a bare value in a batch."""
    if not isinstance(message, Message):
        raise TypeError(f"messages must be Message objects, not {type(message).__name__}: write Message(value, key)")


def whole_number(name: str, value: object, minimum: int = 0) -> int:
    """Return an argument that must be an int of at least `minimum`."""
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name} must be an int, not {type(value).__name__}")
    if value < minimum:
        raise ValueError(f"{name} must be at least {minimum}, not {value}")
    return value


def encode_message(message: Message, encode: TextEncoder, topic: str | None = None) -> bytes:
    """Return a record of a JSON batch. A document is sent as text, so the server stores the same bytes as for a single write."""
    value, key = message.value, message.key
    if isinstance(value, str):
        line = '{"value":' + encode_basestring(value)
    elif isinstance(value, _BINARY):
        line = f'{{"value":"{_base64(bytes(value))}","encoding":"base64"'
    else:
        line = '{"value":null' if value is None else '{"value":' + encode_basestring(encode(value))
    if isinstance(key, str):
        line += ',"key":' + encode_basestring(key)
    elif key is not None:
        line += f',"key":"{_base64(to_bytes("key", key))}","key_encoding":"base64"'
    if message.headers is not None:
        line += f',"headers":[{",".join(_encode_header(*pair) for pair in header_pairs(message.headers))}]'
    fields = placement(message)
    if topic is not None:
        fields["topic"] = topic
    return (f"{line},{_dumps(fields)[1:]}" if fields else line + "}").encode()


def _encode_header(name: str, value: bytes | None) -> str:
    text = "null" if value is None else f'"{_base64(value)}","encoding":"base64"'
    return f'{{"name":{encode_basestring(name)},"value":{text}}}'


def _base64(data: bytes) -> str:
    return b2a_base64(data, newline=False).decode()


def _sequence(data: bytes) -> str:
    return f":{_base64(data)}:"
