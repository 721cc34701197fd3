import json
import os
import socket
from base64 import b64encode

import pytest
from servers import Proxy, Reply, lose_response, problem, reply
from waiting import AsyncWait

import chronik
from chronik import Message
from chronik._async import runtime

SECRET = "whsec_" + b64encode(b"s" * 32).decode()


async def with_dead_jobs(client, topic, values):
    """Return a queue whose jobs have all been rejected."""
    queue = client.queue(topic.name)
    await queue.create(topic.name, lock_ms=600_000)
    for value in values:
        await topic.write(value)
        (job,) = await queue.receive(wait=60)
        await job.reject(f"bad {job.offset}")
    return queue


async def test_a_written_job_is_inspected_and_changed(client, topic):
    queue = client.queue(topic.name)
    await queue.create(topic.name, lock_ms=600_000)
    job = queue.job(await topic.write("later", delay=3600))
    assert (await job.describe())["state"] == "delayed"
    assert (await job.deliver_now())["state"] == "waiting"
    (received,) = await queue.receive(wait=60)
    assert (await queue.job(received).describe())["state"] == "locked"
    await received.accept()
    with pytest.raises(chronik.ConflictError, match="job_state"):
        await job.cancel()
    resent = await queue.job(topic.name, 0, 0).resend()
    assert (resent["state"], resent["redrives"]) == ("waiting", 1)
    assert (await queue.job(resent).cancel())["state"] == "canceled"
    with pytest.raises(chronik.ChronikError, match=str(2**53 - 1)):
        await queue.job(topic.name, 0, 2**53 - 1).describe()


async def test_every_write_names_its_job(client, topic):
    put = await topic.keys.put("k", "a")
    async with topic.producer() as producer:
        delivery = await producer.send("b", "k")
    results = [put, await delivery.result(), await topic.write(None, "k"), *await topic.write_batch([Message("c", "k")])]
    jobs = [client.queue("q").job(result) for result in results]
    assert [(job.topic, job.partition, job.offset) for job in jobs] == [(topic.name, 0, offset) for offset in range(4)]


@pytest.mark.parametrize("position", [(), ("t",), ("t", 0), ("t", 0, -1), ("t", 0, 1.0), ("t", "0/..", 1), ("..", 0, 1), ({"test": True},)])
async def test_a_wrong_position_is_rejected(client, position):
    with pytest.raises((TypeError, ValueError)):
        client.queue("q").job(*position)


async def test_a_job_is_found_by_its_name(client):
    job = client.queue("q").job("orders/1/17")
    assert (job.topic, job.partition, job.offset) == ("orders", 1, 17)
    for name in ("orders", "orders/1", "orders/1/-17", "/1/17", "orders/1/17/0"):
        with pytest.raises(ValueError, match="TOPIC/PARTITION/OFFSET"):
            client.queue("q").job(name)


async def test_a_redrive_sums_the_failures_of_its_pages(connect, proxy):
    first = {"redriven": 1, "failed": 2, "first_failure": "first", "next_page_token": "a"}
    proxy.on("/redrive", reply(200, first), reply(200, {"redriven": 0, "failed": 3, "first_failure": "later"}))
    assert await connect(proxy.url).queue("q").redrive(where="json.typo") == {"redriven": 1, "failed": 5, "first_failure": "first"}


async def test_a_canceled_job_loses_its_lock_and_the_worker_continues(client, topic, clock):
    await topic.write_batch(Message(text) for text in ("canceled", "next"))
    queue, stop, errors = client.queue(topic.name), runtime.Event(), []

    async def handle(job):
        if job.text() == "next":
            stop.set()
            return
        await queue.job(job).cancel()
        clock.now += 201
        await AsyncWait.until(lambda: job.lock_lost)

    await queue.work(handle, topics=topic.name, lock=600, stop=stop, on_error=errors.append)
    assert [(await queue.job(topic.name, 0, offset).describe())["state"] for offset in (0, 1)] == ["canceled", "accepted"]
    assert {error.code for error in errors} == {"lock_expired"}


async def test_dead_letters_are_listed_searched_and_redriven(client, topic):
    queue = await with_dead_jobs(client, topic, [{"n": 0}, {"n": 1}, {"n": 2**62 + 1}, b"\xff", {"n": 4}])
    letters = [letter async for letter in queue.dead_letters(page_size=2)]
    assert [(letter.offset, letter.deliveries, letter.last_error) for letter in letters] == [(n, 1, f"bad {n}") for n in (4, 3, 2, 1, 0)]
    assert (letters[1].record.value, letters[1].record.topic) == (b"\xff", topic.name)
    search = queue.dead_letters(where="json.n > 1", decode=True, page_size=1)
    assert [letter.record.json()["n"] async for letter in search] == [4, 2**62 + 1]
    assert (search.failed, bool(search.first_failure)) == (1, True)
    with pytest.raises(chronik.InvalidRequestError):
        await queue.redrive(where="json.n >")
    assert await queue.redrive(jobs=[letters[1], f" {topic.name}/0/0\n"]) == {"redriven": 2}
    assert await queue.redrive(where="json.n > 1") == {"redriven": 2}
    assert [letter.offset async for letter in queue.dead_letters()] == [1]
    assert await queue.purge() == {"purged": 4}
    assert await queue.purge(include_dead=True) == {"purged": 1}


async def test_an_empty_selection_redrives_nothing(connect, proxy):
    queue = connect(proxy.url).queue("q")
    assert await queue.redrive(jobs=iter(())) == {"redriven": 0}
    for selection in ({"where": ""}, {"where": " \n"}, {"where": None}, {"jobs": None}, {"jobs": [], "where": "true"}, {"jobs": "t"}):
        with pytest.raises((TypeError, ValueError)):
            await queue.redrive(**selection)
    assert proxy.seen == []


async def test_searches_continue_after_an_empty_page(connect, proxy):
    queue = connect(proxy.url).queue("q")
    unreadable = {"topic": "t", "partition": 0, "offset": 2**53 - 1, "state": "dead"}
    proxy.on("/dead-letters", reply(200, {"jobs": [], "next_page_token": "a"}), reply(200, {"jobs": [unreadable]}))
    assert [(letter.offset, letter.record) async for letter in queue.dead_letters(where="true")] == [(2**53 - 1, None)]
    assert proxy.seen[1].path.endswith("?where=true&page_token=a")

    first, empty = reply(200, {"redriven": 2, "next_page_token": "a"}), reply(200, {"redriven": 0, "next_page_token": "b"})
    proxy.on("/redrive", first, empty, reply(200, {"redriven": 3}), first, reply(403, problem(403, "forbidden")))
    assert await queue.redrive(where="true") == {"redriven": 5}
    bodies = [json.loads(exchange.body) for exchange in proxy.requests("/redrive")]
    assert bodies == [{"where": "true"}, {"where": "true", "page_token": "a"}, {"where": "true", "page_token": "b"}]
    with pytest.raises(chronik.PermissionDeniedError) as caught:
        await queue.redrive(where="true")
    assert caught.value.outcome == "unknown"


async def test_only_safe_changes_are_repeated_after_a_lost_response(connect, proxy, topic, no_backoff):
    queue = connect(proxy.url).queue(topic.name)
    await queue.create(topic.name)
    job = queue.job(await topic.write("x", delay=3600))
    proxy.on("/deliver-now", lose_response)
    proxy.on("/cancel", lose_response)
    assert [(await job.deliver_now())["state"], (await job.cancel())["state"]] == ["waiting", "canceled"]
    for route, call in {"/resend": job.resend, "/purge": queue.purge, "/test": queue.test, "/redrive": queue.redrive}.items():
        proxy.on(route, lose_response)
        with pytest.raises(chronik.NetworkError) as caught:
            await call()
        assert (caught.value.outcome, len(proxy.requests(route))) == ("unknown", 1)


async def test_webhook_settings_test_and_history(client, topic):
    queue = client.queue(topic.name)
    await queue.create(topic.name, where="json.send", rate_limit={"deliveries": 1000})
    with pytest.raises(chronik.ConflictError, match="push_not_configured"):
        await queue.test()
    with Proxy("") as endpoint:
        endpoint.on("POST", Reply(500, b"<b>broken</b>"), *[Reply(204)] * 60)
        state = await queue.alter(push={"url": endpoint.url, "secret": SECRET, "headers": {"X-Tenant": "north"}})
        assert (state["where"], state["rate_limit"]["deliveries"], state["push"]["header_names"]) == ("json.send", 1000, ["X-Tenant"])
        assert state["push"]["content_type"] == "auto"
        attempt = await queue.test()
        assert (attempt["result"], attempt["status"], attempt["response"]) == ("failed", 500, "<b>broken</b>")
        skipped, sent, *_ = await topic.write_batch(Message({"send": n > 0}) for n in range(61))

        async def all_recorded():  # more than one page
            return len({attempt["webhook_id"] async for attempt in queue.attempts()}) == 61

        await AsyncWait.until_true(all_recorded)
    hooks = [chronik.verify_webhook(SECRET, exchange.body, exchange.headers) for exchange in endpoint.seen]
    assert {(hook.test, hook.offset) for hook in hooks} == {(True, None)} | {(False, offset) for offset in range(1, 61)}
    assert endpoint.seen[1].headers["X-Tenant"] == "north"
    assert (await queue.job(skipped).describe())["state"] == "skipped"
    assert [attempt["test"] async for attempt in queue.attempts(result="failed")] == [True]
    assert [attempt["webhook_id"] async for attempt in queue.job(hooks[1]).attempts()] == [hooks[1].id]
    assert [attempt async for attempt in queue.job(sent).attempts(result="failed")] == []


async def test_jobs_are_listed_by_state_with_their_workers(client, topic):
    queue = client.queue(topic.name)
    await queue.create(topic.name, lock_ms=600_000)
    await topic.write_batch([Message({"n": n}, delay=3600 if n > 2 else None) for n in range(6)])
    (first,) = await queue.receive(wait=60)
    await first.progress({"json": 1, "step": {"a": 0, "json": [2]}})
    await queue.receive(wait=60, worker_name=" wörker\r\n1 ")
    assert [job.record.json()["n"] async for job in queue.jobs(page_size=2)] == list(range(6))
    locked = [(job.state, job.worker, job.progress, bool(job.started_at)) async for job in queue.jobs("locked", decode=True)]
    host = f"{socket.gethostname()}:{os.getpid()}"
    assert locked == [("locked", host, {"json": 1, "step": {"a": 0, "json": [2]}}, True), ("locked", "w_rker__1", None, True)]
    assert [(job.offset, bool(job.due_at)) async for job in queue.jobs("delayed", where="json.n != 4")] == [(3, True), (5, True)]
    assert {worker["name"]: worker["locked"] for worker in (await queue.activity())["workers"]} == {host: 1, "w_rker__1": 1}
    with pytest.raises(ValueError, match="worker_name"):
        await queue.receive(worker_name=" ")


async def test_selected_jobs_are_canceled_and_made_due(client, topic):
    queue = client.queue(topic.name)
    await queue.create(topic.name)
    written = await topic.write_batch([Message({"n": n}, delay=3600) for n in range(6)])
    for change in (queue.cancel, queue.deliver_now):
        assert await change(jobs=[]) == {"changed": 0}
        for mistake in (
            {},
            {"jobs": None},
            {"where": None},
            {"where": " "},
            {"state": None},
            {"state": ""},
            {"jobs": [], "state": "delayed"},
        ):
            with pytest.raises((TypeError, ValueError)):
                await change(**mistake)
    assert await queue.cancel(jobs=written[:1]) == {"changed": 1}
    assert await queue.deliver_now(where="json.n <= 2") == {"changed": 2}
    assert await queue.cancel(state="delayed", where="json.n != 5") == {"changed": 2}
    assert [(job.offset, job.state) async for job in queue.jobs()] == [(1, "waiting"), (2, "waiting"), (5, "delayed")]


async def test_a_change_of_jobs_follows_its_page_tokens(connect, proxy):
    pages = (
        {"changed": 2, "next_page_token": "a"},
        {"changed": 0, "next_page_token": "b", "failed": 1, "first_failure": "why"},
        {"changed": 1},
    )
    proxy.on("/cancel", *[reply(200, page) for page in pages])
    assert await connect(proxy.url).queue("q").cancel(state="waiting") == {"changed": 3, "failed": 1, "first_failure": "why"}
    bodies = [json.loads(request.body) for request in proxy.seen]
    assert bodies == [{"state": "waiting"}, {"state": "waiting", "page_token": "a"}, {"state": "waiting", "page_token": "b"}]


async def test_topics_keep_the_order_of_their_priority(client, name):
    queue, topics = client.queue(name), [name + "-urgent", name + "-bulk"]
    assert (await queue.ensure(topics, priority="topics"))["topics"] == topics
    assert (await queue.alter(topics=topics[::-1]))["topics"] == topics[::-1]
