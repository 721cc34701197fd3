"""Converts the values of an application to JSON."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Callable
from datetime import date, time
from decimal import Decimal
from enum import Enum
from typing import Any, TypeAlias
from uuid import UUID

Encoder: TypeAlias = Callable[[Any], str | bytes]
TextEncoder: TypeAlias = Callable[[object], str]

_MASK = "**********"


class JSONEncoder(json.JSONEncoder):
    """The default encoder of values. To add a type, override default(), and pass `encoder=YourEncoder().encode` to the client.

    A datetime, date or time becomes ISO 8601 text, a UUID or Decimal text, and an enum its value, also as the key of a dict.
    A dataclass or pydantic model becomes an object. NaN and infinity are errors.
    """

    def __init__(self, **options: Any) -> None:
        compact: dict[str, Any] = {"ensure_ascii": False, "allow_nan": False, "separators": (",", ":")}
        super().__init__(**compact | options)

    def default(self, o: Any) -> Any:
        """Return what to store for an object that JSON has no type for."""
        if isinstance(o, (date, time)):
            return o.isoformat()
        if isinstance(o, (UUID, Decimal)):  # a float would round a Decimal
            return str(o)
        if isinstance(o, Enum):
            return o.value
        kind = type(o)
        if dataclasses.is_dataclass(kind):
            return {field.name: getattr(o, field.name) for field in dataclasses.fields(o)}
        # A model is validated by its aliases, so the reader needs those.
        if hasattr(kind, "model_dump"):
            # A model that forbids extra fields would reject its own computed ones.
            strict = getattr(kind, "model_config", {}).get("extra") == "forbid"
            dumped = o.model_dump(mode="json", by_alias=True, round_trip=strict)
            if _MASK in str(dumped) and _is_masked(o.model_dump(by_alias=True), dumped):
                raise TypeError(f"{kind.__name__} has a secret, which would be stored as {_MASK}: exclude the field, or serialize it")
            return dumped
        if hasattr(kind, "__fields__") and hasattr(kind, "json"):  # pydantic 1
            fields = o.dict(by_alias=True)
            return fields.get("__root__", fields)
        raise TypeError(f"Object of type {kind.__name__} is not JSON serializable: convert it, or pass an encoder to the client")

    def encode(self, o: Any) -> str:
        """Return the JSON text of a value."""
        try:
            return "".join(self.iterencode(o, True))
        except TypeError:  # the json module does not call default() for keys
            pass
        return super().encode(self._plain(o))

    def _plain(self, value: object) -> object:
        if value is None or isinstance(value, (str, int, float)):
            return value
        if isinstance(value, dict):
            return {key if isinstance(key, tuple) else self._plain(key): self._plain(item) for key, item in value.items()}
        if isinstance(value, (list, tuple)):
            return [self._plain(item) for item in value]
        return self._plain(self.default(value))


def _is_masked(value: object, dumped: object) -> bool:
    """Report whether a secret in a value has become the mask in its JSON form."""
    if isinstance(value, dict) and isinstance(dumped, dict):
        return any(_is_masked(item, dumped.get(str(key))) for key, item in value.items())
    if isinstance(value, (list, tuple, set, frozenset)) and isinstance(dumped, list):
        return any(map(_is_masked, value, dumped, strict=False))
    return hasattr(value, "get_secret_value") and dumped == _MASK


def text_encoder(encoder: Encoder | None) -> TextEncoder:
    """Return the function that all write paths use for the option `encoder`."""
    if encoder is None:
        return JSONEncoder().encode
    if not callable(encoder) or isinstance(encoder, type):
        raise TypeError("encoder must be a function that returns JSON, such as orjson.dumps or YourEncoder().encode")

    def encode(value: object) -> str:
        document = encoder(value)
        if isinstance(document, str):
            return document
        if not isinstance(document, bytes):
            raise TypeError(f"encoder must return JSON as str or bytes, not {type(document).__name__}")
        try:
            return document.decode()
        except UnicodeDecodeError:
            raise ValueError("encoder must return JSON in UTF-8: for a binary format, write bytes") from None

    return encode
