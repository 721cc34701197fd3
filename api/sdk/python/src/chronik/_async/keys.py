"""A compacted topic as a key-value store."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from .._messages import Headers, Key, Message, encode_value, log_headers, placement, to_bytes, whole_number
from .._reads import MAX_PAGE, Read
from .._records import Record, WriteResult, record_fields
from .._requests import Request, idempotency_header, segment, value_form
from .._responses import write_result
from .._retry import Retry
from .._writes import key_query
from ..errors import ChronikError, NotFoundError, PreconditionFailedError
from . import runtime
from .feed import AsyncRecords, paged

if TYPE_CHECKING:
    from .._times import Duration, Time
    from .._writes import Acks, SchemaVersion
    from .transport import AsyncTransport


class AsyncKeys:
    """The latest record of each key in a compacted topic. Get it as `topic.keys`."""

    def __init__(self, transport: AsyncTransport, topic: str, topic_path: str) -> None:
        self._transport = transport
        self._topic = topic
        self._path = topic_path + "/keys"

    def _path_of(self, key: Key) -> str:
        return f"{self._path}/{segment('key', key)}"

    async def get(self, key: Key, *, decode: bool = False, key_schema: SchemaVersion | None = None) -> Record | None:
        """Return the key's latest record, or None if it has no value. A missing topic is an error."""
        query = {"format": "json", "value": value_form(decode), "key_schema": key_schema}
        try:
            wire = await self._transport.call(Request("GET", self._path_of(key), query, decoded=decode))
            return Record(*record_fields(wire, self._topic))
        except NotFoundError as error:
            if error.code != "unknown_key":
                raise
            return None

    async def put(
        self,
        key: Key,
        value: object,
        *,
        if_offset: int | None = None,
        if_absent: bool = False,
        ttl: Duration | None = None,
        headers: Headers | None = None,
        delay: Duration | None = None,
        deliver_at: Time | None = None,
        content_type: str | None = None,
        idempotency_key: str | None = None,
        acks: Acks | None = None,
        schema: SchemaVersion | None = None,
        key_schema: SchemaVersion | None = None,
        traceparent: str | None = None,
    ) -> WriteResult:
        """Set the key's value. A missing topic is created as a compacted one.

        Raises PreconditionFailedError if the key's latest record is not at `if_offset`, or if it has a value despite
        `if_absent`. The other arguments are those of Topic.write.
        """
        if value is None:
            raise TypeError("value is None: use delete() to remove a key")
        if if_absent and if_offset is not None:
            raise ValueError("pass either if_offset or if_absent")
        body, default_type = encode_value(value, self._transport.encode)
        lines = [idempotency_header(idempotency_key), *log_headers(None, headers), *_if_match(if_offset)]
        if if_absent:
            lines.append(("If-None-Match", "*"))
        query = {"acks": acks, "schema": schema, "key_schema": key_schema, **placement(Message(value, delay=delay, deliver_at=deliver_at))}
        request = Request("PUT", self._path_of(key), {**query, **key_query(ttl)}, body, content_type or default_type, lines, traceparent)
        with self._transport.sending(request, self._topic):
            return write_result(await self._transport.call(request), self._topic)

    async def delete(self, key: Key, *, if_offset: int | None = None, key_schema: SchemaVersion | None = None) -> None:
        """Remove the key's value, if it has one. With `if_offset`, raise PreconditionFailedError unless its latest record is there.

        Without `if_offset`, a delete whose response is lost is not repeated, because it could remove a newer value. If the
        key then has a value, the error is raised with the outcome "unknown".
        """
        conditional = if_offset is not None
        request = Request("DELETE", self._path_of(key), {"key_schema": key_schema}, headers=_if_match(if_offset), idempotent=conditional)
        with self._transport.sending(request, self._topic):
            await self._delete(request, key, key_schema, conditional=conditional)

    async def _delete(self, request: Request, key: Key, key_schema: SchemaVersion | None, *, conditional: bool) -> None:
        try:
            await self._transport.call(request)
        except ChronikError as error:
            if error.code == "unknown_key" and (not conditional or error.outcome == "unknown"):
                return
            # After a lost response, the condition may have failed because of the first attempt.
            if error.outcome == "unknown" and (isinstance(error, PreconditionFailedError) or (error.retryable and not conditional)):
                with suppress(ChronikError):
                    if await self.get(key, key_schema=key_schema) is None:
                        return
            raise

    def list(
        self,
        *,
        prefix: Key | None = None,
        where: str | None = None,
        decode: bool = False,
        limit: int | None = None,
        cursor: str | None = None,
        page_size: int = MAX_PAGE,
    ) -> AsyncRecords:
        """Iterate over the latest record of each key. Pass the final `cursor` to Topic.follow to get all later changes."""
        query: dict[str, object] = {"prefix": to_bytes("prefix", prefix) if prefix else None, "where": where, "value": value_form(decode)}
        remaining = None if limit is None else whole_number("limit", limit)
        read = Read(self._topic, self._path, query, cursor or None, remaining, whole_number("page_size", page_size, 1))
        return AsyncRecords(read, paged(self._transport, read))

    async def update(
        self,
        key: Key,
        fn: Callable[[Record | None], object],
        *,
        decode: bool = False,
        ttl: Duration | None = None,
        headers: Headers | None = None,
        content_type: str | None = None,
        schema: SchemaVersion | None = None,
        key_schema: SchemaVersion | None = None,
    ) -> WriteResult | None:
        """Replace the key's value by `fn(record)`, exactly once. If `fn` returns None, delete the key and return None.

        `fn` gets None if the key has no value. It is called again whenever another writer was faster, for up to retry_for.
        Without `ttl`, the new value is permanent.
        """
        runtime.check_callback("fn", fn)
        retry = Retry(self._transport.retry_for, first=0.005, longest=0.2)
        while True:
            try:
                current = await self.get(key, decode=decode, key_schema=key_schema)
            except NotFoundError as error:
                if error.code != "unknown_topic":
                    raise
                current = None
            offset = None if current is None else current.offset
            keys = AsyncKeys(self._transport.as_of_now(), self._topic, self._path.removesuffix("/keys"))
            value = await runtime.resolve(fn(current))
            try:
                if value is not None:
                    return await keys.put(
                        key,
                        value,
                        if_offset=offset,
                        if_absent=offset is None,
                        ttl=ttl,
                        headers=headers,
                        content_type=content_type,
                        schema=schema,
                        key_schema=key_schema,
                    )
                if offset is not None:
                    await keys.delete(key, if_offset=offset, key_schema=key_schema)
                return None
            except PreconditionFailedError as error:
                # The server recognizes a repeated put before it checks the condition. A delete has no idempotency key.
                pause = retry.next_pause()
                if pause is None or (value is None and error.outcome == "unknown"):
                    raise
            await self._transport.pause(pause)


def _if_match(offset: int | None) -> list[tuple[str, str]]:
    return [] if offset is None else [("If-Match", f'"{whole_number("if_offset", offset)}"')]
