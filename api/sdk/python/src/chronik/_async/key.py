"""The records of one key."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Literal, Protocol, TypedDict, cast

from .._messages import Headers, Key, Message, require_message, to_bytes
from .._reads import MAX_PAGE, ReadOptions
from .._requests import Request, idempotency_header, segment
from ..errors import NotFoundError
from .lease import AsyncLease

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from typing import Unpack

    from .. import types
    from .._records import Record, WriteResult
    from .._times import Duration, Time
    from .._writes import Acks, SchemaVersion
    from .feed import AsyncRecords
    from .keys import AsyncKeys
    from .transport import AsyncTransport, OnError

Operation = Literal["read", "follow", "get_key", "write", "read_stream", "write_stream"]


class _RequestOptions(TypedDict, total=False):
    ttl: Duration | None
    idempotency_key: str | None
    acks: Acks | None
    schema: SchemaVersion | None
    key_schema: SchemaVersion | None
    traceparent: str | None


class _RecordOptions(_RequestOptions, total=False):
    headers: Headers | None
    delay: Duration | None
    deliver_at: Time | None
    content_type: str | None


class _BatchOptions(_RequestOptions, total=False):
    partition: int | None
    expect_offset: int | None
    expect_key_offset: int
    close: bool


class _WriteOptions(_RecordOptions, _BatchOptions, total=False):
    timestamp: Time | None


class _SignOptions(TypedDict, total=False):
    partition: int | None
    where: str | None
    expires_in: Duration | None
    schema: SchemaVersion | None
    keep_headers: str | Sequence[str] | None
    idempotency_header: str | None
    success_status: int | None


class _Topic(Protocol):
    """What a handle needs of Topic, which imports this module."""

    name: str
    keys: AsyncKeys

    async def write(self, value: object, key: Key, **options: Unpack[_WriteOptions]) -> WriteResult: ...
    async def write_batch(self, messages: Iterable[Message], **options: Unpack[_BatchOptions]) -> list[WriteResult]: ...
    def read(self, start: Time, *, page_size: int, **options: Unpack[ReadOptions]) -> AsyncRecords: ...
    def follow(self, start: Time, *, on_error: OnError | None, **options: Unpack[ReadOptions]) -> AsyncRecords: ...
    async def sign(self, operation: Operation, *, key: str, **options: Unpack[_SignOptions]) -> types.SignedURL: ...


class AsyncKeyHandle:
    """One key of a topic. Get it with Topic.key. No option of its methods can select another key."""

    def __init__(self, topic: _Topic, key: Key, transport: AsyncTransport) -> None:
        self._key = to_bytes("key", key)
        if not self._key:
            raise ValueError("key must not be empty")
        self._topic = topic
        self._transport = transport

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._topic.name!r}, {self._key!r})"

    async def write(self, value: object, **options: Unpack[_WriteOptions]) -> WriteResult:
        """Store a record with this key. See Topic.write."""
        return await self._topic.write(value, self._key, **options)

    async def write_batch(self, messages: Iterable[Message], **options: Unpack[_BatchOptions]) -> list[WriteResult]:
        """Store records with this key, atomically if you pass `expect_key_offset`. See Topic.write_batch."""
        return await self._topic.write_batch(map(self._keyed, messages), **options)

    async def last_offset(self) -> int:
        """Return the offset of the key's last record, or -1, for `expect_key_offset`.

        If the write depends on records that you have read, use the offset of the last of those instead.
        """
        try:
            return max([record.offset async for record in self.read(order="newest", limit=1)], default=-1)
        except NotFoundError as error:
            if error.code != "unknown_topic":
                raise
            return -1

    def read(self, start: Time = "earliest", *, page_size: int = MAX_PAGE, **options: Unpack[ReadOptions]) -> AsyncRecords:
        """Iterate over the key's records. See Topic.read."""
        return self._topic.read(start, page_size=page_size, **self._with_key(options))

    def follow(self, start: Time = "latest", *, on_error: OnError | None = None, **options: Unpack[ReadOptions]) -> AsyncRecords:
        """Iterate over the key's records as they are written, until its stream is closed. See Topic.follow.

        Pass "earliest" to also get those that were written before the first iteration.
        """
        return self._topic.follow(start, on_error=on_error, **self._with_key(options))

    async def sign(self, operation: Operation = "read", **options: Unpack[_SignOptions]) -> types.SignedURL:
        """Return a URL that allows one operation on this key only. See Topic.sign."""
        try:
            key = self._key.decode()
        except UnicodeDecodeError:
            raise ValueError("the key of a signed URL must be UTF-8 text") from None
        return await self._topic.sign(operation, key=key, **options)

    async def get(self, *, decode: bool = False, key_schema: SchemaVersion | None = None) -> Record | None:
        """Return the key's latest record in a compacted topic. See Keys.get."""
        return await self._topic.keys.get(self._key, decode=decode, key_schema=key_schema)

    async def put(
        self, value: object, *, if_offset: int | None = None, if_absent: bool = False, **options: Unpack[_RecordOptions]
    ) -> WriteResult:
        """Set the key's value in a compacted topic. See Keys.put."""
        return await self._topic.keys.put(self._key, value, if_offset=if_offset, if_absent=if_absent, **options)

    async def delete(self, *, if_offset: int | None = None, key_schema: SchemaVersion | None = None) -> None:
        """Remove the key's value in a compacted topic. See Keys.delete."""
        await self._topic.keys.delete(self._key, if_offset=if_offset, key_schema=key_schema)

    def lease(self, value: object, *, ttl: Duration) -> AsyncLease:
        """Return a lease on the key in a compacted topic, which a `with` block acquires, renews and releases. See Lease."""
        return AsyncLease(self._transport, self._topic.name, self._key, value, ttl)

    async def erase(
        self, *, purge: bool = False, idempotency_key: str | None = None, key_schema: SchemaVersion | None = None
    ) -> types.Erasure:
        """Remove all records of the key, which can then start again. They leave the files later: see Topic.wait_for_erasure.

        Args:
            purge: Remove them from the files immediately, which rewrites segments.
            idempotency_key: Random by default. Pass your own, so that repeating this call spares the records written in between.
        """
        path = f"/v1/topics/{segment('topic', self._topic.name)}/records"
        query = {"key": self._key, "purge": purge, "key_schema": key_schema}
        request = Request("DELETE", path, query, headers=[idempotency_header(idempotency_key)])
        return cast("types.Erasure", await self._transport.call(request))

    def _keyed(self, message: Message) -> Message:
        require_message(message)
        if message.key is not None and to_bytes("key", message.key) != self._key:
            raise ValueError(f"a message has the key {message.key!r}: omit it, because Topic.key has chosen the key")
        return replace(message, key=self._key)

    def _with_key(self, options: ReadOptions) -> ReadOptions:
        if "key" in options:
            raise TypeError("key is not an option here, because Topic.key has chosen it")
        return {**options, "key": self._key}
