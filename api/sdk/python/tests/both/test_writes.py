import json
import random
from datetime import UTC, datetime, timedelta

import pytest
from servers import Reply, lose_response, problem, reply
from waiting import AsyncWait

import chronik
from chronik import Message
from chronik._async import runtime

ALPHABET = 'a /:=,%+&"\\\n\r\x00\x7fé\u2028😀'


def random_data(rng):
    size = rng.choice([0, 1, 3, 40])
    return rng.randbytes(size) if rng.random() < 0.5 else "".join(rng.choices(ALPHABET, k=size))


def random_message(rng, topic):
    document = {"text": "".join(rng.choices(ALPHABET, k=5)), "numbers": [rng.getrandbits(64), -(2**63), rng.random(), 1e100], "none": None}
    headers = [("".join(rng.choices(ALPHABET, k=rng.randrange(4))), rng.choice([None, random_data(rng)])) for _ in range(rng.randrange(3))]
    value = rng.choice([None, document, 0, False, [], random_data(rng), random_data(rng)])
    return Message(value, rng.choice([None, random_data(rng)]), headers=headers, topic=topic)


def as_bytes(data):
    return data.encode() if isinstance(data, str) else data


@pytest.mark.parametrize("seed", [1, 2])
async def test_values_are_the_same_on_every_path(client, topic, seed):
    rng = random.Random(seed)
    messages = [random_message(rng, topic.name) for _ in range(30)]
    for message in messages:
        await topic.write(message.value, message.key, headers=message.headers)
    await topic.write_batch(messages)
    await client.transaction(messages)
    async with topic.producer() as producer:
        for message in messages:
            await producer.send(message.value, message.key, headers=message.headers)

    records = [record async for record in topic.read()]
    assert [record async for record in topic.follow("earliest", limit=len(records))] == records
    assert [record.value for record in records] == [record.value for record in records[:30]] * 4
    for message, record in zip(messages * 4, records, strict=True):
        assert record.key == as_bytes(message.key)
        assert [pair for pair in record.headers if pair[0] != "content-type"] == [(n, as_bytes(v)) for n, v in message.headers]
        if isinstance(message.value, (str, bytes)):
            assert record.value == as_bytes(message.value)
        else:
            assert record.json() == message.value


async def test_write_options(topic):
    moment = datetime(2020, 1, 2, 3, 4, 5, 6000, UTC)
    trace = "00-" + "1" * 32 + "-" + "2" * 16 + "-01"
    await topic.create(partitions=2)
    options = {"partition": 1, "timestamp": moment, "content_type": "image/png", "idempotency_key": "k", "traceparent": trace}
    first = await topic.write(b"x", expect_offset=0, delay=timedelta(minutes=1), **options)
    assert first == chronik.WriteResult(1, 0, 1577934245006, False, topic.name)
    record = await topic.get_record(1, 0)
    assert (record.header("content-type"), record.traceparent[:35]) == ("image/png", trace[:35])
    assert record.header("chronik-deliver-at").isdigit()
    for value in ("x", None):
        with pytest.raises(chronik.PreconditionFailedError) as caught:
            await topic.write(value, partition=1, expect_offset=0)
        assert caught.value.problem["current_offset"] == 1
    assert (await topic.write("x", acks="none")).offset == -1


@pytest.mark.parametrize(
    ("arguments", "kind"),
    [
        ({"value": [float("nan")]}, ValueError),
        ({"value": "\ud800"}, ValueError),
        ({"value": {1}}, TypeError),
        ({"value": "", "key": 17}, TypeError),
        ({"value": "", "headers": {"a": 1}}, TypeError),
        ({"value": "", "delay": -1}, ValueError),
    ],
)
async def test_wrong_arguments_fail_before_a_request(connect, proxy, arguments, kind):
    topic = connect(proxy.url).topic("t")
    for write in (topic.write, topic.producer().send):
        with pytest.raises(kind):
            await write(**arguments)
    assert proxy.seen == []


def store_only_first(error):
    """Store the first record of a batch, and report an error for the others."""

    def fault(exchange):
        records = json.loads(exchange.body)["records"]
        exchange.body = json.dumps({"records": records[:1]}).encode()
        del exchange.headers["Content-Length"]
        results = json.loads(exchange.forward().body)["results"] + [{"error": error}] * (len(records) - 1)
        return reply(207, {"results": results, "failed": len(records) - 1})

    return fault


async def test_batch_retries_temporary_failures(connect, proxy, topic):
    proxy.on("/batches", store_only_first(problem(503, "no_leader", retryable=True)), lose_response)
    results = await connect(proxy.url).topic(topic.name).write_batch(Message(n) for n in range(3))
    assert [(result.offset, result.duplicate) for result in results] == [(0, False), (1, True), (2, True)]
    assert [record.json() async for record in topic.read()] == [0, 1, 2]


async def test_batch_keeps_stored_results_and_unknown_outcomes(connect, proxy, name):
    unknown = problem(504, "outcome_unknown", retryable=True, outcome="unknown")
    proxy.on("/batches", store_only_first(unknown), reply(403, problem(403, "forbidden")))
    with pytest.raises(chronik.BatchError) as caught:
        await connect(proxy.url).topic(name).write_batch([Message(0), Message(1)])
    stored, failed = caught.value.results
    assert (stored.offset, failed.code, failed.outcome) == (0, "forbidden", "unknown")


async def test_batch_reports_a_rejected_record(topic):
    assert await topic.write_batch([]) == []
    with pytest.raises(chronik.BatchError) as caught:
        await topic.write_batch([Message("a"), Message("b", timestamp=2**62), Message("c")])
    assert [type(result) for result in caught.value.results] == [chronik.WriteResult, chronik.InvalidRequestError, chronik.WriteResult]


async def test_producer_keeps_order_through_faults(connect, proxy, topic):
    await topic.create(partitions=3)
    throttled = problem(429, "throttled", retryable=True)
    proxy.on("/batches", lose_response, store_only_first(throttled), Reply(502), lambda exchange: exchange.forward(), lose_response)
    async with connect(proxy.url).topic(topic.name).producer(max_batch_records=50, linger=600) as producer:
        deliveries = [await producer.send(n, key=str(n % 7)) for n in range(500)]
    records = [record async for record in topic.read()]
    for key in range(7):
        assert [record.json() for record in records if record.key_text() == str(key)] == list(range(key, 500, 7))
    places = {record.json(): (record.partition, record.offset) for record in records}
    for n, delivery in enumerate(deliveries):
        result = await delivery.result()
        assert (result.partition, result.offset) == places[n]


async def test_producer_gives_each_record_the_trace_of_its_send(connect, node, topic):
    traces = [f"00-{digit * 32}-{digit * 16}-01" for digit in "12"]
    async with connect(node.url, traceparent=lambda: trace).topic(topic.name).producer(linger=600) as producer:
        trace = traces[0]
        await producer.send(0)
        trace = traces[1]
        await producer.send(1)
    assert [record.traceparent async for record in topic.read()] == traces


async def test_producer_stays_below_the_topics_limit(connect, proxy, topic):
    await topic.create(configs={"max.message.bytes": 4096})
    async with connect(proxy.url).topic(topic.name).producer(linger=600) as producer:
        for _ in range(50):
            await producer.send("x" * 300)
    assert max(len(exchange.body) for exchange in proxy.requests("/batches")) < 4096
    assert len([record async for record in topic.read()]) == 50


async def test_invalid_records_fail_alone(topic):
    await topic.create(configs={"cleanup.policy": "compact"})
    producer = topic.producer(linger=600)
    await producer.send("a", "a")
    keyless = await producer.send("no key")
    await producer.send("b", "b")
    await producer.send("x" * (2 << 20), "large")
    await producer.send("c", "c")
    with pytest.raises(chronik.InvalidRequestError):
        await keyless.result()
    with pytest.raises(chronik.InvalidRequestError, match="too_large"):
        await producer.flush()
    await producer.close()
    assert [record.text() async for record in topic.read()] == ["a", "b", "c"]
    with pytest.raises(chronik.ClosedError):
        await producer.send("late")


async def test_backpressure_and_failure_of_the_records_behind(connect, proxy, topic):
    proxy.on("/batches", proxy.hang)
    producer = connect(proxy.url, retry_for=0).topic(topic.name).producer(max_batch_records=1, max_buffer_bytes=200)
    first, second = await producer.send("x" * 100), await producer.send("y" * 100)
    blocked = runtime.Task("send", lambda: producer.send("z"))
    await AsyncWait.until(lambda: proxy.requests("/batches"))
    assert not await blocked.join(0.1)
    proxy.closing.set()
    assert await blocked.join(100)
    for delivery, outcome in ((first, "unknown"), (second, "not_applied")):
        with pytest.raises(chronik.NetworkError) as caught:
            await delivery.result()
        assert caught.value.outcome == outcome
    with pytest.raises(chronik.NetworkError, match="not sent"):
        blocked.result()
    await producer.send("later")
    await producer.close()
    assert [record.text() async for record in topic.read()] == ["later"]


async def test_producer_with_on_error_reports_each_lost_batch_and_continues(connect, proxy, topic):
    proxy.on("/batches", proxy.hang)
    errors = []
    producer = connect(proxy.url, retry_for=0).topic(topic.name).producer(on_error=errors.append, max_batch_records=1)
    await producer.send(0)
    await producer.send(1)
    proxy.closing.set()
    await AsyncWait.until(lambda: errors)
    assert (await (await producer.send(2)).result()).offset == 0
    assert [error.outcome for error in errors] == ["unknown", "not_applied"]
    with pytest.raises(chronik.NetworkError):
        await producer.close()


@pytest.mark.parametrize(("status", "code"), [(403, "forbidden"), (503, "no_leader"), (422, "invalid_schema")])
@pytest.mark.parametrize("listens", [True, False])
async def test_producer_stops_on_failure(connect, proxy, topic, status, code, listens):
    def fail(_):
        proxy.hang(None)
        return reply(status, problem(status, code, retryable=status == 503))

    proxy.on("/batches", lambda exchange: exchange.forward(), fail)
    errors = []
    options = {"stop_on_failure": True, "on_error": errors.append if listens else None, "max_batch_records": 1}
    producer = connect(proxy.url, retry_for=0).topic(topic.name).producer(**options)
    await producer.send(0)
    await producer.send(1)
    await AsyncWait.until(lambda: len(proxy.requests("/batches")) == 2)
    behind = [await producer.send(2), await producer.send(3)]
    proxy.closing.set()
    with pytest.raises(chronik.ChronikError, match=code):
        await producer.flush()
    for delivery in behind:
        with pytest.raises(chronik.ChronikError, match="not sent") as caught:
            await delivery.result()
        assert (caught.value.code, caught.value.outcome) == (code, "not_applied")
    with pytest.raises(chronik.ChronikError, match="has stopped"):
        await producer.send(4)
    await producer.close()
    await AsyncWait.until(lambda: len(errors) == 3 * listens)
    assert [record.json() async for record in topic.read()] == [0]


async def test_stopped_producer_sends_nothing_behind_an_invalid_record(topic):
    producer = topic.producer(stop_on_failure=True, linger=600, max_batch_bytes=4 << 20)
    deliveries = [await producer.send(value) for value in ("a", "x" * (2 << 20), "b")]
    with pytest.raises(chronik.InvalidRequestError, match="too_large"):
        await producer.close()
    with pytest.raises(chronik.ChronikError, match="not sent"):
        await deliveries[2].result()
    assert [record.text() async for record in topic.read()] == ["a"]


async def test_no_record_follows_a_failure_that_nobody_has_seen(connect, proxy, topic, caplog):
    proxy.on("/batches", Reply(502))
    producer = connect(proxy.url, retry_for=0).topic(topic.name).producer()
    await producer.send(0)
    await AsyncWait.until(lambda: "1 of 1 records" in caplog.text)
    with pytest.raises(chronik.UnavailableError, match="call flush") as caught:
        await producer.send(1)
    assert caught.value.outcome == "not_applied"
    with pytest.raises(chronik.UnavailableError):
        await producer.flush()
    await producer.send(2)
    await producer.close()
    assert [record.json() async for record in topic.read()] == [2]


@pytest.mark.parametrize("partly", [False, True])
async def test_no_record_overtakes_a_denied_request(connect, proxy, topic, partly):
    def deny(_):
        proxy.hang(None)
        return reply(401, problem(401, "credentials_expired"))

    if partly:
        proxy.on("/batches", store_only_first(problem(503, "no_leader", retryable=True)))
    proxy.on("/batches", deny)
    producer = connect(proxy.url).topic(topic.name).producer(max_batch_records=2, linger=600)
    deliveries = [await producer.send(n, "key") for n in range(4)]
    proxy.closing.set()
    with pytest.raises(chronik.AuthenticationError):
        await producer.flush()
    with pytest.raises(chronik.AuthenticationError, match="not sent") as caught:
        await deliveries[2].result()
    assert (caught.value.outcome, len(proxy.requests("/batches"))) == ("not_applied", 1 + partly)


async def test_client_close_flushes_and_raises_an_unseen_failure(connect, node, topic):
    client = connect(node.url)
    await client.topic("not valid").producer().send("lost")
    await client.topic(topic.name).producer(linger=600).send("kept")
    with pytest.raises(chronik.InvalidRequestError):
        await client.close()
    assert [record.text() async for record in topic.read()] == ["kept"]


async def test_failing_token_function_fails_the_records(connect, node):
    producer = connect(node.url, token=lambda: str(1 / 0)).topic("t").producer()
    await producer.send("x")
    with pytest.raises(chronik.ChronikError, match="ZeroDivisionError"):
        await producer.close()
