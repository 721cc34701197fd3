"""Topic.key, and signed URLs."""

import time
from datetime import timedelta

import pytest
from servers import lose_response

from chronik import InvalidRequestError, Message, PreconditionFailedError


async def test_handle_reaches_only_its_key(topic):
    mine = topic.key("a/é")
    await topic.key(b"b").put("other")
    await mine.put(1, if_absent=True)
    written = await mine.write(2, headers={"h": "v"})
    assert [record.json() async for record in mine.read()] == [1, 2]
    assert [record.json() async for record in mine.follow("earliest", limit=2)] == [1, 2]
    assert (await mine.get()).header("h") == "v"
    await mine.delete(if_offset=written.offset)
    assert await mine.get() is None


async def test_key_is_required_and_cannot_be_replaced(connect, proxy):
    topic = connect(proxy.url).topic("t")
    for wrong in (None, "", b"", 17, ["a"]):
        with pytest.raises((TypeError, ValueError), match="key must"):
            topic.key(wrong)
    mine = topic.key("a")
    for method in (mine.write, mine.put, mine.read, mine.follow, mine.sign):
        with pytest.raises(TypeError, match="key"):
            await method("read", key=None)
    with pytest.raises(TypeError, match="key must"):
        await topic.sign(key=["a"])
    assert proxy.seen == []


@pytest.mark.filterwarnings("error::UserWarning")
async def test_signing_with_an_explicit_none_warns(topic):
    await topic.sign()
    with pytest.warns(UserWarning, match="every key") as caught:
        await topic.sign(key=None)
    assert caught.pop(UserWarning).filename == __file__


async def test_signed_url_receives_a_webhook_once(client, topic):
    signed = await topic.sign("write", keep_headers=["X-GitHub-Event"], idempotency_header="X-GitHub-Delivery", success_status=200)
    assert "success_status=200" in signed["path"]
    for _ in range(2):
        await client.request("POST", signed["path"], body={}, headers={"X-GitHub-Event": "push", "X-GitHub-Delivery": "7"})
    assert [(record.header("x-github-event"), record.header("x-github-delivery")) async for record in topic.read()] == [("push", "7")]


async def test_conditional_writes_survive_lost_responses(connect, proxy, topic):
    order = connect(proxy.url).topic(topic.name).key("é")
    proxy.on("expect_key_offset=-1", lose_response)
    proxy.on("expect_key_offset=0", lose_response)
    first = await order.write(1, expect_key_offset=await order.last_offset())
    *_, last = await order.write_batch([Message(2), Message(3)], expect_key_offset=first.offset)
    assert (first.duplicate, last.duplicate, last.offset) == (True, True, 2)
    for write, value in ((order.write, 4), (order.write, None), (order.write_batch, [Message(4), Message(5)])):
        with pytest.raises(PreconditionFailedError) as caught:
            await write(value, expect_key_offset=0)
        assert caught.value.current_offset == 2
    with pytest.raises(InvalidRequestError):
        await order.write_batch([Message("x" * 600_000)] * 2, expect_key_offset=2)
    assert [record.json() async for record in order.read()] == [1, 2, 3]
    assert (await order.last_offset(), await topic.key("other").last_offset()) == (2, -1)


async def test_ttl_sets_the_expiry_time(topic):
    key, before = topic.key("k"), int(time.time() * 1000)
    await key.put(1, ttl=3600)
    await key.write(2, ttl=timedelta(hours=1))
    await key.write_batch([Message(3)], ttl=3600)
    await topic.keys.update("k", lambda _: 4, ttl=3600)
    for record in [await key.get()] + [record async for record in key.read()]:
        assert before <= record.expires_at - 3_600_000 <= time.time() * 1000 + 1
    await key.put(5)
    assert (await key.get()).expires_at is None


async def test_wrong_condition_or_ttl_sends_nothing(connect, proxy):
    key = connect(proxy.url).topic("t").key("k")
    for name, values in {"expect_key_offset": (None, -2, "1", False), "ttl": (0, -1, "30s", float("inf"))}.items():
        for wrong in values:
            for write, value in ((key.write, 1), (key.write_batch, [Message(1)]), (key.put, 1)):
                with pytest.raises((TypeError, ValueError), match=name):
                    await write(value, **{name: wrong})
    for messages in ([], [1], [Message(1, "other")]):
        with pytest.raises((TypeError, ValueError), match="message"):
            await key.write_batch(messages, expect_key_offset=-1)
    assert proxy.seen == []
