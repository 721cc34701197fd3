import json
import time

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
    await queue.create(topic.name, from_="earliest", backoff_ms=[], lock_ms=600_000)
    with pytest.raises(chronik.PreconditionFailedError):
        await queue.create(topic.name)
    first, second, third = await queue.receive(limit=3, wait=60)
    await first.renew(60)
    await first.accept()
    await second.reject("bad")
    await third.release(reason="later")
    (again,) = await queue.receive(wait=60)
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
    await queue.ensure(topic.name, backoff_ms=[], lock_ms=600_000)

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

    task = runtime.Task("work", lambda: queue.work(handle, topics=topic.name, concurrency=3, lock=600, stop=stop))
    await AsyncWait.until(lambda: len(running) == 3)
    assert (await queue.describe())["locked"] == 3
    stop.set()
    assert not await task.join(0.1)
    finish.set()
    await task.join()
    assert (task.result(), len(running), await unfinished(queue)) == (None, 3, 7)


async def test_worker_renews_the_queues_lock(connect, proxy, topic, clock):
    await topic.write("slow")
    queue, stop, seen = connect(proxy.url).queue(topic.name), runtime.Event(), []
    await queue.ensure(topic.name, lock_ms=600_000)

    async def handle(job):
        stop.set()
        clock.now += 400
        await AsyncWait.until(lambda: job._locked_at == clock.now)
        clock.now += 400
        seen.append(job.lock_lost)

    await queue.work(handle, stop=stop)
    assert json.loads(proxy.requests("/ack")[0].body)["renew"][0]["lock_ms"] == 600_000
    assert (seen, await unfinished(queue)) == ([False], 0)


@pytest.mark.parametrize(("elapsed", "watches", "left"), [(201, True, 1), (601, True, 1), (201, False, 0)])
async def test_handler_that_gives_up_a_lost_lock_does_not_finish_the_job(connect, proxy, topic, clock, elapsed, watches, left):
    await topic.write("x")
    queue, stop, errors = connect(proxy.url).queue(topic.name), runtime.Event(), []

    def expire(exchange):
        if renewals := json.loads(exchange.body).get("renew"):
            return reply(207, {"results": [{"receipt": renewals[0]["receipt"], "status": "expired"}], "failed": 1})
        return exchange.forward()

    async def handle(job):
        stop.set()
        clock.now += elapsed
        await AsyncWait.until(lambda: job.lock_lost if watches else errors)

    proxy.on("/ack", expire)
    await queue.work(handle, topics=topic.name, lock=600, stop=stop, on_error=errors.append)
    assert await unfinished(queue) == left


async def test_receives_leave_the_quota_to_acknowledgements(connect, proxy, topic):
    await topic.write("x")
    stop, errors, receives = runtime.Event(), [], []
    throttled = reply(429, problem(429, "throttled", retryable=True))

    def count(exchange):
        receives.append(len(proxy.requests("/receive")))
        if len(receives) < 5:
            return throttled
        stop.set()
        return exchange.forward()

    def handle(_):
        proxy.on("/receive", *[reply(200, {"records": []})] * 1000)

    proxy.on("/ack", throttled, *[count] * 5)
    await connect(proxy.url, on_error=errors.append).queue(topic.name).work(handle, topics=topic.name, lock=600, stop=stop)
    assert receives[-1] - receives[0] <= 1  # one may have been under way
    assert [error.code for error in errors] == ["throttled"] * 5


async def test_throttled_renewal_waits_and_holds_back_receives(connect, proxy, topic, clock):
    await topic.write("x")
    stop, times, receives = runtime.Event(), [], []

    def throttle(_):
        times.append(time.monotonic())
        return reply(429, problem(429, "throttled", retryable=True, retry_after_ms=1200))

    def count(exchange):
        times.append(time.monotonic())
        receives.append(len(proxy.requests("/receive")))
        return exchange.forward()

    async def handle(_):
        proxy.on("/receive", *[reply(200, {"records": []})] * 1000)
        clock.now += 201
        await AsyncWait.until(lambda: len(receives) == 2)
        stop.set()

    proxy.on("/ack", throttle, count)
    client = connect(proxy.url, on_error=lambda _: receives.append(len(proxy.requests("/receive"))))
    await client.queue(topic.name).work(handle, topics=topic.name, concurrency=2, lock=600, stop=stop)
    assert times[1] - times[0] >= 1.2
    assert receives[1] - receives[0] <= 1


async def test_acknowledgements_are_retried(connect, proxy, topic):
    await topic.write("x")
    queue, stop, errors = connect(proxy.url).queue(topic.name), runtime.Event(), []

    def no_leader(exchange):
        result = {"receipt": json.loads(exchange.body)["accept"][0], "status": "error", "error": problem(503, "no_leader", retryable=True)}
        return reply(207, {"results": [result], "failed": 1})

    proxy.on("/receive", Reply(502))
    proxy.on("/ack", Reply(503), no_leader, lose_response)
    await queue.work(lambda _: stop.set(), topics=topic.name, lock=600, stop=stop, on_error=errors.append)
    assert [error.code for error in errors] == ["http_502", "http_503", "no_leader", "network_error"]
    assert await unfinished(queue) == 0


async def test_jobs_that_arrive_after_the_stop_still_run(connect, proxy, client, topic):
    await topic.write("x")
    queue, stop, seen = client.queue(topic.name), runtime.Event(), []
    await queue.ensure(topic.name, max_deliveries=1)

    def stop_meanwhile(exchange):
        response = exchange.forward()
        if json.loads(response.body)["records"]:
            stop.set()
        return response

    proxy.on("/receive", *[stop_meanwhile] * 20)
    await connect(proxy.url).queue(topic.name).work(seen.append, stop=stop)
    assert (len(seen), await unfinished(queue), (await queue.describe())["dead"]) == (1, 0, 0)


async def test_permanent_error_stops_the_worker(client, name):
    with pytest.raises(chronik.NotFoundError, match=r"unknown_queue.*topics=.*queue\.create"):
        await client.queue(name).work(print, concurrency=3)
    with pytest.raises(chronik.NotFoundError, match="topics="):
        await client.queue(name).receive()


async def test_client_close_stops_the_worker(connect, proxy, name):
    client = connect(proxy.url)
    task = runtime.Task("work", lambda: client.queue(name).work(print, topics=name, concurrency=2))
    await AsyncWait.until(lambda: proxy.requests("/receive"))
    await client.close()
    assert await task.join(100)
    with pytest.raises(chronik.ClosedError):
        task.result()
