"""Threads, signals, fork and the exit of a process."""

import gc
import os
import signal
import subprocess
import sys
import textwrap
import threading
from pathlib import Path

import httpx
import pytest
from servers import Reply
from waiting import Wait

import chronik


def run(node, name, program, returncode=0):
    """Run a program that has `client` and `topic`, and return its output."""
    prelude = (
        f"import asyncio, os, signal, chronik\nclient = chronik.Client({node.url!r})\ntopic = client.topic({name!r})\nurl = {node.url!r}\n"
    )
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, (Path(chronik.__file__).parent.parent, Path(__file__).parent)))}
    prelude += "import timing\ntiming.extend_limits()\n"
    result = subprocess.run(
        [sys.executable, "-c", prelude + textwrap.dedent(program)],
        env=environment,
        capture_output=True,
        text=True,
        timeout=200,
        check=False,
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


def test_second_signal_interrupts_without_using_a_delivery(client, topic):
    topic.write("x")
    queue = client.queue(topic.name)
    with pytest.raises(KeyboardInterrupt):
        queue.work(lambda _: [signal.raise_signal(signal.SIGINT) for _ in range(2)], topics=topic.name, lock=600)
    assert [job.delivery for job in queue.receive(wait=60)] == [1]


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
    assert (len(queue.receive(wait=60)), [entry for entry in group.offsets()["offsets"] if entry["offset"]]) == (1, [])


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


def test_send_in_an_exit_function_is_stored(node, topic):
    assert run(node, topic.name, "import atexit; p = topic.producer(linger=600); p.send('a'); atexit.register(p.send, 'b')") == ""
    assert [record.text() for record in topic.read()] == ["a", "b"]


def test_process_forked_by_a_handler_can_be_terminated(node, topic):
    topic.write("x")
    program = """
        import multiprocessing, threading, warnings
        warnings.simplefilter("ignore", DeprecationWarning)

        def handle(_):
            child = multiprocessing.get_context("fork").Process(target=threading.Event().wait, args=(100,))
            child.start()
            child.terminate()
            child.join()
            print(child.exitcode)
            signal.raise_signal(signal.SIGTERM)

        client.queue(topic.name).work(handle, topics=topic.name, lock=600)
    """
    assert run(node, topic.name, program) == f"{-signal.SIGTERM}\n"


def test_interrupt_limits_the_flush(connect, proxy, name, patch):
    patch("producer", "_INTERRUPT_PATIENCE", 0)
    proxy.on("/batches", *[Reply(503)] * 1000)
    with pytest.raises(chronik.ClosedError, match="interrupted"), connect(proxy.url, retry_for=600).topic(name).producer() as producer:
        delivery = producer.send("x")
        raise KeyboardInterrupt
    with pytest.raises(chronik.ClosedError):
        delivery.result()


def test_interrupt_still_flushes_to_a_working_node(topic):
    with pytest.raises(KeyboardInterrupt), topic.producer(linger=600) as producer:
        producer.send("kept")
        raise KeyboardInterrupt
    assert [record.text() for record in topic.read()] == ["kept"]


def test_garbage_collector_closes_no_response(connect, node, topic, monkeypatch):
    topic.write("x")
    cycle, closers = [connect(node.url).topic(topic.name).follow("earliest")], []
    cycle.append(cycle)
    next(cycle[0])
    close = httpx.Response.close
    monkeypatch.setattr(httpx.Response, "close", lambda response: (closers.append(threading.current_thread()), close(response)))
    del cycle
    gc.collect()
    assert threading.current_thread() not in closers
    Wait.until(lambda: any(thread.name == "chronik-reaper" and not thread.is_alive() for thread in closers))


def test_dropped_batches_leave_the_group(node, client, topic):
    topic.write("x")
    run(node, topic.name, "for _ in client.group(topic.name).batches(topic.name, session=600): break")
    group = client.group(topic.name)
    assert group.describe()["members"] == []
    next(group.batches(topic.name, session=600))
    assert group.describe()["members"] == []


def test_jobs_with_a_time_limit_share_a_thread_that_ends_with_the_worker(client, topic):
    topic.write_batch([chronik.Message(0), chronik.Message(1)])
    stop, threads = threading.Event(), set()

    def handle(job):
        threads.add(threading.current_thread())
        if job.json():
            stop.set()

    client.queue(topic.name).work(handle, topics=topic.name, timeout=600, stop=stop)
    assert [thread.is_alive() for thread in threads] == [False]


def test_hung_handler_does_not_keep_the_process(node, topic):
    topic.write("x")
    program = """
        import sys, time
        stop = lambda _: signal.raise_signal(signal.SIGTERM)
        client.queue(topic.name).work(lambda _: time.sleep(600), topics=topic.name, timeout=0.01, on_error=stop)
        assert "opentelemetry" not in sys.modules
    """
    assert run(node, topic.name, program) == ""


def test_throwaway_node_ends_with_a_killed_process(node, name):
    program = """
        import servers
        throwaway = servers.Node()
        print(throwaway.directory, end="", flush=True)
        signal.raise_signal(signal.SIGKILL)
    """
    directory = Path(run(node, name, program, -signal.SIGKILL))
    assert directory.name.startswith("chronik-")
    Wait.until(lambda: not directory.exists())


def test_deadline_after_a_signal_ends_the_process_and_uses_no_delivery(node, client, topic):
    topic.write("x")
    program = """
        import time
        def hang(_):
            os.kill(os.getpid(), signal.SIGTERM)
            time.sleep(600)
        client.queue(topic.name).work(hang, topics=topic.name, lock=600, shutdown_timeout=0.1)
    """
    assert "shutdown_timeout: 1 of the jobs did not finish" in run(node, topic.name, program)
    assert [job.delivery for job in client.queue(topic.name).receive(wait=60)] == [1]
