"""What only AsyncClient does."""

import asyncio

import pytest

from chronik import Message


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


async def test_canceled_worker_releases_its_jobs(client, topic):
    await topic.write_batch([Message(0), Message(1)])
    queue, started = client.queue(topic.name), asyncio.Queue()

    async def handle(job):
        started.put_nowait(job)
        await asyncio.Event().wait()

    task = asyncio.create_task(queue.work(handle, topics=topic.name, concurrency=2, lock=600))
    await started.get()
    await started.get()
    await cancel(task)
    assert client_tasks() == []
    assert sorted(job.json() for job in await queue.receive(limit=2, wait=10)) == [0, 1]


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
    async with topic.producer(linger=60) as producer:
        delivery = await producer.send("x")
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(delivery, 0.01)
    assert (await delivery).offset == 0


async def test_concurrent_sends_keep_their_order_under_backpressure(topic):
    async with topic.producer(max_buffer_bytes=1000, max_batch_records=20) as producer:
        await asyncio.gather(*(producer.send(n, "key") for n in range(300)))
    assert [record.json() async for record in topic.read()] == list(range(300))
