"""The entry point of the library."""

from __future__ import annotations

import copy
import uuid
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

from .._config import CA, connection, header_value
from .._encoding import Encoder, text_encoder
from .._messages import Message, dump_json, encode_message, encode_value
from .._requests import Request
from .._times import Duration, seconds
from .._tracing import Tracing
from ..errors import ChronikError
from . import runtime
from .connections import AsyncConnections
from .group import AsyncGroup
from .queue import AsyncQueue
from .schedule import AsyncSchedule
from .schemas import AsyncSchemas
from .topic import AsyncTopic
from .transactions import AsyncTransactions
from .transport import AsyncTransport, OnError, Token, Traceparent

if TYPE_CHECKING:
    import httpx

    from .. import types
    from .._writes import SchemaVersion
    from .member import AsyncGroupBatch


class AsyncClient(runtime.Closable):
    """A connection to a Chronik cluster. Create one, and share it between threads, tasks and event loops.

    Args:
        servers: The HTTP addresses of one or more nodes, as a list or separated by commas. If this is omitted, the
            defaults come from CHRONIK_SERVER (or http://localhost:8080), CHRONIK_CA, CHRONIK_TOKEN or
            CHRONIK_TOKEN_FILE, CHRONIK_USER, and CHRONIK_PASSWORD or CHRONIK_PASSWORD_FILE.
        token: An API token or a JWT, or a function that returns one for each request.
        user: A user's name, together with `password`.
        ca: The certificates of a private CA, as PEM text or a path. For a client certificate, pass an ssl.SSLContext.
            The default is the CAs of the system and of certifi.
        timeout: The limit for one attempt, in addition to a long poll's wait. For a stream, it is the longest silence,
            so keep it above the 15 seconds between heartbeats.
        retry_for: For how long one call retries temporary errors. 0 turns retries off. In a web request, use
            `timeout=2, retry_for=5`, because the defaults outlast the timeouts of web servers.
        traceparent: The W3C trace context of each request, or a function that returns it. It overrides OpenTelemetry's.
        tracing: If the application has set up OpenTelemetry, trace writes and handlers. False turns that off.
        headers: Additional HTTP headers for each request.
        on_error: The default for streams, producers, consumers and workers. Without one, their errors are logged.
        encoder: Returns the JSON, as str or bytes, of each value that is not bytes, a str or None. See JSONEncoder.
        transport: Replaces the transport of httpx, for example in a test.

    As in the CLI, HTTPS_PROXY, HTTP_PROXY and NO_PROXY apply, except to loopback addresses and to credentials without TLS.
    """

    def __init__(
        self,
        servers: str | Sequence[str] | None = None,
        *,
        token: Token | None = None,
        user: str | None = None,
        password: str | None = None,
        ca: CA | None = None,
        timeout: Duration = 30,
        retry_for: Duration = 60,
        traceparent: Traceparent | None = None,
        headers: Mapping[str, str] | None = None,
        on_error: OnError | None = None,
        tracing: bool = True,
        encoder: Encoder | None = None,
        transport: httpx.AsyncBaseTransport | None = None,
    ) -> None:
        if callable(token):
            runtime.check_callback("token", token)
        if on_error is not None:
            runtime.check_callback("on_error", on_error)
        self._transport = AsyncTransport(
            AsyncConnections(connection(servers, token, user, password, ca), transport),
            token=token,
            timeout=seconds("timeout", timeout, positive=True),
            retry_for=seconds("retry_for", retry_for),
            traceparent=traceparent,
            headers=headers or {},
            on_error=on_error,
            encode=text_encoder(encoder),
            tracing=Tracing(enabled=tracing),
        )
        self.schemas = AsyncSchemas(self._transport)
        self.transactions = AsyncTransactions(self._transport)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({','.join(self._transport.connections.routes.servers)!r})"

    def with_options(
        self, *, timeout: Duration | None = None, retry_for: Duration | None = None, traceparent: Traceparent | None = None
    ) -> AsyncClient:
        """Return a client with other options, as in `client.with_options(timeout=2).topic("t").write(value)`.

        This is cheap. The two clients share their connections, so closing either closes both.
        """
        other = copy.copy(self)
        transport = other._transport = self._transport.copy()
        if timeout is not None:
            transport.timeout = seconds("timeout", timeout, positive=True)
        if retry_for is not None:
            transport.retry_for = seconds("retry_for", retry_for)
        if traceparent is not None:
            transport.traceparent = traceparent
        other.schemas, other.transactions = AsyncSchemas(transport), AsyncTransactions(transport)
        return other

    def topic(self, name: str) -> AsyncTopic:
        """Return a topic, without a request."""
        return AsyncTopic(self._transport, name)

    def group(self, name: str) -> AsyncGroup:
        """Return a consumer group, without a request."""
        return AsyncGroup(self._transport, name)

    def queue(self, name: str) -> AsyncQueue:
        """Return a work queue, without a request."""
        return AsyncQueue(self._transport, name)

    def schedule(self, name: str) -> AsyncSchedule:
        """Return a schedule, without a request."""
        return AsyncSchedule(self._transport, name)

    def topics(self, prefix: str | None = None) -> AsyncIterator[types.Topic]:
        """Iterate over the topics."""
        return self._transport.items("/v1/topics", "topics", {"prefix": prefix})

    def groups(self, prefix: str | None = None) -> AsyncIterator[types.GroupSummary]:
        """Iterate over the consumer groups."""
        return self._transport.items("/v1/groups", "groups", {"prefix": prefix})

    def queues(self, prefix: str | None = None) -> AsyncIterator[types.Queue]:
        """Iterate over the work queues."""
        return self._transport.items("/v1/queues", "queues", {"prefix": prefix})

    def schedules(self, prefix: str | None = None, *, topic: str | None = None) -> AsyncIterator[types.Schedule]:
        """Iterate over the schedules, or those that write to `topic`."""
        return self._transport.items("/v1/schedules", "schedules", {"prefix": prefix, "topic": topic})

    async def transaction(
        self,
        messages: Iterable[Message],
        *,
        id: str | None = None,
        commit: AsyncGroupBatch | None = None,
        schema: SchemaVersion | None = None,
        key_schema: SchemaVersion | None = None,
        traceparent: str | None = None,
    ) -> types.TransactionResult:
        """Write messages to their topics, all or none, once.

        Args:
            id: Random by default. Pass your own to make repeating this call safe too.
            commit: A batch of Group.batches to commit in the same transaction, which processes it exactly once. If the
                transaction fails, the batch stays uncommitted, and is delivered again.
        """
        envelope: dict[str, object] = {"id": str(uuid.uuid4()) if id is None else id}
        if commit is not None:
            envelope["commit"] = {"ack": commit._hand_over()}
        lines, topics = [], set()
        for message in messages:
            if not isinstance(message, Message):
                raise TypeError(f"messages must be Message objects, not {type(message).__name__}: write Message(value, topic=...)")
            if not message.topic:
                raise ValueError("each message of a transaction needs a topic")
            topics.add(message.topic)
            lines.append(encode_message(message, self._transport.encode, message.topic))
        body = dump_json(envelope)[:-1] + b',"produce":[' + b",".join(lines) + b"]}"
        query = {"schema": schema, "key_schema": key_schema}
        request = Request("POST", "/v1/transactions", query, body, traceparent=traceparent, idempotent=True)
        with self._transport.sending(request, topics.pop() if len(topics) == 1 else None, len(lines)):
            return cast("types.TransactionResult", await self._transport.call(request))

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, object] | None = None,
        body: object = None,
        headers: Mapping[str, str] | None = None,
        traceparent: str | None = None,
        idempotent: bool | None = None,
    ) -> Any:
        """Call any route, and return the parsed JSON, the bytes of another format, or None for an empty response.

        `body` is encoded like a record's value. After an unknown outcome, only GET, HEAD, PUT, DELETE and requests with
        an Idempotency-Key are repeated, unless `idempotent` says otherwise.
        """
        if not path.startswith("/"):
            raise ValueError('path must begin with a slash, as in "/v1/cluster"')
        content, content_type = (None, None) if body is None else encode_value(body, self._transport.encode)
        lines = [(name, header_value(name, value)) for name, value in (headers or {}).items()]
        if idempotent is None and any(name.lower() == "idempotency-key" for name, _ in lines):
            idempotent = True
        return await self._transport.call(
            Request(method.upper(), path, query or {}, content, content_type, lines, traceparent, idempotent, raw=True)
        )

    async def close(self) -> None:
        """Flush and close the producers, leave the groups, and end all other calls with ClosedError.

        Raises the first failure of a producer that nobody has seen. The running jobs of a worker stay locked until their
        locks expire, so stop it first.
        """
        connections = self._transport.connections
        connections.closing = True
        failure = None
        try:
            connections.reaper.reap()
            for resource in list(connections.unfinished):
                try:
                    await resource.close()
                except ChronikError as error:
                    failure = failure or error
        finally:
            await connections.close()
        if failure is not None:
            raise failure
