import json
from dataclasses import replace

import pytest
from servers import Reply, lose_response, problem

import chronik
from chronik._async import runtime


async def test_odd_keys(topic):
    keys = ["a/b", "%", "%2F", "a b+c?d#e", "é😀", "...", "/", "a//b/", b"\xff\x00"]
    for number, key in enumerate(keys):
        await topic.keys.put(key, number)
    assert [(await topic.keys.get(key)).json() for key in keys] == list(range(len(keys)))
    assert [record.key async for record in topic.keys.list(prefix="%")] == [b"%", b"%2F"]
    for key in ("", ".", "..", "a/../..", b".."):
        with pytest.raises(ValueError, match="key"):
            await topic.keys.delete(key)


async def test_conditions(topic):
    with pytest.raises(chronik.NotFoundError, match="unknown_topic"):
        await topic.keys.get("k")
    first = await topic.keys.put("k", 1, if_absent=True)
    second = await topic.keys.put("k", 2, if_offset=first.offset)
    for condition in ({"if_absent": True}, {"if_offset": first.offset}):
        with pytest.raises(chronik.PreconditionFailedError):
            await topic.keys.put("k", 3, **condition)
    with pytest.raises(chronik.PreconditionFailedError):
        await topic.keys.delete("k", if_offset=first.offset)
    await topic.keys.delete("k", if_offset=second.offset)
    await topic.keys.delete("k")
    with pytest.raises(chronik.PreconditionFailedError):
        await topic.keys.delete("k", if_offset=second.offset)
    assert await topic.keys.get("k") is None


async def test_concurrent_updates_apply_once_despite_lost_responses(connect, proxy, name):
    keys = connect(proxy.url).topic(name).keys
    proxy.on("PUT", *[lose_response] * 6)

    async def count():
        for _ in range(5):
            await keys.update("n", lambda record: (record.json() if record else 0) + 1)

    for task in [runtime.Task("count", count) for _ in range(3)]:
        await task.join()
        task.result()
    assert (await keys.get("n")).json() == 15
    proxy.on("DELETE", lose_response)
    assert await keys.update("n", lambda _: None) is None
    assert await keys.get("n") is None


async def test_listing_continues_as_a_stream(topic):
    await topic.keys.put("a", 1)
    listing = topic.keys.list()
    assert [record.key async for record in listing] == [b"a"]
    await topic.keys.delete("a")
    assert [(record.key, record.value) async for record in topic.follow(cursor=listing.cursor, limit=1)] == [(b"a", None)]


async def test_listing_in_parts(topic):
    for key in "abc":
        await topic.keys.update(key, lambda _: 1, headers={"by": "me"}, content_type="x/y")
    first = topic.keys.list(limit=2, page_size=1)
    assert [(record.key, record.header("by"), record.header("content-type")) async for record in first] == [
        (b"a", "me", "x/y"),
        (b"b", "me", "x/y"),
    ]
    assert [record.key async for record in topic.keys.list(cursor=first.cursor)] == [b"c"]
    written = await topic.keys.put("d", 1, delay=60)
    assert (await topic.get_record(0, written.offset, isolation="read_uncommitted")).header("chronik-deliver-at").isdigit()


async def test_delete_after_a_lost_response_spares_a_newer_value(connect, proxy, topic):
    def then_write(exchange):
        exchange.forward()
        replace(exchange, method="PUT", body=b"newer", headers={}).forward()

    await topic.keys.put("k", "old")
    keys = connect(proxy.url).topic(topic.name).keys
    proxy.on("DELETE", then_write, lose_response)
    with pytest.raises(chronik.NetworkError) as caught:
        await keys.delete("k")
    assert (caught.value.outcome, (await keys.get("k")).text()) == ("unknown", "newer")
    await keys.delete("k")
    assert await keys.get("k") is None


async def test_failing_token_function_keeps_an_unknown_outcome(connect, proxy, topic):
    tokens = ["first"]
    keys = connect(proxy.url, token=tokens.pop).topic(topic.name).keys
    proxy.on("PUT", lose_response)
    with pytest.raises(chronik.ChronikError, match="callback_failed") as caught:
        await keys.put("k", "stored")
    assert (caught.value.outcome, (await topic.keys.get("k")).text()) == ("unknown", "stored")
    with pytest.raises(IndexError):
        await keys.put("k", "never sent")


async def test_key_that_may_have_lost_a_newer_record(connect, proxy, caplog):
    headers = {"content-type": "application/problem+json", "log-missed": "the range"}
    proxy.on("/keys/", *[Reply(404, json.dumps(problem(404, "unknown_key")).encode(), headers)] * 2)
    keys = connect(proxy.url).topic("t").keys
    assert [await keys.get(key) for key in "ab"] == [None, None]
    assert caplog.text.count("keys of /v1/topics/t may have outdated values") == 1


async def test_conditions_name_the_last_known_rewind(connect, proxy, topic):
    remote = connect(proxy.url).topic(topic.name)
    first = await remote.keys.put("k", 0)
    await remote.write(1, "k", expect_key_offset=first.offset)

    async def change(_):
        remote._transport.connections.as_of = 7  # as after another call's response
        return 2

    second = await remote.keys.update("k", change)
    await remote.keys.put("k", 3, if_offset=second.offset)
    writes = [*proxy.requests("POST"), *proxy.requests("PUT")]
    assert [exchange.headers.get("log-as-of") for exchange in writes] == ["1", None, "1", "7"]
