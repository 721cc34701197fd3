import json
import time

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

    await group.consume([topic.name], handle, stop=stop, limit=2, instance="one")
    assert seen == [(topic.name, n) for n in (2, 3, 4)]
    assert ((await group.lag())["lag"], (await group.describe())["members"]) == (1, [])
    assert (await group.reset(topic.name, 1))["offsets"][0]["to"] == 1
    await group.reset(topic.name, "earliest")
    assert await committed(group) == 0
    assert [entry["group"] async for entry in client.groups(f"a/{topic.name}")] == [group.name]
    await group.delete()


async def test_consume_survives_lost_responses_and_fencing(connect, proxy, topic):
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

    await group.consume(topic.name, handle, limit=1, stop=stop, on_error=errors.append)
    assert seen == [0, 1, 1, 2]
    assert [error.code for error in errors] == ["network_error", "network_error", "fenced_generation"]
    assert len({json.loads(exchange.body)["member"] for exchange in proxy.requests("/poll")}) == 1
    assert await committed(group) == 3


async def test_handler_that_outlasts_the_session_keeps_its_partitions(client, topic):
    await topic.write_batch(Message(n) for n in range(3))
    group, stop, seen, errors = client.group(topic.name), runtime.Event(), [], []

    async def handle(record):
        seen.append(record.json())
        if record.json() == 1:
            await runtime.sleep(7)
            assert await committed(group) == 1
        if record.json() == 2:
            stop.set()

    await group.consume(topic.name, handle, session=6, stop=stop, on_error=errors.append)
    assert (seen, errors, await committed(group)) == ([0, 1, 2], [], 3)


async def test_stop_does_not_wait_for_a_hung_node(connect, proxy, name):
    proxy.on("/poll", proxy.hang)
    stop = runtime.Event()
    task = runtime.Task("consume", lambda: connect(proxy.url).group(name).consume(name, print, stop=stop))
    await AsyncWait.until(lambda: proxy.seen)
    started = time.monotonic()
    stop.set()
    await task.join()
    assert task.result() is None
    assert time.monotonic() - started < 10


async def test_client_close_leaves_the_group(connect, node, client, topic):
    await topic.write(0)
    other, seen = connect(node.url), []
    task = runtime.Task("consume", lambda: other.group(topic.name).consume(topic.name, seen.append))
    await AsyncWait.until(lambda: seen)
    await other.close()
    assert await task.join(10)
    with pytest.raises(chronik.ClosedError):
        task.result()
    assert (await client.group(topic.name).describe())["members"] == []


async def test_batches_commit_on_the_next_iteration_only(client, topic):
    await topic.write_batch(Message(n) for n in range(8))
    group = client.group(topic.name)
    async with group.batches(topic.name, limit=2) as batches:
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
    async with group.batches(topic.name, limit=1) as batches:
        with pytest.raises(chronik.InvalidRequestError):
            await client.transaction([Message("x", topic="not valid")], commit=await anext(batches))
        for number in range(2):
            batch = await anext(batches)
            proxy.on("POST /v1/transactions", lose_response)
            result = await client.transaction([Message(batch.records[0].value, topic=output)], id=f"{output}{number}", commit=batch)
            assert result["duplicate"]
    assert [record.json() async for record in client.topic(output).read()] == [0, 1]
    assert await committed(group) == 2
    assert (await client.transactions.describe(result["id"]))["request"]["state"] == "committed"
    assert [entry async for entry in client.transactions.list(prefix=output, open=True)] == []
