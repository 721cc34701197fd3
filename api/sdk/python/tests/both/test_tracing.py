import pytest
from opentelemetry import baggage, context, trace
from opentelemetry.instrumentation.httpx import HTTPXClientInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

import chronik
from chronik import Message
from chronik._async import runtime

CHOSEN = f"00-{'1' * 32}-{'2' * 16}-01"


@pytest.fixture
def spans(monkeypatch, patch):
    """Set up OpenTelemetry, also for httpx. Return a function for the finished spans whose names have a prefix."""
    patch("queue", "POLL_WAIT", 0.05)
    provider, exporter = TracerProvider(shutdown_on_exit=False), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "_TRACER_PROVIDER", provider)
    HTTPXClientInstrumentor().instrument()
    yield lambda prefix="": [span for span in exporter.get_finished_spans() if span.name.startswith(prefix)]
    HTTPXClientInstrumentor().uninstrument()


def span(name):
    return trace.get_tracer("test").start_as_current_span(name)


async def stored_traces(topic):
    return [record.traceparent and int(record.traceparent[3:35], 16) async for record in topic.read()]


async def test_writes_continue_the_trace(topic, spans):
    remote = trace.SpanContext(7, 8, True, trace.TraceFlags(1), trace.TraceState([("a", "b")]))
    with trace.use_span(trace.NonRecordingSpan(remote)):
        await topic.keys.put("k", 1)
        await topic.keys.delete("k")
        await topic.write(1, "k")
        await topic.write(None, "k")
        await topic.write_batch([Message(1, "k")])
        async with topic.producer() as producer:
            await producer.send(1, "k")
    assert [(s.name, s.kind, s.parent.span_id) for s in spans()] == [(f"send {topic.name}", trace.SpanKind.PRODUCER, 8)] * 6
    assert await stored_traces(topic) == [7] * 6
    assert {record.header("tracestate") async for record in topic.read()} == {"a=b"}


async def test_transaction_sends_its_context_outside_the_body_that_identifies_it(connect, proxy, name, spans):
    for _ in range(2):
        await connect(proxy.url).transaction([Message(1, topic=name)], id=name)
    first, second = proxy.seen
    assert [int(exchange.headers["traceparent"][36:52], 16) for exchange in proxy.seen] == [
        s.context.span_id for s in spans(f"send {name}")
    ]
    assert first.body == second.body


@pytest.mark.parametrize("timeout", [None, 600])
async def test_each_attempt_is_in_the_trace_of_the_write(connect, proxy, topic, spans, timeout):
    queue, stop = connect(proxy.url).queue(topic.name), runtime.Event()
    await queue.ensure(topic.name, backoff_ms=[])
    with span("request") as request:
        await topic.write("x")
    verdicts = [KeyError(), chronik.Postpone(0), chronik.Release(), None]

    async def handle(job):
        with span("inner"):
            pass
        if not verdicts:
            return stop.set()
        if verdict := verdicts.pop(0):
            raise verdict
        return await job.release()

    with span("startup"):
        await queue.work(handle, timeout=timeout, stop=stop)
    attempts = spans(f"process {topic.name}")
    assert [(s.attributes["chronik.outcome"], s.attributes.get("error.type"), s.status.is_ok) for s in attempts] == [
        ("released", "KeyError", False),
        ("postponed", None, True),
        ("released", "Release", False),
        ("released", "Release", False),
        ("accepted", None, True),
    ]
    assert {s.context.trace_id for s in attempts} == {request.context.trace_id}
    assert [s.parent for s in spans("inner")] == [s.context for s in attempts]
    assert (spans("POST"), {exchange.headers["traceparent"] for exchange in proxy.requests("POST")}) == ([], {None})


async def test_time_limit_fails_the_span(client, topic, spans):
    await topic.write("x")
    stop = runtime.Event()
    await client.queue(topic.name).work(lambda _: stop.wait(), topics=topic.name, timeout=0.01, stop=stop, on_error=lambda _: stop.set())
    (attempt,) = spans("process")
    assert (attempt.attributes["chronik.outcome"], attempt.status.is_ok) == ("timeout", False)


async def test_producer_keeps_traces_apart(topic, spans):
    async with topic.producer(linger=600) as producer:
        for _ in range(130):
            with span("request"):
                await producer.send(0)
        await producer.send("no trace")
    (send,) = spans("send")
    assert await stored_traces(topic) == [s.context.trace_id for s in (*spans("request"), send)]
    assert (send.parent, len(send.links), send.dropped_links) == (None, 128, 0)
    assert [s.links[0].context for s in spans("create")] == [send.context] * 130


async def test_batch_of_one_trace_is_its_child_and_shows_lost_records(topic, spans):
    seen = []
    with span("request"), pytest.raises(chronik.InvalidRequestError):
        async with topic.producer(linger=600, on_error=lambda _: seen.append(trace.get_current_span())) as producer:
            with pytest.raises(TypeError):
                await producer.send(object())
            await producer.send(0)
            await producer.send(1, timestamp=2**62)
    await producer._sender.join()
    assert [s.status.is_ok for s in spans("create")] == [False, True, False]
    assert (spans("send")[0].parent.span_id, seen) == (spans("create")[1].context.span_id, [trace.INVALID_SPAN])


async def test_record_without_a_context_gets_none_from_the_function(connect, node, topic):
    async with connect(node.url, traceparent=lambda: current).topic(topic.name).producer(linger=600) as producer:
        current = None
        await producer.send(0)
        current = CHOSEN
        await producer.send(1)
    assert [record.traceparent async for record in topic.read()] == [None, CHOSEN]


@pytest.mark.parametrize("option", [CHOSEN, lambda: CHOSEN])
async def test_traceparent_option_wins(client, name, spans, option):
    topic = client.with_options(traceparent=option).topic(name)
    with span("request"):
        await topic.write(0)
        async with topic.producer() as producer:
            await producer.send(1)
    assert await stored_traces(topic) == [int("1" * 32, 16)] * 2


async def test_tracing_can_be_turned_off(connect, node, name, spans):
    client, stop = connect(node.url, tracing=False), runtime.Event()
    with span("request"):
        async with client.topic(name).producer() as producer:
            await producer.send(1)
    await client.queue(name).work(lambda _: stop.set(), topics=name, stop=stop)
    assert ([s.name for s in spans()], await stored_traces(client.topic(name))) == (["request"], [None])


async def test_groups(client, topic, spans):
    await topic.write_batch([Message(1, headers={"Traceparent": CHOSEN}), Message(0, headers={"traceparent": b"\xff"})])
    current = []
    with span("startup"), pytest.raises(ZeroDivisionError):
        await client.group(topic.name).consume(topic.name, lambda record: (current.append(trace.get_current_span()), 1 / record.json()))
    async with client.group(topic.name + "b").batches(topic.name) as batches:
        await anext(batches)
    good, bad, batch = spans("process")
    assert [s.context for s in current] == [good.context, bad.context]
    assert (good.parent.span_id, bad.parent, bad.attributes["error.type"]) == (int("2" * 16, 16), None, "ZeroDivisionError")
    assert ([link.context.span_id for link in batch.links], spans("POST")) == ([good.parent.span_id], [])
    assert good.attributes == {
        "messaging.system": "chronik",
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.destination.name": topic.name,
        "messaging.destination.partition.id": "0",
        "messaging.consumer.group.name": topic.name,
        "messaging.kafka.offset": 0,
        "chronik.outcome": "accepted",
    }


async def test_baggage_of_each_write_reaches_its_handler(connect, proxy, topic, spans):
    async def write(send, value):
        token = context.attach(baggage.set_baggage("large", "x" * 1024, baggage.set_baggage("tenant", value)))
        await send(value)
        context.detach(token)

    await write(topic.write, "a b+c")
    async with topic.producer() as producer:
        await write(producer.send, "\u00e9,")
        await producer.send("none")
    queue, stop, seen = connect(proxy.url).queue(topic.name), runtime.Event(), []
    await queue.ensure(topic.name)

    async def handle(_):
        seen.append(dict(baggage.get_all()))
        if len(seen) == 3:
            stop.set()

    await queue.work(handle, stop=stop)
    assert sorted(seen, key=str) == [{"tenant": "a b+c"}, {"tenant": "\u00e9,"}, {}]


async def test_failed_condition_is_no_error(topic, spans):
    with pytest.raises(chronik.ChronikError):
        await topic.write(1, partition=0, expect_offset=5)
    assert [(s.status.is_ok, s.attributes["chronik.outcome"]) for s in spans("send")] == [(True, "offset_conflict")]
