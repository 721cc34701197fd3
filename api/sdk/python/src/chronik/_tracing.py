"""Decides which trace a request or a record belongs to. OpenTelemetry is loaded only if the application has set it up."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._records import Record
    from ._spans import Operation, Spans


@dataclass(frozen=True, slots=True)
class Origin:
    """The trace headers of a producer's record, and its span if it has one."""

    headers: Mapping[str, str]
    operation: Operation | None = None


class Tracing:
    """A client's use of OpenTelemetry, which the application may set up after it has created the client."""

    def __init__(self, *, enabled: bool) -> None:
        self._enabled = enabled
        self._spans: Spans | None = None

    def spans(self) -> Spans | None:
        """Return what creates the client's spans, or None if it creates none."""
        return self._load() if "opentelemetry.trace" in sys.modules and self._enabled else None

    def _load(self) -> Spans | None:
        if self._spans is not None:
            return self._spans
        api = sys.modules.get("opentelemetry.trace")
        # Many libraries import the API. Without a provider, its public function reads the environment, which is too slow for each record.
        if api is None or getattr(api, "_TRACER_PROVIDER", True) is None or not hasattr(api, "get_tracer_provider"):
            return None
        if not isinstance(api.get_tracer_provider(), api.ProxyTracerProvider):
            from ._spans import Spans

            self._spans = Spans()
        return self._spans

    def detached(self) -> AbstractContextManager[None]:
        """Leave the current trace, which a background task has inherited from whoever started it."""
        spans = self._load()
        return spans.detached() if spans else nullcontext()

    def uninstrumented(self) -> AbstractContextManager[None]:
        """Keep the instrumentation of httpx from adding a span, and from replacing the request's trace headers."""
        spans = self._load()
        return spans.uninstrumented() if spans else nullcontext()

    def process(self, record: Record, group: str, delivery: int | None = None) -> Operation | None:
        """Start the span of a handler."""
        spans = self.spans()
        return spans.process(record, trace_headers(record.headers), group, delivery) if spans else None

    def process_batch(self, records: Sequence[Record], group: str) -> Operation | None:
        """Start the span of a loop's body."""
        spans = self.spans()
        return spans.process_batch(records, (trace_headers(record.headers) for record in records), group) if spans else None


def trace_headers(headers: Iterable[tuple[str, bytes | None]]) -> dict[str, str]:
    """Return a record's trace context and baggage. As on the server, the first header of a name counts, in any case."""
    found: dict[str, str] = {}
    for name, value in headers:
        if name.lower() in ("traceparent", "tracestate", "baggage"):
            found.setdefault(name.lower(), (value or b"").decode(errors="replace"))
    return found


def shared_trace(origins: Sequence[Origin], count: int) -> Mapping[str, str]:
    """Return the trace context of the first of `count` records, if all of them belong to its trace."""
    traces = {origin.headers["traceparent"][3:35] for origin in origins}
    if len(origins) != count or len(traces) != 1:
        return {}
    shared = {name: value for name, value in origins[0].headers.items() if name != "baggage"}
    # A record's header may be any bytes, but a request's may not.
    return {name: value for name, value in shared.items() if len(value) <= 512 and value.isascii() and value.isprintable()}
