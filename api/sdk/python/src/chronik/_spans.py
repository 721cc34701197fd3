"""The client's spans, by OpenTelemetry's messaging conventions. Only _tracing imports this module at run time."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import TYPE_CHECKING
from urllib.parse import quote, unquote

from opentelemetry import baggage, context, trace
from opentelemetry.context import Context
from opentelemetry.trace import Link, SpanKind, Status, StatusCode
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from .errors import ChronikError

if TYPE_CHECKING:
    from ._records import Record

_MAX_LINKS = 128
_MAX_BAGGAGE = 1024  # the bytes that the server stores in a record
_W3C = TraceContextTextMapPropagator()  # the server reads this format, whichever one the application uses


class Operation:
    """A span in progress. In a `with` block it is current, and it ends with the block and its exception."""

    def __init__(self, span: trace.Span, base: Context | None, *, writes: bool) -> None:
        self._span = span
        self._writes = writes
        self._context = trace.set_span_in_context(span, base)  # without a base, it keeps the caller's baggage

    def __enter__(self) -> None:
        self._token = context.attach(self._context)

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        context.detach(self._token)
        self.end(error if isinstance(error, Exception) else None)

    def headers(self) -> dict[str, str]:
        return _inject(self._context)

    def link(self, other: Operation) -> None:
        if hasattr(self._span, "add_link"):  # since OpenTelemetry 1.23
            self._span.add_link(other._span.get_span_context())

    def set_outcome(self, outcome: str) -> None:
        self._span.set_attribute("chronik.outcome", outcome)

    def fail(self, error: BaseException, stack: str | None = None) -> None:
        self._span.set_attribute("error.type", error.code if isinstance(error, ChronikError) else type(error).__qualname__)
        try:
            message = str(error)
        except Exception:  # tracing must not change what happens to the job
            self._span.set_status(Status(StatusCode.ERROR))
            return
        self._span.set_status(Status(StatusCode.ERROR, message.encode(errors="replace").decode()))
        self._span.record_exception(error, {"exception.stacktrace": stack} if stack else None)

    def end(self, error: BaseException | None = None) -> None:
        if self._writes and isinstance(error, ChronikError) and error.status == 412:  # the caller has asked for this outcome
            self.set_outcome(error.code)
        elif error is not None:
            self.fail(error)
        self._span.end()


class Spans:
    """Starts spans with the application's tracer provider. A parent or a link is given as its trace headers."""

    def __init__(self) -> None:
        self._tracer = trace.get_tracer("chronik")

    def detached(self) -> AbstractContextManager[None]:
        return _attached(trace.set_span_in_context(trace.INVALID_SPAN))

    def uninstrumented(self) -> AbstractContextManager[None]:
        return _attached(context.set_value(getattr(context, "_SUPPRESS_INSTRUMENTATION_KEY", "suppress_instrumentation"), True))

    def create(self, topic: str) -> tuple[dict[str, str], Operation | None]:
        """Return the trace headers of a producer's record, and its span if the caller's span is recorded."""
        if not trace.get_current_span().is_recording():
            return _inject(None), None
        operation = self._start("create", topic, None, {})
        return operation.headers(), operation

    def send(self, topic: str | None, count: int | None) -> Operation:
        return self._start("send", topic, None, {"messaging.batch.message_count": count})

    def send_batch(self, topic: str, count: int, parent: Mapping[str, str], origins: Iterable[Mapping[str, str]]) -> Operation:
        links = () if parent else _links(origins)
        # Each record has the baggage of its own caller.
        return self._start("send", topic, _extract(parent), {"messaging.batch.message_count": count}, links, base=baggage.clear())

    def process(self, record: Record, parent: Mapping[str, str], group: str, delivery: int | None) -> Operation:
        attributes: dict[str, str | int | None] = {
            "messaging.consumer.group.name": group,
            "messaging.destination.partition.id": str(record.partition),
            "messaging.kafka.offset": record.offset,
            "chronik.delivery": delivery,
        }
        return self._start("process", record.topic, _extract(parent), attributes, base=_with_baggage(parent.get("baggage", "")))

    def process_batch(self, records: Sequence[Record], origins: Iterable[Mapping[str, str]], group: str) -> Operation:
        topics = {record.topic for record in records}
        attributes: dict[str, str | int] = {"messaging.consumer.group.name": group, "messaging.batch.message_count": len(records)}
        return self._start("process", topics.pop() if len(topics) == 1 else None, Context(), attributes, _links(origins))

    def _start(
        self,
        name: str,
        topic: str | None,
        parent: Context | None,
        more: Mapping[str, str | int | None],
        links: Sequence[Link] = (),
        *,
        base: Context | None = None,
    ) -> Operation:
        attributes = {
            "messaging.system": "chronik",
            "messaging.operation.name": name,
            "messaging.operation.type": name,
            "messaging.destination.name": topic,
            **more,
        }
        kind = SpanKind.CONSUMER if name == "process" else SpanKind.PRODUCER
        known = {key: value for key, value in attributes.items() if value is not None}
        span = self._tracer.start_span(f"{name} {topic}" if topic else name, parent, kind, known, links)
        return Operation(span, base, writes=name != "process")


@contextmanager
def _attached(current: Context) -> Iterator[None]:
    token = context.attach(current)
    try:
        yield
    finally:
        context.detach(token)


def _inject(source: Context | None) -> dict[str, str]:
    headers: dict[str, str] = {}
    _W3C.inject(headers, source)
    # OpenTelemetry's propagator writes a space as "+" and reads "+" as a space, unlike the standard and other languages.
    for name, value in baggage.get_all(source).items():
        entry = f"{quote(name, safe='', errors='replace')}={quote(str(value), safe='', errors='replace')}"
        longer = f"{headers['baggage']},{entry}" if "baggage" in headers else entry
        if len(longer) <= _MAX_BAGGAGE:
            headers["baggage"] = longer
    return headers


def _with_baggage(text: str) -> Context:
    """Add a record's baggage to the current context."""
    current = context.get_current()
    for entry in text.split(",") if len(text) <= 8192 else ():  # the limit of the standard
        name, found, value = entry.partition(";")[0].partition("=")
        if found and name.strip():
            current = baggage.set_baggage(unquote(name.strip()), unquote(value.strip()), current)
    return current


def _extract(headers: Mapping[str, str]) -> Context:
    return _W3C.extract(headers, Context())


def _links(origins: Iterable[Mapping[str, str]]) -> list[Link]:
    links: dict[str, Link] = {}
    for headers in origins:
        if "traceparent" in headers and headers["traceparent"] not in links:
            target = trace.get_current_span(_extract(headers)).get_span_context()
            if target.is_valid:
                links[headers["traceparent"]] = Link(target)
            if len(links) == _MAX_LINKS:
                break
    return list(links.values())
