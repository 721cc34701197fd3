import json

import pytest
from servers import lose_response, problem, reply
from waiting import AsyncWait

import chronik
from chronik import Message
from chronik._async import runtime


async def committed(group):
    return sum(entry["offset"] for entry in (await group.offsets())["offsets"])


async def test_consume_commits_up_to_a_failure_and_resumes(client, topic):
    await topic.write_batch(Message(n) for n in range(6))
    group, stop, seen = client.group(f"a/{topic.name} é"), runtime.Event(), []
    with pytest.raises(ZeroDivisionError):
        await group.consume(topic.name, lambda record: 1 / (record.json() - 2))
    assert await committed(group) == 2

    async def handle(record):
        seen.append((record.topic, record.json()))
        if record.json() == 4:
            stop.set()

    await group.consume([topic.name], handle, stop=stop, limit=2)
    assert seen == [(topic.name, n) for n in (2, 3, 4)]
    assert ((await group.lag())["lag"], (await group.describe())["members"]) == (1, [])
    assert (await group.reset(topic.name, 1))["offsets"][0]["to"] == 1
    await group.reset(topic.name, "earliest")
    assert await committed(group) == 0
    assert [entry["group"] async for entry in client.groups(f"a/{topic.name}")] == [group.name]
    await group.delete()


@pytest.mark.parametrize("listens", [False, True])
async def test_consume_reports_deleted_records_and_commits_past_them(client, topic, caplog, listens):
    await topic.write_batch(Message(n) for n in range(3))
    group, stop = client.group(topic.name), runtime.Event()
    await group.reset(topic.name, 1)
    await client.request("DELETE", f"/v1/topics/{topic.name}/partitions/0/records?before=3")
    errors = []
    consumer = runtime.Task("consumer", lambda: group.consume(topic.name, print, stop=stop, on_error=errors.append if listens else None))

    async def passed():
        return await committed(group) == 3

    try:
        await AsyncWait.until_true(passed)
    finally:
        stop.set()
        await consumer.join(60)
    text = f"offset_trimmed: offsets 1 to 2 of {topic.name}/0 were deleted before the group read them"
    reported = [str(error) for error in errors if isinstance(error, chronik.NotFoundError)]
    assert (reported, caplog.text.count(text)) == (([text], 0) if listens else ([], 1))


async def test_consume_survives_lost_responses_and_fencing(connect, proxy, topic, clock):
    await topic.write_batch(Message(n) for n in range(3))
    forward, fenced = lambda exchange: exchange.forward(), reply(409, problem(409, "fenced_generation"))
    group, stop, seen, errors = connect(proxy.url).group(topic.name), runtime.Event(), [], []
    proxy.on("/poll", lose_response)

    def handle(record):
        seen.append(record.json())
        if len(seen) == 1:
            proxy.on("/poll", lose_response, forward, fenced)
        if record.json() == 2:
            stop.set()

    await group.consume(topic.name, handle, limit=1, session=600, stop=stop, on_error=errors.append)
    assert seen == [0, 1, 1, 2]
    assert [error.code for error in errors] == ["network_error", "network_error", "fenced_generation"]
    assert len({json.loads(exchange.body)["member"] for exchange in proxy.requests("/poll")}) == 1
    assert await committed(group) == 3


async def test_heartbeat_commits_during_a_slow_call(connect, proxy, topic, clock):
    await topic.write_batch(Message(n) for n in range(3))
    group, stop, seen, answered = connect(proxy.url).group(topic.name), runtime.Event(), [], []

    def note(exchange):
        answered.append(exchange.forward())
        return answered[0]

    async def handle(record):
        seen.append(record.json())
        if record.json() == 1:
            proxy.on("/poll", note)
            clock.now += 301
            await AsyncWait.until(lambda: answered)
            assert await committed(group) == 1
        if record.json() == 2:
            stop.set()

    await group.consume(topic.name, handle, session=600, stop=stop)
    assert (seen, await committed(group)) == ([0, 1, 2], 3)


async def test_no_record_of_a_batch_is_handled_after_a_heartbeat(connect, proxy, topic, clock):
    await topic.write_batch(Message(n) for n in range(3))
    stop, seen = runtime.Event(), []

    def without_partitions(exchange):
        stop.set()
        return reply(200, {"member": json.loads(exchange.body)["member"], "records": []})

    async def handle(record):
        seen.append(record.json())
        polls = len(proxy.seen)
        proxy.on("/poll", reply(200, {"records": []}), without_partitions)
        clock.now += 301
        await AsyncWait.until(lambda: len(proxy.seen) > polls)
        clock.now -= 301  # the heartbeat alone must end the batch

    await connect(proxy.url).group(topic.name).consume(topic.name, handle, session=600, stop=stop)
    assert seen == [0]


async def test_heartbeats_continue_after_fencing_and_a_failed_token_function(connect, proxy, topic, clock):
    await topic.write(0)
    stop, handling, failures, beats = runtime.Event(), runtime.Event(), [], []

    def token():
        if failures:
            raise failures.pop()
        return "token"

    def fence(exchange):
        del exchange.headers["Authorization"]
        if handling.is_set():
            beats.append(json.loads(exchange.body or "{}"))
        return reply(409, problem(409, "fenced_generation")) if len(beats) == 1 else exchange.forward()

    def beat_twice_more():
        clock.now += 301
        return len(beats) >= 3

    async def handle(_):
        failures.append(OSError("no token"))
        handling.set()
        await AsyncWait.until(beat_twice_more)
        stop.set()

    proxy.on("/", *[fence] * 1000)
    await connect(proxy.url, token=token).group(topic.name).consume(topic.name, handle, session=600, stop=stop)
    assert ["ack" in beat for beat in beats[:3]] == [True, False, False]


async def test_client_close_waits_for_a_consumer_that_is_leaving(connect, proxy, client, topic):
    await topic.write(0)
    other, stop, committing = connect(proxy.url), runtime.Event(), []

    def delay(exchange):
        committing.append(exchange)
        proxy.hang(exchange)
        return exchange.forward()

    def handle(_):
        proxy.on("/poll", delay)
        stop.set()

    consumer = runtime.Task("consume", lambda: other.group(topic.name).consume(topic.name, handle, session=600, stop=stop))
    await AsyncWait.until(lambda: committing)
    closing = runtime.Task("close", other.close)
    assert not await closing.join(0.1)
    proxy.closing.set()
    assert await closing.join(100)
    assert await consumer.join(100)
    group = client.group(topic.name)
    assert (consumer.result(), await committed(group), (await group.describe())["members"]) == (None, 1, [])


async def test_static_member_commits_and_stays(client, topic):
    await topic.write(0)
    group, stop = client.group(topic.name), runtime.Event()
    await group.consume(topic.name, lambda _: stop.set(), stop=stop, instance="one", session=600)
    assert (await committed(group), len((await group.describe())["members"])) == (1, 1)


async def test_stop_does_not_wait_for_a_hung_node(connect, proxy, name, patch):
    patch("transport", "_STOP_GRACE", 0)
    proxy.on("/poll", proxy.hang)
    group, stop = connect(proxy.url, timeout=600).group(name), runtime.Event()
    task = runtime.Task("consume", lambda: group.consume(name, print, session=1200, stop=stop))
    await AsyncWait.until(lambda: proxy.seen)
    stop.set()
    assert await task.join(100)
    assert task.result() is None


async def test_client_close_leaves_the_group(connect, node, client, topic):
    await topic.write(0)
    other, seen = connect(node.url), []
    task = runtime.Task("consume", lambda: other.group(topic.name).consume(topic.name, seen.append))
    await AsyncWait.until(lambda: seen)
    await other.close()
    assert await task.join(100)
    with pytest.raises(chronik.ClosedError):
        task.result()
    assert (await client.group(topic.name).describe())["members"] == []


async def test_batches_commit_on_the_next_iteration_only(client, topic):
    await topic.write_batch(Message(n) for n in range(8))
    group = client.group(topic.name)
    async with group.batches(topic.name, limit=2, session=600) as batches:
        await anext(batches)
        assert await committed(group) == 0
        second = await anext(batches)
        assert await committed(group) == 2
        await second.commit()
        assert await committed(group) == 4
        third = await anext(batches)
        assert [record.json() for record in third] == [4, 5]
    assert (await committed(group), (await group.describe())["members"]) == (4, [])
    with pytest.raises(chronik.ClosedError):
        await third.commit()


async def test_transaction_commits_a_batch_exactly_once(connect, proxy, topic):
    await topic.write_batch(Message(n) for n in range(2))
    client, output = connect(proxy.url), topic.name + "-out"
    group = client.group(topic.name)
    async with group.batches(topic.name, limit=1, session=600) as batches:
        with pytest.raises(chronik.InvalidRequestError):
            await client.transaction([Message("x", topic="not valid")], commit=await anext(batches))
        for number in range(2):
            batch = await anext(batches)
            proxy.on("POST /v1/transactions", lose_response)
            result = await client.transaction([Message(batch.records[0].value, topic=output)], id=f"{output}{number}", commit=batch)
            assert result["duplicate"]
    assert [record.json() async for record in client.topic(output).follow("earliest", limit=2)] == [0, 1]
    assert await committed(group) == 2
    assert (await client.transactions.describe(result["id"]))["request"]["state"] == "committed"
    assert [entry async for entry in client.transactions.list(prefix=output, open=True)] == []


async def test_abort(connect, proxy, topic):
    client = connect(proxy.url)
    with pytest.raises(chronik.NotFoundError, match="unknown_transaction"):
        await client.transactions.abort(topic.name)
    await client.transaction([Message("kept", topic=topic.name)], id=f"a/{topic.name}")
    proxy.on("DELETE", lose_response)
    await client.transactions.abort(f"a/{topic.name}", owner="ANONYMOUS")
    assert [exchange.path for exchange in proxy.requests("DELETE")[1:]] == [f"/v1/transactions/a%2F{topic.name}?owner=ANONYMOUS"] * 2
    assert [record.text() async for record in topic.follow("earliest", limit=1)] == ["kept"]


async def test_consume_reports_a_rewind(connect, proxy, topic):
    await topic.write_batch([Message(0)])
    missed = [{"topic": "t", "partition": 0, "offset": 5, "log_start_offset": 5, "rewound_from": 8}]
    member = "http.00000000-0000-4000-8000-000000000001"
    proxy.on("/poll", reply(200, {"member": member, "assignment": [], "records": [], "missed": missed}))
    stop, errors = runtime.Event(), []
    await connect(proxy.url).group(topic.name).consume(topic.name, lambda _: stop.set(), stop=stop, on_error=errors.append)
    assert [str(error) for error in errors] == [
        "log_rewound: t/0 was rewound: offsets 5 to 7 were lost after they were read, and new records get them"
    ]
