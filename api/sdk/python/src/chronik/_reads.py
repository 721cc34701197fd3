"""The position and the requests of a read that spans several pages or connections."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, TypedDict

from ._decoded import load_decoded
from ._messages import Key, to_bytes, whole_number
from ._records import Page, Record, record_fields, rewind_text
from ._requests import Request, value_form
from ._responses import problem_error, unexpected
from ._retry import logger
from ._times import Time, time_text
from .errors import NotFoundError, UnavailableError

if TYPE_CHECKING:
    from collections.abc import Callable

    from . import types
    from ._sse import Event

MAX_PAGE = 1000
SCAN_WAIT = 30.0
"""The seconds for which the server holds the page of a search while nothing matches."""
STREAM_PATIENCE = 3.0
"""The seconds for the start of a stream, at which a node sends a heartbeat."""


class SearchOptions(TypedDict, total=False):
    """The options of Topic.search. See ReadOptions."""

    until: Time | None
    partition: int | None
    offset: int | None
    tail: int | None
    key: Key | None
    limit: int | None
    order: Literal["time", "newest"] | None
    cursor: str | None
    decode: bool
    isolation: Literal["read_committed", "read_uncommitted"] | None
    clamp: bool
    require_complete: bool


class ReadOptions(SearchOptions, total=False):
    """The options of Topic.read, pages and follow.

    Attributes:
        until: End before the first record of this time or a later one.
        partition: Read only this partition.
        offset: Start at this offset instead of `start`. Requires `partition`.
        tail: Start this many offsets before the end of each partition, or records before the end of `key`, instead of `start`.
        key: Return only the records with this key.
        where: Return only the records for which this CEL expression is true.
        limit: The total number of records.
        order: "time" merges the partitions by timestamp, and "newest" reads backward.
        cursor: Continue an earlier read that had the same options.
        decode: Convert values that have a schema to JSON.
        isolation: "read_uncommitted" includes open and aborted transactions.
        clamp: Skip records that were deleted before they were read, instead of raising NotFoundError.
        require_complete: Raise NotFoundError instead of logging a warning if the beginning of the history of `key` may be gone.
    """

    where: str | None


@dataclass
class Read:
    """A read in progress. `cursor` is the position after the last page or event that has arrived."""

    topic: str
    path: str
    query: dict[str, object]
    cursor: str | None = None
    remaining: int | None = None
    page_size: int = MAX_PAGE
    stats: types.Search | None = None
    ended: bool = False
    warned: bool = False
    require_complete: bool = False
    stream_closed: bool = False
    may_be_truncated: bool = False
    warn_once: Callable[[str, str], None] = lambda _subject, _text: None

    @property
    def done(self) -> bool:
        return self.ended or self.remaining == 0

    @property
    def _decoded(self) -> bool:
        return self.query.get("value") is not None

    def page_request(self) -> Request:
        limit = min(self.page_size, self.remaining or MAX_PAGE)
        wait = SCAN_WAIT if self.query.get("where") is not None or self.query.get("key") is not None else 0
        return Request("GET", self.path, {**self.query, "cursor": self.cursor, "limit": limit}, wait=wait, decoded=self._decoded)

    def take_page(self, wire: dict[str, Any]) -> Page:
        """Advance past a JSON page."""
        if "search" in wire:
            self.stats = _add_stats(self.stats, wire["search"])
        if wire.get("warnings") and not self.warned:  # every page repeats them
            self.warned = True
            logger.warning("reading topic %s: %s", self.topic, "; ".join(wire["warnings"]))
        self._note_status(wire)
        self.ended = not wire.get("more")
        return self._advance(wire, wire.get("cursor"))

    def end_request(self) -> Request | None:
        """Return the request for the current end of the log, if a stream starts there and has no position yet."""
        if self.cursor is not None or self.query.get("from") != "latest":
            return None
        query = {"from": "latest", "limit": 1, "order": self.query["order"], "isolation": self.query["isolation"]}
        return Request("GET", self.path, query, patience=STREAM_PATIENCE)

    def empty_page(self) -> Page:
        return Page([], self.cursor, True)

    def stream_request(self, patience: float | None = None) -> Request:
        # With Last-Event-ID in place of cursor, the server would skip deleted records.
        query = {**self.query, "cursor": self.cursor, "limit": self.remaining, "format": "sse"}
        return Request("GET", self.path, query, patience=patience or STREAM_PATIENCE)

    def take_event(self, event: Event) -> Page | None:
        """Advance past an event, or raise the reason for which the stream has ended early."""
        if event.name not in ("records", "heartbeat", "end", "error"):
            return None
        try:
            wire = load_decoded(event.data) if self._decoded else json.loads(event.data)
        except ValueError:
            raise unexpected(self.stream_request(), "has an event that is not JSON") from None
        if event.name == "error":
            error = problem_error(wire)
            error.outcome = "not_applied"
            raise error
        self._note_status(wire)
        if event.name == "end":
            if wire["reason"] not in ("end", "limit", "closed"):
                raise UnavailableError(f"the node ended the stream: {wire['reason']}", code="stream_ended", status=503, retryable=True)
            self.ended = True
        self.stats = wire.get("search", self.stats)
        if (mismatch := wire.get("search", {}).get("type_mismatch")) and not self.warned:
            self.warned = True
            logger.warning("reading topic %s: %s", self.topic, mismatch)
        return self._advance(wire, wire.get("cursor") or event.id)

    def _note_status(self, wire: dict[str, Any]) -> None:
        self.stream_closed |= wire.get("closed", False) or wire.get("reason") == "closed"
        if wire.get("may_be_truncated"):
            self.may_be_truncated = True
            detail = (
                f"the beginning of a key's history in topic {self.topic} may have been deleted: "
                "keep histories in a topic with retention.ms=-1 and no compaction"
            )
            if self.require_complete:
                raise NotFoundError(detail, code="history_truncated")
            self.warn_once(f"read {self.topic}", detail)

    def _advance(self, wire: dict[str, Any], cursor: str | None) -> Page:
        for gap in wire.get("missed", ()):
            if "rewound_from" in gap:
                logger.warning("%s", rewind_text(self.topic, gap))
        if deleted := [gap for gap in wire.get("missed", ()) if "rewound_from" not in gap]:
            logger.warning("records of topic %s were deleted before they were read: %s", self.topic, deleted)
        records = [Record(*record_fields(item, self.topic)) for item in wire.get("records", ())]
        if self.remaining is not None:
            if len(records) > self.remaining:  # the event's cursor would skip the records that are cut off
                records, cursor = records[: self.remaining], self.cursor
            self.remaining -= len(records)
        self.cursor = cursor or self.cursor
        return Page(records, self.cursor, not self.ended, wire.get("search"), self.stream_closed, self.may_be_truncated)


def plan_read(topic: str, topic_path: str, start: Time, options: ReadOptions, page_size: int = MAX_PAGE) -> Read:
    """Check the options of a read, and fix its relative times."""
    if unknown := options.keys() - ReadOptions.__optional_keys__:
        raise TypeError(f"unknown option {min(unknown)!r}: a read takes start, {', '.join(sorted(ReadOptions.__optional_keys__))}")
    partition, offset, tail, limit = options.get("partition"), options.get("offset"), options.get("tail"), options.get("limit")
    until, key = options.get("until"), options.get("key")
    if offset is not None and partition is None:
        raise ValueError("offset requires partition")
    query: dict[str, object] = {
        "from": time_text("start", start) if offset is None and tail is None else None,
        "offset": offset,
        "tail": tail,
        "until": None if until is None else time_text("until", until),
        "key": None if key is None else to_bytes("key", key),
        "where": options.get("where"),
        "order": options.get("order"),
        "value": value_form(options.get("decode", False)),
        "isolation": options.get("isolation"),
        "clamp": options.get("clamp") or None,
    }
    path = topic_path if partition is None else f"{topic_path}/partitions/{whole_number('partition', partition)}"
    remaining = None if limit is None else whole_number("limit", limit)
    read = Read(topic, path + "/records", query, options.get("cursor") or None, remaining, whole_number("page_size", page_size, 1))
    read.require_complete = options.get("require_complete", False)
    return read


def _add_stats(total: types.Search | None, page: types.Search) -> types.Search:
    if total is None:
        return page
    return {
        **page,
        **total,
        "scanned_records": total["scanned_records"] + page["scanned_records"],
        "scanned_bytes": total["scanned_bytes"] + page["scanned_bytes"],
        "failed": total["failed"] + page["failed"],
        "left_records": page["left_records"],
    }
