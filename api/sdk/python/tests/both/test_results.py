"""The results and the progress of jobs."""

import json
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import date
from http.client import HTTPException

import httpx
import pytest
from servers import Node, Reply, problem, reply
from waiting import AsyncWait

import chronik
from chronik import Message
from chronik._async import runtime

SETTINGS = {"lock_ms": 600_000, "result_ttl_ms": 600_000}


@dataclass
class Report:
    day: date


async def run_jobs(client, topic, results, **settings):
    """Run one job for each of the results. Return the jobs and the reported errors."""
    queue, stop, errors, runs = client.queue(topic.name), runtime.Event(), [], []
    await queue.ensure(topic.name, **SETTINGS | settings)
    written = await topic.write_batch([Message(index) for index in range(len(results))])

    def handle(job):
        runs.append(job.json())
        if len(runs) == len(results):
            stop.set()
        return results[job.json()]

    await queue.work(handle, concurrency=len(results), stop=stop, on_error=errors.append)
    assert sorted(runs) == list(range(len(results)))
    assert [job async for job in queue.jobs()] == []
    return [queue.job(position) for position in written], errors


async def test_return_value_is_the_result(client, topic):
    values = [None, False, 0, "", "é\n", 1 << 70, {"pages": [3]}, "x" * ((256 << 10) - 2)]
    jobs, errors = await run_jobs(client, topic, [*values, Report(date(2026, 1, 2))])
    assert ([await job.result(60) for job in jobs], errors) == ([*values, {"day": "2026-01-02"}], [])


async def test_result_that_cannot_be_stored_is_reported_and_its_job_is_accepted(client, topic):
    cycle = []
    cycle.append(cycle)
    jobs, errors = await run_jobs(client, topic, ["é" * (128 << 10), float("nan"), cycle, object(), "\ud800", b"bytes"])
    assert [error.code for error in errors] == ["result_rejected"] * len(jobs)
    assert f"job {topic.name}/0/0 is accepted, but without its result" in min(error.detail for error in errors)
    for job, reason in zip(jobs, ("262146 bytes", "Out of range", "Circular", "object", "surrogate", "bytes"), strict=True):
        with pytest.raises(chronik.ResultUnavailableError, match=reason):
            await job.result(60)


async def test_invalid_json_of_an_encoder_is_not_sent(connect, node, topic):
    (good, bad), errors = await run_jobs(connect(node.url, encoder=json.dumps), topic, [{"a": 1}, float("inf")])
    assert (await good.result(), len(errors)) == ({"a": 1}, 1)
    assert "cannot represent Infinity" in (await bad.describe())["result_error"]


async def test_queue_without_results_never_encodes_one(connect, proxy, topic):
    encoded = []
    (job,), errors = await run_jobs(connect(proxy.url, encoder=encoded.append), topic, [object()], result_ttl_ms=None)
    assert (encoded, errors, [type(item) for item in json.loads(proxy.requests("/ack")[0].body)["accept"]]) == ([], [], [str])
    with pytest.raises(chronik.ResultUnavailableError, match=r"set its result_ttl_ms.*the worker sent none"):
        await job.result(60)


async def test_handler_that_returns_nothing_sends_null(connect, proxy, topic):
    await run_jobs(connect(proxy.url), topic, [None])
    assert json.loads(proxy.requests("/ack")[0].body)["accept"][0]["result"] is None


async def test_proxy_with_a_small_limit_loses_only_the_results_beyond_it(connect, proxy, topic):
    proxy.on("/ack", *[lambda exchange: Reply(413) if len(exchange.body) > 100_000 else exchange.forward()] * 1000)
    (large, *others), errors = await run_jobs(connect(proxy.url), topic, ["x" * 200_000, *["y" * 60_000] * 20])
    assert ([len(await job.result()) for job in others], [error.code for error in errors]) == ([60_000] * 20, ["result_rejected"])
    assert "http_413" in (await large.describe())["result_error"]


async def test_manual_accept_has_a_result_or_raises_after_it_has_accepted(connect, proxy, topic):
    queue = connect(proxy.url).queue(topic.name)
    await queue.ensure(topic.name, **SETTINGS)

    async def receive():
        await topic.write("x")
        return (await queue.receive(wait=60))[0]

    job = await receive()
    await job.accept({"pages": 3})
    assert await queue.job(job).result() == {"pages": 3}
    jobs = [await receive(), await receive()]
    await queue.alter(result_ttl_ms=None)
    jobs.append(await receive())
    proxy.on("/ack", Reply(413))
    for job, result, reason in zip(jobs, (1, {1}, 1), ("http_413", "set is not JSON", "keeps no results"), strict=True):
        with pytest.raises(chronik.ChronikError, match=f"result_rejected: .* is accepted.*{reason}"):
            await job.accept(result)
        assert (await queue.job(job).describe())["state"] == "accepted"


async def test_each_ending_without_a_result_has_its_error(client, topic):
    queue = client.queue(topic.name)
    await queue.ensure(topic.name, latest_per_key=True, **SETTINGS)
    dead = queue.job(await topic.write("x"))
    await (await queue.receive(wait=60))[0].reject("no such user")
    canceled, skipped, delayed = [queue.job(await topic.write("x", key, delay=3600)) for key in "abb"]
    await canceled.cancel()
    await queue.receive()
    endings = (dead, chronik.JobDeadError, "job_dead.*no such user"), (canceled, chronik.JobCanceledError, "job_canceled")
    for job, kind, text in (*endings, (skipped, chronik.JobSkippedError, "job_skipped")):
        with pytest.raises(kind, match=text) as raised:
            await job.result(60)
        assert raised.value.job["offset"] == job.offset
    with pytest.raises(chronik.ResultTimeoutError, match=r"after 0\.3s: it is delayed"):
        await delayed.result(0.3)
    with pytest.raises(chronik.NotFoundError):
        await queue.job(topic.name, 0, 99).result()


async def test_wait_takes_any_number_of_polls_and_survives_errors(connect, proxy, no_backoff):
    def expire(_):
        time.sleep(0.3)
        return reply(401, problem(401, "credentials_expired"))

    errors = []
    job = connect(proxy.url, retry_for=0, on_error=errors.append).queue("q").job("t/0/0")
    proxy.on("/jobs/", reply(200, {"state": "locked"}), Reply(502), None, expire, reply(200, {"state": "accepted", "result": 7}))
    assert await job.result(86_400) == 7
    assert [error.code for error in errors] == ["http_502", "network_error", "credentials_expired"]
    assert {request.path.partition("?")[2] for request in proxy.seen} == {"wait=20.000"}
    proxy.on("/jobs/", reply(200, {"state": "done"}), Reply(503))
    with pytest.raises(chronik.ResultUnavailableError, match="no longer knows"):
        await job.result()
    with pytest.raises(chronik.ResultTimeoutError, match="unknown after http_503"):
        await job.result(0)


async def test_waits_beyond_the_long_polls_take_turns(connect, proxy, topic, patch):
    patch("connections", "_RESULT_LANES", (1, 1, 1))
    patch("jobs", "_TURN_WAIT", 0.3)
    queue = connect(proxy.url).queue(topic.name)
    await queue.ensure(topic.name, **SETTINGS)
    finished, *slow = [queue.job(written) for written in await topic.write_batch([Message("x")] * 5)]
    await (await queue.receive(limit=1, wait=60))[0].accept("done")
    waits = [runtime.Task("test", job.result) for job in slow]
    await AsyncWait.until(lambda: len({request.path for request in proxy.requests("/jobs/")}) >= len(slow))
    assert (await finished.result(), await finished.result(0)) == ("done", "done")
    assert len(proxy.requests("wait=20.000")) == 1
    for job in await queue.receive(limit=4, wait=60):
        await job.accept(job.offset)
    for wait in waits:
        await wait.join()
    assert [wait.result() for wait in waits] == [1, 2, 3, 4]


async def test_wait_without_a_free_connection_keeps_its_timeout(connect, node, patch):
    patch("connections", "_RESULT_LANES", (0, 0, 0))
    patch("jobs", "_RESULT_GRACE", 0.1)
    with pytest.raises(chronik.ResultTimeoutError, match="behind the client's other calls"):
        await connect(node.url).queue("q").job("t/0/0").result(0.1)


async def test_hung_node_does_not_extend_the_timeout(connect, proxy, patch):
    patch("jobs", "_RESULT_GRACE", 0.1)
    proxy.on("/jobs/", proxy.hang)
    with pytest.raises(chronik.ResultTimeoutError, match="unknown after timeout"):
        await connect(proxy.url, timeout=600).queue("q").job("t/0/0").result(0.1)


async def test_wait_and_result_survive_a_crash_of_the_node(connect, proxy, name, tmp_path):
    nodes, errors = [Node("--data-dir", str(tmp_path))], []

    def to_latest_node(exchange):
        with suppress(OSError, HTTPException):
            return replace(exchange, upstream=nodes[-1].url).forward()

    def restart():
        nodes[-1].close()
        nodes.append(Node("--data-dir", str(tmp_path)))

    try:
        proxy.on("/v1/", *[to_latest_node] * 5000)
        client = connect(proxy.url, on_error=errors.append)
        queue = client.queue(name)
        await queue.ensure(name, **SETTINGS)
        job = queue.job(await client.topic(name).write("x"))
        waiting = runtime.Task("test", job.result)
        await AsyncWait.until(lambda: proxy.requests("/jobs/"))
        restart()
        await (await queue.receive(wait=60))[0].accept("kept")
        await waiting.join()
        assert (waiting.result(), errors[0].code) == ("kept", "network_error")
        restart()
        assert await job.result() == "kept"
    finally:
        nodes[-1].close()


async def test_signed_url_shows_one_job_without_credentials(connect, secured, name):
    client = connect(secured.url, user="alice", password=secured.password)
    (job, _), _ = await run_jobs(client, client.topic(name), ["mine", "other"])
    url = (await job.sign(expires_in=600))["url"]
    async with httpx.AsyncClient(trust_env=False, timeout=120) as browser:
        assert (await browser.get(url + "&wait=30")).json()["result"] == "mine"
        assert (await browser.get(url.replace("/0/0?", "/0/1?"))).status_code in (401, 403)


async def test_progress_and_worker_are_visible_long_before_a_renewal(client, topic):
    queue, stop, seen = client.queue(topic.name), threading.Event(), []
    await queue.ensure(topic.name, lock_ms=43_200_000)
    await topic.write("x")

    async def handle(job):
        async def is_shown():
            seen.append(await queue.job(job).describe())
            return "progress" in seen[-1]

        stop.set()
        await job.progress({"done": 1})
        for invalid in ("é" * 512, float("nan"), object()):
            with pytest.raises((TypeError, ValueError)):
                await job.progress(invalid)
        await AsyncWait.until_true(is_shown)

    await queue.work(handle, stop=stop, worker_name="mailer-1")
    assert (seen[-1]["progress"], seen[-1]["worker"]) == ({"done": 1}, "mailer-1")
