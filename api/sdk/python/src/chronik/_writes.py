"""The requests of writes, and the results of a batch over its attempts."""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Literal, TypeAlias

from ._messages import whole_number
from ._records import WriteResult
from ._requests import OMITTED, Request, idempotency_header
from ._responses import problem_error, unexpected, write_result
from ._times import Duration, millis
from .errors import ChronikError

Acks: TypeAlias = Literal["all", "leader", "none"]
SchemaVersion: TypeAlias = int | Literal["latest"]

Result: TypeAlias = dict[str, Any] | ChronikError
"""The server's result for a stored record, which becomes a WriteResult only if someone asks for it, or the record's error."""

# The server splits the records that a request has for one partition into several appends if they exceed the topic's
# max.message.bytes, or if the list of their line numbers exceeds 24 KiB. Up to 0.4.0, a later append can succeed after an
# earlier one has failed, and the retry would then store the records out of order. These limits keep each partition to one append.
MAX_ORDERED_RECORDS = 3000
DEFAULT_MAX_MESSAGE_BYTES = 1 << 20
_BATCH_OVERHEAD = 512
_RECORD_OVERHEAD = 100  # the trace header that the server may add, and the entry in the list of lines


def batch_request(
    topic_path: str, lines: Sequence[bytes], query: Mapping[str, object], idempotency_key: str | None = None, traceparent: str | None = None
) -> Request:
    """Return the request that writes encoded records."""
    body = b'{"records":[' + b",".join(lines) + b"]}"
    headers = [idempotency_header(idempotency_key)]
    return Request("POST", topic_path + "/batches", query, body, headers=headers, traceparent=traceparent, idempotent=True)


def key_query(ttl: Duration | None, expect_key_offset: int | None = OMITTED, *, close: bool = False) -> dict[str, object]:
    """Return the parameters for the expiry time, the condition and the end of a key."""
    query: dict[str, object] = {"close": True} if close else {}
    if ttl is not None:
        ttl_ms = millis("ttl", ttl)
        if not ttl_ms:
            raise ValueError(f"ttl must be at least 0.001 seconds, not {ttl}")
        query["ttl"] = f"{ttl_ms}ms"
    if expect_key_offset is None:
        raise TypeError("expect_key_offset is None: pass -1 for a key without records, or omit it to write unconditionally")
    if expect_key_offset is not OMITTED:
        query["expect_key_offset"] = whole_number("expect_key_offset", expect_key_offset, -1)
    return query


def max_message_bytes(topic: dict[str, Any]) -> int:
    """Return a topic's limit for one append. Which field has it depends on the caller's permissions."""
    for config in topic.get("effective_configs", ()):
        if config["name"] == "max.message.bytes":
            return int(config["value"])
    return int(topic.get("write_rules", {}).get("max_message_bytes", DEFAULT_MAX_MESSAGE_BYTES))


def ordered_runs(lines: list[bytes], limit: int) -> Iterator[list[bytes]]:
    """Split encoded records into runs that the server stores with one append per partition."""
    start, size = 0, _BATCH_OVERHEAD
    for index, line in enumerate(lines):
        size += len(line) + _RECORD_OVERHEAD
        if size > limit and index > start:
            yield lines[start:index]
            start, size = index, _BATCH_OVERHEAD + len(line) + _RECORD_OVERHEAD
    yield lines[start:]


def blames_a_record(error: ChronikError) -> bool:
    """Report whether a request stored nothing, and might succeed without one of its records."""
    if error.outcome != "not_applied" or error.code == "invalid_topic" or "parameter" in error.problem:
        return False
    return error.status in (400, 413, 422) or error.code == "unknown_partition"


def public_result(result: Result, topic: str) -> WriteResult | ChronikError:
    return result if isinstance(result, ChronikError) else write_result(result, topic)


class BatchAttempts:
    """Merges the attempts of a batch. Each repeats the whole body, because the server identifies a record by its position."""

    def __init__(self, count: int) -> None:
        self.results: list[Result] = []
        self._count = count

    def take_response(self, request: Request, wire: dict[str, Any], *, after_unknown: bool) -> ChronikError | None:
        """Add a response, and return an error that another attempt may avoid.

        `after_unknown` says whether an earlier attempt may have stored records without reporting it.
        """
        items = wire.get("results", ())
        if len(items) != self._count:
            raise unexpected(request, f"has {len(items)} results for {self._count} records")
        if not wire["failed"] and not self.results:
            self.results = items
            return None
        latest = [problem_error(item["error"]) if "error" in item else item for item in items]
        self.results = [_merge(earlier, result) for earlier, result in zip(self.results or latest, latest, strict=True)]
        errors = [result for result in self.results if isinstance(result, ChronikError)]
        if after_unknown:
            for error in errors:
                error.outcome = "unknown"
        return next((error for error in errors if error.retryable), None)

    def give_up(self, error: ChronikError) -> list[Result]:
        """Return the results after a last attempt that failed as a whole."""
        return [
            _merge(result, copy.copy(error)) if isinstance(result, ChronikError) and result.retryable else result for result in self.results
        ]


def _merge(earlier: Result, latest: Result) -> Result:
    if not isinstance(earlier, ChronikError):
        return earlier
    if isinstance(latest, ChronikError) and earlier.outcome == "unknown":
        latest.outcome = "unknown"
    return latest
