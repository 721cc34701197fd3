"""The description of a request, and the URL that it is sent to."""

from __future__ import annotations

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from ._config import header_value
from ._messages import dump_json, to_bytes

OMITTED: Any = object()
"""The default of an argument that narrows a request. It is not None, which a variable can be by mistake."""


@dataclass(slots=True)
class Request:
    """One call, which may take several attempts.

    Attributes:
        idempotent: Whether it may be repeated after an attempt with an unknown outcome. The default depends on the method.
        harmless: It changes nothing, although its method is not GET.
        wait: The seconds for which the server may hold it, in addition to the timeout.
        timeout: Lowers the client's timeout.
        patience: With several servers, the seconds after which a node that has not begun to respond is left. Each timeout doubles it.
        decoded: The response has records that were requested with decode=True.
        raw: The response may be something other than JSON.
        trace: Its trace headers, if the client has chosen them. If they are empty, it stays out of the caller's trace.
    """

    method: str
    path: str
    query: Mapping[str, object] = field(default_factory=dict)
    body: bytes | None = None
    content_type: str | None = "application/json"
    headers: Sequence[tuple[str, str]] = ()
    traceparent: str | None = None
    idempotent: bool | None = None
    harmless: bool = False
    wait: float = 0
    timeout: float | None = None
    patience: float | None = None
    decoded: bool = False
    raw: bool = False
    trace: Mapping[str, str] | None = None

    @property
    def is_read(self) -> bool:
        return self.harmless or self.method in ("GET", "HEAD")

    @property
    def expects_offset(self) -> bool:
        return "If-Match" in dict(self.headers) or any(self.query.get(name) is not None for name in ("expect_offset", "expect_key_offset"))

    @property
    def repeatable(self) -> bool:
        return self.is_read or (self.method in ("PUT", "DELETE") if self.idempotent is None else self.idempotent)

    def target(self) -> str:
        """Return the path with the query. None omits a parameter, and a list repeats it."""
        pairs = [
            f"{quote(name, safe='')}={_query_value(item)}"
            for name, value in self.query.items()
            for item in (value if isinstance(value, (list, tuple)) else [value])
            if item is not None
        ]
        return self.path + ("&" if "?" in self.path else "?") + "&".join(pairs) if pairs else self.path


def _query_value(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return quote(value if isinstance(value, bytes) else str(value), safe="")


def segment(what: str, name: str | bytes) -> str:
    """Encode a name as one segment of a path.

    Proxies decode a path and then resolve dot segments, which could turn the deletion of a key into that of its topic.
    """
    data = to_bytes(what, name)
    if not data:
        raise ValueError(f"{what} must not be empty")
    if any(part in (b".", b"..") for part in data.split(b"/")):
        raise ValueError(f'{what} {name!r} cannot be part of a URL: use a name without "." or ".." between slashes')
    return quote(data, safe="")


def fields(**values: Any) -> bytes:
    """Return a JSON object of the values that are not None. A trailing underscore is dropped from a name."""
    return dump_json({name.removesuffix("_"): value for name, value in values.items() if value is not None})


def names(given: str | Sequence[str]) -> list[str]:
    """Return one name or several as a list."""
    return [given] if isinstance(given, str) else list(given)


def idempotency_header(key: str | None) -> tuple[str, str]:
    """Return the header that makes a write safe to repeat, with a random key by default."""
    if key is None:
        return "Idempotency-Key", str(uuid.uuid4())
    if not key or header_value("idempotency_key", key) != key:
        raise ValueError("idempotency_key must not be empty, or begin or end with white space")
    return "Idempotency-Key", key


def value_form(decode: bool) -> str | None:
    """Return the `value` parameter of a read."""
    return "decoded" if decode else None
