"""Verification of webhooks, which are signed as Standard Webhooks specifies."""

from __future__ import annotations

import hmac
import re
import time
from base64 import b64decode, b64encode
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Protocol

from ._messages import to_bytes
from ._records import Payload
from ._times import Duration, seconds
from .errors import WebhookVerificationError

_Pairs = Iterable[tuple[str, str]] | Iterable[tuple[bytes, bytes]]


class _HeaderMap(Protocol):
    def items(self) -> _Pairs: ...


@dataclass(slots=True)
class Webhook(Payload):
    """A record that a queue has pushed. `id` is the same in every attempt, so use it to ignore duplicates.

    The signature covers only `id` and `value`. The other fields are None if their HTTP header is missing.
    `test` is true for a request of Queue.test, which has no record.
    """

    id: str
    topic: str | None
    partition: int | None
    offset: int | None
    timestamp: int | None
    key: bytes | None
    value: bytes
    headers: list[tuple[str, bytes | None]]
    delivery: int | None
    test: bool = False


def verify_webhook(secret: str | Sequence[str], body: bytes | str, headers: _HeaderMap | _Pairs, tolerance: Duration = 300) -> Webhook:
    """Return the record of a webhook request, or raise WebhookVerificationError.

    Args:
        secret: The queue's signing secret, or several during a rotation.
        body: The request's body as it arrived, not parsed.
        headers: The request's headers, as any web framework provides them.
        tolerance: How far the request's time may be from this machine's clock.
    """
    keys = [_signing_key(text) for text in ([secret] if isinstance(secret, str) else secret)]
    if not keys:
        raise ValueError("pass at least one secret")
    value, max_age = to_bytes("body", body), seconds("tolerance", tolerance)
    lines = [(_text(name).lower(), _text(line).strip()) for name, line in (headers.items() if hasattr(headers, "items") else headers)]
    found = dict(lines)
    webhook_id, sent = found.get("webhook-id"), _integer(found.get("webhook-timestamp"))
    signatures = [word.rstrip(",").encode(errors="replace") for name, line in lines if name == "webhook-signature" for word in line.split()]
    if not webhook_id or sent is None or not signatures:
        raise WebhookVerificationError("the request needs the headers webhook-id, webhook-timestamp and webhook-signature")
    if abs(time.time() - sent) > max_age:
        raise WebhookVerificationError("the request's time is outside the tolerance: it is a replay, or a clock is wrong")
    content = f"{webhook_id}.{found['webhook-timestamp']}.".encode(errors="replace") + value
    expected = [b"v1," + b64encode(hmac.digest(key, content, "sha256")) for key in keys]
    if not any(hmac.compare_digest(want, got) for want in expected for got in signatures):
        raise WebhookVerificationError("no signature matches: check the secret, and pass the body exactly as it arrived")
    try:
        key = _sequence(found["log-key"]) if "log-key" in found else None
        pairs = [_record_header(item.strip()) for name, line in lines if name == "log-header" for item in line.split(",")]
    except ValueError:
        raise WebhookVerificationError("Log-Key or Log-Header is malformed") from None
    partition, offset, timestamp, delivery = (
        _integer(found.get("log-" + name)) for name in ("partition", "offset", "timestamp", "delivery")
    )
    return Webhook(
        webhook_id, found.get("log-topic"), partition, offset, timestamp, key, value, pairs, delivery, found.get("log-test") == "true"
    )


def _signing_key(secret: str) -> bytes:
    try:
        key = b64decode(secret.strip().removeprefix("whsec_"), validate=True)
    except ValueError:
        key = b""
    if not key:
        raise ValueError('secret must be the "whsec_..." text that was returned when the push URL was set')
    return key


def _text(data: str | bytes) -> str:
    return data.decode("latin-1") if isinstance(data, bytes) else str(data)


def _integer(text: str | None) -> int | None:
    return int(text) if text and re.fullmatch(r"-?[0-9]{1,19}", text) else None


def _sequence(text: str) -> bytes:
    """Decode text, or base64 between colons."""
    return b64decode(text[1:-1], validate=True) if len(text) > 1 and text[0] == text[-1] == ":" else text.encode()


def _record_header(item: str) -> tuple[str, bytes | None]:
    end = item.index(":", 1) + 1 if item.startswith(":") else len(item.partition("=")[0])
    return _sequence(item[:end]).decode(errors="replace"), _sequence(item[end + 1 :]) if item[end:] else None
