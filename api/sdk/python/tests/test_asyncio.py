"""What only AsyncClient does."""

import asyncio
import gc
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest

from chronik import AsyncClient, ChronikError, InvalidRequestError, Message
from chronik._async import runtime


async def cancel(task):
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


def client_tasks():
    return [task for task in asyncio.all_tasks() if task.get_name().startswith("chronik-")]


async def test_follow_continues_after_a_canceled_wait(topic):
    await topic.create()
    async with topic.follow() as records:
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(anext(records), 0.1)
        await topic.write("next")
        assert (await anext(records)).text() == "next"


@pytest.mark.parametrize("timeout", [None, 600])
async def test_shutdown_cancels_the_handler_and_waits_for_its_cleanup(client, topic, timeout, patch):
    patch("handler", "_CLEANUP_TIME", 600)
    await topic.write(0)
    stop, cleaned = asyncio.Event(), []

    async def handle(job):
        stop.set()
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0.1)
            cleaned.append(job.lock_lost)

    await client.queue(topic.name).work(handle, topics=topic.name, concurrency=2, timeout=timeout, stop=stop, shutdown_timeout=0)
    assert (cleaned, client_tasks()) == ([True], [])


@pytest.mark.parametrize("options", [{}, {"timeout": 600}, {"shutdown_timeout": 600}])
async def test_canceled_worker_gives_back_its_jobs(client, topic, options):
    await topic.write_batch([Message(0), Message(1)])
    queue, started = client.queue(topic.name), asyncio.Queue()

    async def handle(job):
        started.put_nowait(job)
        await asyncio.Event().wait()

    task = asyncio.create_task(queue.work(handle, topics=topic.name, concurrency=2, lock=600, **options))
    await started.get()
    await started.get()
    await cancel(task)
    assert client_tasks() == []
    assert sorted((job.json(), job.delivery) for job in await queue.receive(limit=2, wait=60)) == [(0, 1), (1, 1)]


async def test_canceled_consumer_commits_what_is_done_and_leaves(client, topic):
    await topic.write_batch([Message(0), Message(1)])
    group, blocked = client.group(topic.name), asyncio.Event()

    async def handle(record):
        if record.offset == 1:
            blocked.set()
            await asyncio.Event().wait()

    task = asyncio.create_task(group.consume(topic.name, handle))
    await blocked.wait()
    await cancel(task)
    state = await group.describe()
    assert (state["lag"], state["members"], client_tasks()) == (1, [], [])


async def test_canceled_wait_does_not_cancel_the_delivery(topic):
    async with topic.producer(linger=600) as producer:
        delivery = await producer.send("x")
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(delivery, 0.01)
    assert (await delivery).offset == 0


async def test_concurrent_sends_keep_their_order_under_backpressure(topic):
    async with topic.producer(max_buffer_bytes=1000, max_batch_records=20) as producer:
        await asyncio.gather(*(producer.send(n, "key") for n in range(300)))
    assert [record.json() async for record in topic.read()] == list(range(300))


async def await_canceled():
    subtask = asyncio.create_task(asyncio.Event().wait())
    subtask.cancel()
    await subtask


@pytest.mark.parametrize("timeout", [None, 600])
async def test_cancellation_inside_a_handler_is_its_failure(client, topic, timeout):
    await topic.write(0)
    queue, stop, errors = client.queue(topic.name), asyncio.Event(), []
    await queue.ensure(topic.name, backoff_ms=[])
    await queue.work(lambda job: await_canceled() if job.delivery == 1 else stop.set(), timeout=timeout, stop=stop, on_error=errors.append)
    assert [type(error.__cause__) for error in errors] == [asyncio.CancelledError]
    with pytest.raises(RuntimeError, match="CancelledError"):
        await client.group(topic.name + "g").consume(topic.name, lambda _: await_canceled())


async def test_the_two_cancellations_are_told_apart():
    resolve = runtime.resolve
    started = asyncio.Event()

    async def block():
        started.set()
        await asyncio.Event().wait()

    with pytest.raises(RuntimeError):
        await resolve(await_canceled())
    task = asyncio.create_task(resolve(block()))
    await started.wait()
    await cancel(task)
    assert client_tasks() == []


async def test_gate_loses_no_place_to_a_cancellation():
    gate = runtime.Gate(1)
    assert await gate.enter(0)
    before, after, last = (asyncio.create_task(gate.enter(600)) for _ in range(3))
    await runtime.checkpoint()
    await cancel(before)
    gate.leave()
    await cancel(after)
    assert (await last, await gate.enter(0)) == (True, False)


async def test_every_waiting_flush_reports_a_failure(topic):
    producer = topic.producer(linger=600)
    await producer.send(b"x" * (2 << 20))
    results = await asyncio.gather(producer.flush(), producer.flush(), return_exceptions=True)
    assert [type(result) for result in results] == [InvalidRequestError] * 2
    await producer.close()


@pytest.mark.parametrize("threads", [1, 4])
def test_client_works_in_any_event_loop_and_keeps_nothing_of_it(node, name, threads, patch):
    patch("connections", "MAX_SHORT_REQUESTS", 1)
    client, sockets, loops = AsyncClient(node.url, retry_for=0), [], weakref.WeakSet()
    asyncio.run(client.topic(name).create())

    async def write():
        results = await asyncio.gather(client.topic(name).write(0), client.topic(name).write(1))
        pool = await client._transport.connections.pool()
        sockets.extend(stream.get_extra_info("socket") for streams in pool._sockets.values() for stream in streams)
        loops.add(asyncio.get_running_loop())
        return results

    with ThreadPoolExecutor(threads) as pool:
        offsets = [result.offset for results in pool.map(lambda _: asyncio.run(write()), range(8)) for result in results]
    assert (sorted(offsets), [socket.fileno() for socket in sockets]) == (list(range(16)), [-1] * 8)
    asyncio.run(client.close())
    gc.collect()
    assert not loops


def test_producer_reports_what_the_end_of_a_loop_loses_and_continues(node, name):
    errors = []
    producer = AsyncClient(node.url).topic(name).producer(linger=600, max_batch_records=2, on_error=errors.append)

    async def send():
        await producer.send(1)
        return await (await producer.send(2))

    asyncio.run(producer.send("lost"))
    assert ([error.code for error in errors], asyncio.run(send()).offset) == (["closed"], 1)


async def test_producer_rejects_a_second_running_loop(topic):
    async with topic.producer() as producer:
        await producer.send(1)
        with pytest.raises(RuntimeError, match="another event loop"):
            await asyncio.to_thread(asyncio.run, producer.send(2))


async def test_hung_threads_of_the_executor_end_the_worker(client, topic, patch):
    patch("handler", "_EXECUTOR_WAIT", 0)
    await topic.write(1)
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
    hung = threading.Event()
    try:
        with pytest.raises(ChronikError, match="handlers_stuck"):
            await client.queue(topic.name).work(lambda _: asyncio.to_thread(hung.wait), topics=topic.name, timeout=0.1)
    finally:
        hung.set()


def test_loops_that_are_never_closed_keep_few_values():
    values, loops = runtime.PerLoop(object, lambda _: asyncio.sleep(0), lambda _: True), [asyncio.new_event_loop() for _ in range(40)]
    for loop in loops:
        loop.run_until_complete(values.get())
    kept = len(values.all())
    for loop in loops:
        loop.close()
    assert kept == runtime._MAX_IDLE_LOOPS + 1
