import json

import pytest
from servers import Reply, lose_response, problem, reply
from waiting import AsyncWait

import chronik
from chronik import Message
from chronik._async import runtime


async def unfinished(queue):
    state = await queue.describe()
    return state["waiting"] + state["locked"] + state["delayed"]


async def test_receive_and_settle(client, topic):
    await topic.write_batch(Message(n) for n in range(3))
    queue = client.queue(topic.name)
    await queue.create(topic.name, from_="earliest", backoff_ms=[])
    with pytest.raises(chronik.PreconditionFailedError):
        await queue.create(topic.name)
    first, second, third = await queue.receive(limit=3, wait=10)
    await first.renew(60)
    await first.accept()
    await second.reject("bad")
    await third.release(reason="later")
    (again,) = await queue.receive(wait=10)
    assert (again.json(), again.delivery) == (2, 2)
    with pytest.raises(chronik.ConflictError, match="lock_expired"):
        await third.renew()
    dead = await anext(client.topic(topic.name + ".dead").follow("earliest"))
    assert (dead.json(), dead.header("chronik-dead-reason")) == (1, "bad")
    assert (await queue.alter(paused=True))["paused"]
    assert (await queue.ensure([topic.name], max_deliveries=2))["max_deliveries"] == 2
    assert "redriven" in await queue.redrive()
    assert [entry["name"] async for entry in client.queues(topic.name)] == [topic.name]
    await queue.delete()


async def test_handler_outcomes(client, topic):
    await topic.write_batch(Message(text) for text in ("ok", "raise", "release", "reject", "own"))
    queue, stop, seen, errors = client.queue(topic.name), runtime.Event(), [], []
    await queue.ensure(topic.name, backoff_ms=[])

    async def handle(job):
        seen.append((job.text(), job.delivery))
        if len(seen) == 7:
            stop.set()
        match job.text(), job.delivery:
            case ("raise", 1):
                raise KeyError("\ud800" + "x" * 5000)
            case ("release", 1):
                raise chronik.Release("busy", delay=0.05)
            case ("reject", _):
                raise chronik.Reject("bad")
            case ("own", _):
                await job.reject("mine")

    await queue.work(handle, concurrency=2, stop=stop, on_error=errors.append)
    assert sorted(seen) == [("ok", 1), ("own", 1), ("raise", 1), ("raise", 2), ("reject", 1), ("release", 1), ("release", 2)]
    assert [type(error) for error in errors] == [KeyError]
    dead = client.topic(topic.name + ".dead").follow("earliest", limit=2)
    assert sorted([record.header("chronik-dead-reason") async for record in dead]) == ["bad", "mine"]


async def test_worker_receives_only_for_free_slots_and_finishes_on_stop(client, topic):
    await topic.write_batch(Message(n) for n in range(10))
    queue, stop, finish, running = client.queue(topic.name), runtime.Event(), runtime.Event(), []

    async def handle(job):
        running.append(job)
        await finish.wait()

    task = runtime.Task("work", lambda: queue.work(handle, topics=topic.name, concurrency=3, stop=stop))
    await AsyncWait.until(lambda: len(running) == 3)
    assert (await queue.describe())["locked"] == 3
    stop.set()
    assert not await task.join(0.1)
    finish.set()
    await task.join()
    assert (task.result(), len(running), await unfinished(queue)) == (None, 3, 7)


async def test_worker_renews_the_queues_lock(client, topic):
    await topic.write("slow")
    queue, stop, seen = client.queue(topic.name), runtime.Event(), []
    await queue.ensure(topic.name, lock_ms=2000, backoff_ms=[])

    async def handle(job):
        await runtime.sleep(3)
        seen.append((job.delivery, job.lock_lost))
        stop.set()

    await queue.work(handle, concurrency=2, stop=stop)
    assert (seen, await unfinished(queue)) == ([(1, False)], 0)


async def test_handler_sees_a_lost_lock(connect, proxy, topic):
    await topic.write("x")
    stop, errors = runtime.Event(), []

    def expire(exchange):
        return reply(207, {"results": [{"receipt": json.loads(exchange.body)["renew"][0]["receipt"], "status": "expired"}], "failed": 1})

    async def handle(job):
        stop.set()
        await AsyncWait.until(lambda: job.lock_lost and errors)

    proxy.on("/ack", expire)
    await connect(proxy.url).queue(topic.name).work(handle, topics=topic.name, lock=2, stop=stop, on_error=errors.append)
    assert errors[0].code == "lock_expired"


async def test_acknowledgements_are_retried(connect, proxy, topic):
    await topic.write("x")
    queue, stop, errors = connect(proxy.url).queue(topic.name), runtime.Event(), []

    def no_leader(exchange):
        result = {"receipt": json.loads(exchange.body)["accept"][0], "status": "error", "error": problem(503, "no_leader", retryable=True)}
        return reply(207, {"results": [result], "failed": 1})

    proxy.on("/receive", Reply(502))
    proxy.on("/ack", Reply(503), no_leader, lose_response)
    await queue.work(lambda _: stop.set(), topics=topic.name, stop=stop, on_error=errors.append)
    assert [error.code for error in errors] == ["http_502", "http_503", "no_leader", "network_error"]
    assert await unfinished(queue) == 0


async def test_jobs_that_arrive_after_the_stop_are_released_at_once(connect, proxy, client, topic):
    await topic.write("x")
    queue, stop, seen = client.queue(topic.name), runtime.Event(), []
    await queue.ensure(topic.name, backoff_ms=[600_000])

    def stop_meanwhile(exchange):
        response = exchange.forward()
        if json.loads(response.body)["records"]:
            stop.set()
        return response

    proxy.on("/receive", *[stop_meanwhile] * 20)
    await connect(proxy.url).queue(topic.name).work(seen.append, stop=stop)
    assert seen == []
    assert len(await queue.receive(wait=10)) == 1


async def test_permanent_error_stops_the_worker(client, name):
    with pytest.raises(chronik.NotFoundError, match="unknown_queue"):
        await client.queue(name).work(print, concurrency=3)


async def test_client_close_stops_the_worker(connect, proxy, name):
    client = connect(proxy.url)
    task = runtime.Task("work", lambda: client.queue(name).work(print, topics=name, concurrency=2))
    await AsyncWait.until(lambda: proxy.requests("/receive"))
    await client.close()
    assert await task.join(10)
    with pytest.raises(chronik.ClosedError):
        task.result()
