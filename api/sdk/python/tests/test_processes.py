"""Threads, signals, fork and the exit of a process."""

import os
import signal
import subprocess
import sys
import textwrap
import threading
from pathlib import Path

import pytest

import chronik


def run(node, name, program, returncode=0):
    """Run a program that has `client` and `topic`, and return its output."""
    prelude = (
        f"import asyncio, os, signal, chronik\nclient = chronik.Client({node.url!r})\ntopic = client.topic({name!r})\nurl = {node.url!r}\n"
    )
    environment = {**os.environ, "PYTHONPATH": str(Path(chronik.__file__).parent.parent)}
    result = subprocess.run(
        [sys.executable, "-c", prelude + textwrap.dedent(program)], env=environment, capture_output=True, text=True, timeout=60, check=False
    )
    assert result.returncode == returncode, result.stderr
    return result.stdout + result.stderr


def test_exit_flushes(node, topic):
    assert run(node, topic.name, "topic.producer(linger=600).send('kept')") == ""
    assert [record.text() for record in topic.read()] == ["kept"]


def test_fork_neither_repeats_nor_loses_records(node, topic):
    program = """
        import multiprocessing
        topic.write("first")
        producer = topic.producer(linger=600)
        producer.send("parent")
        child = multiprocessing.get_context("fork").Process(target=producer.send, args=("child",))
        child.start()
        child.join()
        client.close()
    """
    run(node, topic.name, program)
    assert [record.text() for record in topic.read()] == ["first", "child", "parent"]


def test_abandoned_iterators_are_quiet_at_exit(node, topic):
    topic.write("x")
    program = """
        kept = topic.follow("earliest")
        next(kept)

        async def main(close):
            global stream
            client = chronik.AsyncClient(url)
            stream = client.topic(topic.name).follow("earliest")
            await anext(stream)
            async for _ in client.topic(topic.name).follow("earliest"):
                break
            async for _ in client.group(topic.name + str(close)).batches(topic.name):
                break
            if close:
                await client.close()

        asyncio.run(main(True))
        asyncio.run(main(False))
        print(client.group(topic.name + "True").describe()["members"])
    """
    assert run(node, topic.name, program) == "[]\n"


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_signal_stops_gracefully(client, topic, number):
    topic.write("x")
    before, threads = signal.getsignal(number), set(threading.enumerate())
    client.queue(topic.name).work(lambda _: signal.raise_signal(number), topics=topic.name)
    client.group(topic.name + "g").consume(topic.name, lambda _: signal.raise_signal(number))
    assert (signal.getsignal(number), set(threading.enumerate()) - threads) == (before, set())
    state = client.queue(topic.name).describe()
    assert (state["waiting"], state["locked"], client.group(topic.name + "g").lag()["lag"]) == (0, 0, 0)


def test_second_signal_interrupts_and_releases(client, topic):
    topic.write("x")
    queue = client.queue(topic.name)
    with pytest.raises(KeyboardInterrupt):
        queue.work(lambda _: [signal.raise_signal(signal.SIGINT) for _ in range(2)], topics=topic.name, lock=600)
    assert [job.delivery for job in queue.receive(wait=10)] == [2]


def test_async_handler_is_rejected(client, topic):
    async def handle(_):
        pass

    topic.write("x")
    queue, group = client.queue(topic.name), client.group(topic.name + "g")
    for handler in (handle, lambda job: handle(job.value)):
        with pytest.raises(TypeError, match="AsyncClient"):
            queue.work(handler, topics=topic.name)
        with pytest.raises(TypeError, match="AsyncClient"):
            group.consume(topic.name, handler)
    assert (len(queue.receive(wait=10)), [entry for entry in group.offsets()["offsets"] if entry["offset"]]) == (1, [])


def test_threads_share_a_producer(topic):
    with topic.producer(max_buffer_bytes=20_000) as producer:
        threads = [threading.Thread(target=lambda key=key: [producer.send(n, key) for n in range(1000)]) for key in "abcd"]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    records = list(topic.read())
    for key in "abcd":
        assert [record.json() for record in records if record.key_text() == key] == list(range(1000))
