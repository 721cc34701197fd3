"""Writing, reading and administering one topic."""

from __future__ import annotations

import math
import warnings
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Literal, cast

from .._messages import (
    Headers,
    Key,
    Message,
    encode_message,
    encode_value,
    header_pairs,
    log_headers,
    placement,
    require_message,
    whole_number,
)
from .._reads import MAX_PAGE, ReadOptions, SearchOptions, plan_read
from .._records import Page, Record, WriteResult, record_fields
from .._requests import OMITTED, Request, fields, idempotency_header, names, segment, value_form
from .._responses import write_result
from .._retry import Retry
from .._times import Duration, Time, seconds
from .._writes import Acks, SchemaVersion, batch_request, key_query, public_result
from ..errors import BatchError, ChronikError, RequestTimeoutError
from .batch import write_batch
from .feed import AsyncFeed, AsyncRecords, followed, paged
from .key import AsyncKeyHandle, Operation
from .keys import AsyncKeys
from .producer import AsyncProducer

if TYPE_CHECKING:
    from typing import Unpack

    from .. import types
    from .transport import AsyncTransport, OnError


class AsyncTopic:
    """A topic, which need not exist yet. Get it with Client.topic."""

    def __init__(self, transport: AsyncTransport, name: str) -> None:
        self.name = name
        self._transport = transport
        self._path = "/v1/topics/" + segment("topic", name)
        self.keys = AsyncKeys(transport, name, self._path)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    def key(self, key: Key) -> AsyncKeyHandle:
        """Return the records of one key, without a request. A key that is None or empty is an error, and never means all keys."""
        return AsyncKeyHandle(self, key, self._transport)

    async def create(
        self, *, partitions: int | None = None, replication_factor: int | None = None, configs: Mapping[str, str | int | bool] | None = None
    ) -> types.Topic:
        """Create the topic, or raise ConflictError if it exists. With the outcome "unknown", it may be this call's."""
        body = fields(name=self.name, partitions=partitions, replication_factor=replication_factor, configs=_configs(configs))
        return cast("types.Topic", await self._transport.call(Request("POST", "/v1/topics", body=body, idempotent=True)))

    async def ensure(
        self, *, partitions: int | None = None, replication_factor: int | None = None, configs: Mapping[str, str | int | bool] | None = None
    ) -> types.Topic:
        """Create the topic if it is missing. Raise ConflictError if it exists with other settings."""
        body = fields(partitions=partitions, replication_factor=replication_factor, configs=_configs(configs))
        return cast("types.Topic", await self._transport.call(Request("PUT", self._path, body=body)))

    async def describe(self) -> types.Topic:
        """Return the topic's settings."""
        return cast("types.Topic", await self._transport.call(Request("GET", self._path)))

    async def alter(self, configs: Mapping[str, str | int | bool | None]) -> types.Topic:
        """Change the named configs. None resets one to its default."""
        request = Request("PATCH", self._path, body=fields(configs=_configs(configs)), idempotent=True)
        return cast("types.Topic", await self._transport.call(request))

    async def add_partitions(self, count: int, *, force: bool = False) -> types.Topic:
        """Raise the number of partitions to `count`. A compacted topic requires `force`, because its keys move."""
        request = Request("POST", self._path + "/partitions", body=fields(count=count, force=force), idempotent=True)
        return cast("types.Topic", await self._transport.call(request))

    async def partitions(self) -> list[types.Partition]:
        """Return the leader, the replicas and the offsets of each partition."""
        return cast("list[types.Partition]", (await self._transport.call(Request("GET", self._path + "/partitions")))["partitions"])

    async def trim(self, partition: int, before: int) -> None:
        """Delete the records of a partition that have an offset below `before`."""
        await self._transport.call(Request("DELETE", self._records_path(partition), {"before": whole_number("before", before)}))

    async def delete(self) -> None:
        """Delete the topic and its records."""
        await self._transport.delete(Request("DELETE", self._path))

    async def erasure(self, erasure_id: str) -> types.Erasure:
        """Return the progress of KeyHandle.erase."""
        request = Request("GET", f"{self._path}/erasures/{segment('erasure_id', erasure_id)}")
        return cast("types.Erasure", await self._transport.call(request))

    async def wait_for_erasure(self, erasure_id: str, *, timeout: Duration = math.inf) -> types.Erasure:
        """Return when the erased records have left all files, or raise RequestTimeoutError with what still has them.

        Without `purge`, or with restore points, that can take days.
        """
        retry = Retry(seconds("timeout", timeout), first=0.1, longest=10)
        while (erasure := await self.erasure(erasure_id))["state"] != "done":
            pause = retry.next_pause()
            if pause is None:
                remaining = "; ".join(holder["detail"] for holder in erasure["remaining"])
                raise RequestTimeoutError(f"erasure {erasure_id} is still pending: {remaining}", code="timeout", retryable=True)
            await self._transport.pause(pause)
        return erasure

    async def write(
        self,
        value: object,
        key: Key | None = None,
        *,
        headers: Headers | None = None,
        partition: int | None = None,
        timestamp: Time | None = None,
        delay: Duration | None = None,
        deliver_at: Time | None = None,
        content_type: str | None = None,
        idempotency_key: str | None = None,
        expect_offset: int | None = None,
        expect_key_offset: int = OMITTED,
        ttl: Duration | None = None,
        close: bool = False,
        acks: Acks | None = None,
        schema: SchemaVersion | None = None,
        key_schema: SchemaVersion | None = None,
        traceparent: str | None = None,
    ) -> WriteResult:
        """Store one record, once, however often the request is retried. Message describes the record's fields.

        Args:
            content_type: Stored in the header "content-type". Text and JSON have theirs by default.
            idempotency_key: Random by default. Pass your own to make repeating this call safe too.
            expect_offset: Raise PreconditionFailedError unless the record gets this offset. Requires `partition`.
            expect_key_offset: Raise PreconditionFailedError unless the key's last record has this offset, or with -1,
                unless it has none. None is an error. The result has the offset for the next write.
            ttl: The key expires this much later: its value in a compacted topic, and otherwise its whole history.
            close: End the key's stream with this record. Followers end, and later writes raise StreamClosedError.
            acks: When the node responds. The default is "all".
            schema: The version of the topic's schema that encodes the value, which must be JSON.
            key_schema: The same for the key, which must be JSON text.
            traceparent: Overrides that of the client.
        """
        key_options = key_query(ttl, expect_key_offset, close=close)
        query = {"expect_offset": expect_offset, "acks": acks, "schema": schema, "key_schema": key_schema, **key_options}
        message = Message(value, key, headers=headers, timestamp=timestamp, delay=delay, deliver_at=deliver_at)
        if value is None:  # the body of a single write cannot be null
            if content_type is not None:
                message.headers = [*header_pairs(headers), ("content-type", content_type)]
            request = batch_request(
                self._path,
                [encode_message(message, self._transport.encode)],
                {**query, "partition": partition},
                idempotency_key,
                traceparent,
            )
            with self._transport.sending(request, self.name):
                result = public_result((await write_batch(self._transport, request, 1))[0], self.name)
                if isinstance(result, ChronikError):
                    raise result
            return result
        message.partition = partition
        body, default_type = encode_value(value, self._transport.encode)
        lines = [idempotency_header(idempotency_key), *log_headers(key, headers)]
        request = Request(
            "POST",
            self._path + "/records",
            {**query, **placement(message)},
            body,
            content_type or default_type,
            lines,
            traceparent,
            idempotent=True,
        )
        with self._transport.sending(request, self.name):
            return write_result(await self._transport.call(request), self.name)

    async def write_batch(
        self,
        messages: Iterable[Message],
        *,
        partition: int | None = None,
        idempotency_key: str | None = None,
        expect_offset: int | None = None,
        expect_key_offset: int = OMITTED,
        ttl: Duration | None = None,
        close: bool = False,
        acks: Acks | None = None,
        schema: SchemaVersion | None = None,
        key_schema: SchemaVersion | None = None,
        traceparent: str | None = None,
    ) -> list[WriteResult]:
        """Store up to 10,000 records with one request, each once. The options are those of write().

        A batch is not atomic: BatchError means that only some records are stored. If a partition gets more than 3,000
        records or the topic's max.message.bytes, a retry can change their order. A producer has no such limit.

        With `expect_key_offset` or `close`, it is atomic. Its records must then have one key, and fit into max.message.bytes together.
        """
        key_options = key_query(ttl, expect_key_offset, close=close)
        lines = []
        for message in messages:
            require_message(message)
            if message.topic not in (None, self.name):
                raise ValueError(f"a message names the topic {message.topic!r}: use Client.transaction to write to several topics")
            lines.append(encode_message(message, self._transport.encode))
        if not lines:
            if expect_key_offset is not OMITTED or close:
                raise ValueError(f"{'close' if close else 'expect_key_offset'} requires at least one message")
            return []
        query = {"partition": partition, "expect_offset": expect_offset, "acks": acks, "schema": schema, "key_schema": key_schema}
        request = batch_request(self._path, lines, {**query, **key_options}, idempotency_key, traceparent)
        with self._transport.sending(request, self.name, len(lines)):
            results = [public_result(result, self.name) for result in await write_batch(self._transport, request, len(lines))]
            if errors := [result for result in results if isinstance(result, ChronikError)]:
                raise BatchError(f"{len(errors)} of {len(results)} records failed, the first with {errors[0]}", results=results)
        return cast("list[WriteResult]", results)

    def producer(
        self,
        *,
        linger: Duration = 0.005,
        max_batch_records: int = 3000,
        max_batch_bytes: int = 512 << 10,
        max_buffer_bytes: int = 16 << 20,
        acks: Acks | None = None,
        schema: SchemaVersion | None = None,
        key_schema: SchemaVersion | None = None,
        on_error: OnError | None = None,
        stop_on_failure: bool = False,
    ) -> AsyncProducer:
        """Return a producer, which collects records and writes them in batches.

        Args:
            linger: How long a record waits for others.
            max_batch_records: The most records of a request. More than 3,000 has no effect.
            max_batch_bytes: The size of a request. A larger record is sent alone.
            max_buffer_bytes: The size of unacknowledged records at which send() waits.
            on_error: Gets the first error of each batch that has failed, and must not wait for the producer. The default
                is the client's.
            stop_on_failure: Stop for good when a record that send() has accepted fails, so that no later batch is stored.
        """
        return AsyncProducer(
            self._transport,
            self.name,
            self._path,
            {"acks": acks, "schema": schema, "key_schema": key_schema},
            linger=linger,
            max_batch_records=max_batch_records,
            max_batch_bytes=max_batch_bytes,
            max_buffer_bytes=max_buffer_bytes,
            on_error=self._transport.listener(on_error),
            stop_on_failure=stop_on_failure,
        )

    def read(self, start: Time = "earliest", *, page_size: int = MAX_PAGE, **options: Unpack[ReadOptions]) -> AsyncRecords:
        """Iterate over the records from `start` to the end of the topic. See ReadOptions."""
        read = plan_read(self.name, self._path, start, options, page_size)
        return AsyncRecords(read, paged(self._transport, read))

    def pages(self, start: Time = "earliest", *, page_size: int = MAX_PAGE, **options: Unpack[ReadOptions]) -> AsyncFeed[Page]:
        """Like read(), but iterate over pages of up to `page_size` records. A page can be empty."""
        return paged(self._transport, plan_read(self.name, self._path, start, options, page_size))

    def search(self, where: str, start: Time = "earliest", *, page_size: int = MAX_PAGE, **options: Unpack[SearchOptions]) -> AsyncRecords:
        """Iterate over the records for which a CEL expression is true. The iterator's `stats` count those on which it failed."""
        return self.read(start, where=where, page_size=page_size, **options)

    def follow(self, start: Time = "latest", *, on_error: OnError | None = None, **options: Unpack[ReadOptions]) -> AsyncRecords:
        """Iterate over records as they are written, and reconnect without a gap or a duplicate. See ReadOptions.

        "latest" is the end of the topic at the first iteration, or when a `with` block is entered. Temporary errors
        are retried without limit, and passed to `on_error`, by default the client's.
        """
        read = plan_read(self.name, self._path, start, options)
        return AsyncRecords(read, followed(self._transport, read, self._transport.listener(on_error)))

    async def get_record(
        self, partition: int, offset: int, *, decode: bool = False, isolation: Literal["read_committed", "read_uncommitted"] | None = None
    ) -> Record:
        """Return one record, or raise NotFoundError."""
        path = f"{self._records_path(partition)}/{whole_number('offset', offset)}"
        query = {"format": "json", "value": value_form(decode), "isolation": isolation}
        wire = await self._transport.call(Request("GET", path, query, decoded=decode))
        return Record(*record_fields(wire, self.name))

    async def sign(
        self,
        operation: Operation = "read",
        *,
        partition: int | None = None,
        key: str | None = OMITTED,
        where: str | None = None,
        expires_in: Duration | None = None,
        schema: SchemaVersion | None = None,
        keep_headers: str | Sequence[str] | None = None,
        idempotency_header: str | None = None,
        success_status: int | None = None,
    ) -> types.SignedURL:
        """Return a URL that allows one operation without credentials, by default for an hour. It begins with this client's address.

        For the records of one user, call `topic.key(user_id).sign()`, which fails if the key is missing.

        Args:
            keep_headers: For "write", store these request headers in the record, with their names in lower case.
            idempotency_header: For "write", require and keep this request header, and store only one record for each of its values.
            success_status: For "write", respond with 200, 201, 202 or 204. Some senders retry unless they get 200.
        """
        if key is None:
            warnings.warn("sign(key=None) allows the records of every key: use topic.key(key).sign(), or omit key", stacklevel=2)
        elif key is not OMITTED and not isinstance(key, str):
            raise TypeError(f"key must be a str, not {type(key).__name__}")
        signed = await self._transport.sign(
            expires_in,
            topic=self.name,
            operation=operation,
            partition=partition,
            key=None if key is OMITTED else key,
            keep_headers=None if keep_headers is None else names(keep_headers),
            idempotency_header=idempotency_header,
            success_status=success_status,
            where=where,
            schema=None if schema is None else str(schema),
        )
        return cast("types.SignedURL", signed)

    def _records_path(self, partition: int) -> str:
        return f"{self._path}/partitions/{whole_number('partition', partition)}/records"


def _configs(configs: Mapping[str, str | int | bool | None] | None) -> dict[str, str | None] | None:
    if configs is None:
        return None
    return {name: value if value is None or isinstance(value, str) else str(value).lower() for name, value in configs.items()}
