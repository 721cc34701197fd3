"""Time limits, postponing, tracebacks and crash isolation."""

import json
import threading
import time
from contextlib import suppress
from dataclasses import replace

import pytest
from servers import Reply, problem, reply
from waiting import AsyncWait

import chronik
from chronik._async import runtime


@pytest.fixture(autouse=True)
def short_waits(patch):
    patch("queue", "POLL_WAIT", 0.05)
    patch("handler", "_CLEANUP_TIME", 0)


class Script:
    """Delivers jobs whose receipts are their values, and notes the acknowledgements. A job that begins with "alone" must run so."""

    def __init__(self, proxy, *pages, **fields):
        self.events, self.results, self.unknown = [], {}, ()
        self._pages = list(pages)
        self._fields = {"topic": "t", "partition": 0, "offset": 0, "timestamp": 0, "key": None, "headers": [], "delivery": 1, **fields}
        proxy.on("/queues/", *[self._respond] * 5000)

    def _respond(self, exchange):
        if any(f'"{field}":'.encode() in exchange.body for field in self.unknown):
            return reply(400, problem(400, "unknown_field"))
        if exchange.path.endswith("/receive"):
            names = self._pages.pop(0) if self._pages else []
            return reply(200, {"records": [{**self._fields, "value": n, "receipt": n, "alone": n.startswith("alone")} for n in names]})
        results = []
        for action, items in json.loads(exchange.body).items():
            for item in [{"receipt": receipt} for receipt in items] if action == "accept" else items:
                event = f"{action} {item['receipt']} {item.get('delay_ms', item.get('lock_ms', ''))}".strip()
                self.events.append(f"start {item['receipt']}" if item.get("start") else event)
                results.append({"receipt": item["receipt"], **self.results.get(self.events[-1], {"status": "ok"})})
        return reply(200, {"results": results})


@pytest.fixture
def errors():
    return []


@pytest.fixture
def work(connect, proxy, errors):
    return lambda handler, **options: connect(proxy.url).queue("q").work(handler, lock=6000, on_error=errors.append, **options)


async def ignore_cancellation(until):
    with suppress(*runtime.INTERRUPTIONS):
        await until.wait()
    await until.wait()


@pytest.mark.parametrize(("timeout", "timeout_ms"), [(0.2, 600_000), (600, 200), (None, 200)])
async def test_hung_handler_loses_its_slot_and_its_say(proxy, work, errors, timeout, timeout_ms):
    script, stop, wake, late = Script(proxy, ["a"], ["b"], timeout_ms=timeout_ms), runtime.Event(), runtime.Event(), []

    async def handle(job):
        if job.text() == "b":
            stop.set()
        await ignore_cancellation(wake)
        with pytest.raises(chronik.ConflictError):
            await job.accept()
        late.append(job.lock_lost)

    await work(handle, timeout=timeout, stop=stop)
    wake.set()
    await AsyncWait.until(lambda: late == [True, True])
    assert (script.events, [error.code for error in errors]) == (["release a", "release b"], ["job_timeout"] * 2)
    sent = json.loads(proxy.requests("/ack")[0].body)["release"][0]
    assert sent["reason"] == "the handler exceeded its time limit of 0.2s"
    assert "in ignore_cancellation" in sent["traceback"]


async def test_too_many_hung_handlers_end_the_worker(proxy, work, patch):
    patch("handler", "_MAX_ABANDONED", 1)
    script, wake = Script(proxy, ["a"], ["b"]), runtime.Event()
    with pytest.raises(chronik.ChronikError, match="2 handlers still run"):
        await work(lambda _: ignore_cancellation(wake), timeout=0.01)
    wake.set()
    assert script.events == ["release a", "release b"]


async def test_postponing_uses_no_delivery_and_a_failure_keeps_its_traceback(client, topic, errors):
    queue, stop, deliveries = client.queue(topic.name), runtime.Event(), []
    await queue.ensure(topic.name, max_deliveries=1, timeout_ms=600_000, max_age_ms=600_000)
    written = await topic.write("x")

    async def handle(job):
        deliveries.append(job.delivery)
        if len(deliveries) == 1:
            raise chronik.Postpone(0.01)
        if len(deliveries) == 2:
            return await job.postpone(0)
        stop.set()
        raise ValueError("é" * 5000 + "the end")

    await queue.work(handle, stop=stop, on_error=errors.append)
    assert (deliveries, [type(error) for error in errors]) == ([1, 1, 1], [ValueError])
    where = (await queue.job(written).describe())["last_traceback"]
    assert "in handle" in where and "the end" in where and len(where.encode()) <= 4096


async def test_rejected_postponement_is_a_visible_failure(client, topic, errors):
    await topic.create(configs={"retention.ms": 3_600_000})
    queue, stop, written = client.queue(topic.name), runtime.Event(), await topic.write("x")

    def handle(_):
        stop.set()
        raise chronik.Postpone(86_400)

    await queue.work(handle, topics=topic.name, stop=stop, on_error=errors.append)
    assert len(errors) == 1
    assert "could not be postponed" in (await queue.job(written).describe())["last_error"]
    for delay in (None, -1, 8 * 86_400):
        with pytest.raises(ValueError, match="delay"):
            chronik.Postpone(delay)


async def test_suspects_run_one_at_a_time_after_all_acknowledgements(proxy, work):
    proxy.on("/ack", Reply(503))
    script, stop = Script(proxy, ["alone1", "a", "alone2", "alone3"], ["b"]), runtime.Event()
    script.results["start alone2"] = {"status": "expired"}

    def handle(job):
        script.events.append("run " + job.text())
        if job.text() == "b":
            stop.set()

    await work(handle, concurrency=8, stop=stop)
    assert ", ".join(script.events) == (
        "run a, accept a, start alone1, run alone1, accept alone1, start alone2, start alone3, run alone3, accept alone3, run b, accept b"
    )


async def test_suspect_does_not_wait_forever(proxy, work, errors, patch):
    patch("worker", "_FIRST_ALONE_WAIT", 0.01)
    script, stop = Script(proxy, ["slow", "alone1"], ["alone2"]), runtime.Event()

    async def handle(_):
        await AsyncWait.until(lambda: len(script.events) == 2)
        stop.set()

    await work(handle, concurrency=2, stop=stop)
    assert script.events == ["postpone alone1 40", "postpone alone2 80", "accept slow"]
    assert [error.code for error in errors] == ["isolation_postponed"] * 2


async def test_waiting_suspect_is_renewed_and_given_back_on_stop(proxy, connect, clock, patch):
    patch("worker", "_FIRST_ALONE_WAIT", 600)
    script, stop = Script(proxy, ["slow", "alone"]), runtime.Event()

    async def handle(_):
        clock.now += 0.5
        await AsyncWait.until(lambda: len(script.events) == 2)
        stop.set()
        await AsyncWait.until(lambda: len(script.events) == 3)

    await connect(proxy.url).queue("q").work(handle, concurrency=2, lock=1, stop=stop)
    assert script.events == ["renew slow 1000", "renew alone 1000", "postpone alone 0", "accept slow"]


async def test_suspect_that_an_old_node_cannot_start_neither_runs_nor_dies(proxy, work):
    script, stop = Script(proxy, ["alone"], ["a"]), runtime.Event()
    script.unknown = "start", "postpone"
    await work(lambda _: stop.set(), stop=stop)
    assert script.events == ["renew alone 100", "accept a"]


@pytest.mark.parametrize("unknown", [("traceback", "postpone"), ("traceback", "postpone", "isolate")])
async def test_old_node_gets_no_new_fields_for_a_minute(proxy, work, errors, clock, unknown):
    script, stop = Script(proxy, ["fail"], ["raise"], ["call"], ["upgraded"]), runtime.Event()
    script.unknown = unknown

    async def handle(job):
        if job.text() == "fail":
            raise chronik.Release
        if job.text() == "call":
            return await job.postpone(2)
        if job.text() == "upgraded":
            await AsyncWait.until(lambda: len(script.events) == 3)
            script.unknown = ()
            clock.now += 61
            stop.set()
        raise chronik.Postpone(1)

    await work(handle, stop=stop)
    assert sorted(script.events) == ["postpone upgraded 1000", "release call 2000", "release fail", "release raise 1000"]
    assert [error.code for error in errors] == ["postpone_unsupported"] * 2


@pytest.mark.parametrize("timeout", [None, 600])
async def test_returned_postponement_counts(proxy, work, timeout):
    script, stop = Script(proxy, ["a"]), runtime.Event()

    async def handle(job):
        stop.set()
        return chronik.Postpone(60)

    await work(handle, stop=stop, timeout=timeout)
    assert script.events == ["postpone a 60000"]


async def test_worker_does_not_create_a_deleted_queue_again(connect, proxy, client, topic):
    await topic.write("job")
    seen, deletions = [], []

    def delete_after_the_job(exchange):
        if seen and not deletions:
            deletions.append(replace(exchange, method="DELETE", path=exchange.path.removesuffix("/receive")).forward())
        return exchange.forward()

    def handle(job):
        seen.append(job)
        if len(seen) > 1:
            stop.set()

    proxy.on("/receive", *[delete_after_the_job] * 5000)
    stop = runtime.Event()
    with pytest.raises(chronik.NotFoundError, match=r"unknown_queue.*was deleted"):
        await connect(proxy.url).queue(topic.name).work(handle, topics=topic.name, lock=600, stop=stop)
    assert (len(seen), [entry async for entry in client.queues(topic.name)]) == (1, [])


async def test_only_a_receive_that_cannot_create_the_queue_waits(connect, proxy):
    receives = []

    def delete_during_the_wait(exchange):
        body = json.loads(exchange.body)
        receives.append((body.get("topics"), body["wait_ms"]))
        return reply(404, problem(404, "unknown_queue")) if body["wait_ms"] else reply(200, {"records": []})

    proxy.on("/receive", delete_during_the_wait, delete_during_the_wait)
    with pytest.raises(chronik.NotFoundError, match="was deleted"):
        await connect(proxy.url).queue("q").work(print, topics="t", lock=600)
    assert receives == [(["t"], 0), (None, 50)]


@pytest.mark.parametrize(("nodes", "lost"), [(1, False), (3, True)])
async def test_lock_outlasts_its_deadline_only_while_a_single_node_restarts(connect, proxy, patch, nodes, lost):
    async def handle(job):
        await AsyncWait.until(lambda: time.monotonic() > job._locked_at + 1.2)
        seen.append(job.lock_lost)
        stop.set()

    patch("worker", "_COUNT_AFTER", 0)
    seen, stop = [], threading.Event()
    stopping = reply(503, problem(503, "shutting_down", retryable=True))
    proxy.on("/v1/cluster", reply(200, {"nodes": [{}] * nodes}))
    proxy.on("/ack", *[lambda _: reply(200, {"results": [{"receipt": "a", "status": "ok"}]}) if seen else stopping] * 100)
    Script(proxy, ["a"])
    await connect(proxy.url).queue("q").work(handle, lock=1, stop=stop)
    assert seen == [lost]


async def test_shutdown_gives_back_only_the_unfinished_jobs(client, topic, errors):
    queue, stop, wake, started, late = client.queue(topic.name), runtime.Event(), runtime.Event(), [], []
    await queue.ensure(topic.name, max_deliveries=1, lock_ms=600_000, result_ttl_ms=600_000)
    finished, _, _ = await topic.write_batch([chronik.Message(name) for name in ("finishes", "hangs", "hangs")])

    async def handle(job):
        started.append(job)
        if job.text() == "finishes":
            return "done"
        await AsyncWait.until(lambda: len(started) == 3 and any(other._settled for other in started))
        stop.set()
        await ignore_cancellation(wake)
        late.append(job.lock_lost)
        raise ValueError("ignored")

    await queue.work(handle, concurrency=3, stop=stop, shutdown_timeout=0.2, on_error=errors.append)
    assert await queue.job(finished).result(0) == "done"
    assert [(job.offset, job.delivery) for job in await queue.receive(limit=3, wait=60)] == [(1, 1), (2, 1)]
    wake.set()
    await AsyncWait.until(lambda: len(late) == 2)
    assert (late, [(error.code, error.detail[:2]) for error in errors]) == ([True, True], [("shutdown_timeout", "2 ")])


@pytest.mark.parametrize("timeout", [None, 600])
async def test_shutdown_ends_a_single_hung_handler(proxy, work, timeout):
    script, stop, wake = Script(proxy, ["a"]), runtime.Event(), runtime.Event()

    async def handle(_):
        stop.set()
        await wake.wait()

    await work(handle, stop=stop, timeout=timeout, shutdown_timeout=0)
    wake.set()
    assert script.events == ["postpone a 0"]


async def test_job_that_finishes_before_the_deadline_is_accepted(proxy, work, errors):
    script, stop = Script(proxy, ["a"]), runtime.Event()

    async def handle(_):
        stop.set()
        await runtime.sleep(0.2)

    await work(handle, stop=stop, shutdown_timeout=600)
    assert (script.events, errors) == (["accept a"], [])


async def test_shutdown_repeats_the_accept_that_a_handler_is_sending(proxy, work, errors):
    stop = threading.Event()
    proxy.on("/ack", lambda exchange: stop.set() or proxy.hang(exchange))
    script = Script(proxy, ["a"])
    await work(lambda job: job.accept(), stop=stop, shutdown_timeout=0)
    assert (script.events, errors) == (["accept a"], [])


@pytest.mark.parametrize("finishes", [False, True])
async def test_shutdown_reports_the_outcomes_that_it_cannot_send(proxy, work, errors, patch, finishes):
    patch("worker", "_LAST_ACK_TIME", 0.1)
    proxy.on("/ack", *[proxy.hang] * 100)
    _, stop, wake = Script(proxy, ["a"]), runtime.Event(), runtime.Event()

    async def handle(_):
        stop.set()
        if not finishes:
            await wake.wait()

    await work(handle, stop=stop, shutdown_timeout=0.2)
    wake.set()
    assert (errors[-1].code, errors[-1].outcome) == ("shutdown_timeout", "unknown")
    assert "the outcomes of 1 of the jobs were not confirmed" in errors[-1].detail


async def test_progress_is_coalesced_and_repeated_with_each_renewal(proxy, work, clock):
    script, stop = Script(proxy, ["a"]), runtime.Event()

    async def handle(job):
        for percent in range(1001):
            await job.progress(percent)
        await AsyncWait.until(lambda: job._sent_progress == b"1000")
        script.events.clear()
        clock.now += 2001
        await AsyncWait.until(lambda: script.events)
        stop.set()

    await work(handle, stop=stop)
    sent = [json.loads(request.body)["renew"][0]["progress"] for request in proxy.requests("/ack")[:-1]]
    assert (sent[-2:], sent == sorted(sent), len(sent) < 100) == ([1000, 1000], True, True)


async def test_node_without_progress_still_renews_and_postpones(proxy, work, errors):
    script, stop = Script(proxy, ["a"]), runtime.Event()
    script.unknown = ("progress",)

    async def handle(job):
        await job.progress(1)
        await AsyncWait.until(lambda: script.events)
        stop.set()
        raise chronik.Postpone(1)

    await work(handle, stop=stop)
    assert (script.events, [error.code for error in errors]) == (["renew a 6000000", "postpone a 1000"], ["progress_unsupported"])
