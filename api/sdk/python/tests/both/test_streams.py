"""Leases, and closing, erasing and truncating the stream of a key."""

import time

import httpx
import pytest
from servers import lose_response, reply
from waiting import AsyncWait

from chronik import LeaseLostError, Message, NotFoundError, PreconditionFailedError, RequestTimeoutError, StreamClosedError


async def test_lease_is_exclusive_and_released(connect, proxy, topic):
    key = connect(proxy.url).topic(topic.name).key("k")
    proxy.on("expect_key_offset=0", lose_response)
    async with key.lease("a", ttl=3600) as first:
        first.check()
        with pytest.raises(PreconditionFailedError):
            await key.lease("b", ttl=3600).__aenter__()
    with pytest.raises(ZeroDivisionError):
        async with key.lease("b", ttl=3600) as second:
            raise ZeroDivisionError
    assert (first.token, second.token, first.held, await key.get()) == (0, 2, False, None)
    with pytest.raises(LeaseLostError):
        async with key.lease("c", ttl=3600):
            await key.put("thief")
    assert (await key.get()).text() == "thief"


async def test_lease_renews_itself(patch, proxy, connect, name):
    patch("lease", "_RENEW_AFTER", 1e-5)
    key = connect(proxy.url).topic(name).key("k")
    async with key.lease("a", ttl=3600) as lease:
        await AsyncWait.until(lambda: len(proxy.requests("/keys/k")) > 3)
        assert (lease.held, lease.token) == (True, 0)
    assert await key.get() is None


async def test_lease_is_lost_while_a_renewal_hangs(patch, proxy, connect, topic):
    patch("lease", "_RENEW_AFTER", 0.001)
    patch("lease", "_LOST_AFTER", 0.02)
    acquired = reply(201, {"partition": 0, "offset": 7})  # An attempt has only 0.1 seconds, so acquiring may take several.
    proxy.on("/keys/k", *[lambda exchange: acquired if "If-None-Match" in exchange.headers else proxy.hang(exchange)] * 100)
    began, lease = time.monotonic(), connect(proxy.url).topic(topic.name).key("k").lease("a", ttl=100)
    await lease.__aenter__()
    await AsyncWait.until(lease.lost.is_set)
    assert (time.monotonic() - began < 100, lease.held, lease.token) == (True, False, 7)
    with pytest.raises(LeaseLostError):
        await lease.__aexit__(None)


async def test_followers_end_at_a_closed_stream(topic):
    key = topic.key("k")
    await key.write(1)
    await key.write_batch([Message(2), Message(3)], close=True, ttl=3600)
    await topic.key("other").write(4, close=True)
    for records, want in ((key.follow("earliest"), [1, 2, 3]), (key.follow(tail=2), [2, 3]), (key.follow(), []), (key.read(), [1, 2, 3])):
        assert ([record.json() async for record in records], records.stream_closed, records.may_be_truncated) == (want, True, False)
    with pytest.raises(StreamClosedError) as closed:
        await key.write(5)
    assert closed.value.current_offset == await key.last_offset()
    with pytest.raises(ValueError, match="close"):
        await key.write_batch([], close=True)


async def test_retried_erase_spares_new_records(connect, node, proxy, topic):
    await topic.key("é").write("old")

    def write_between(exchange):
        exchange.forward()
        httpx.post(f"{node.url}/v1/topics/{topic.name}/records", params={"key": "é"}, content="new", trust_env=False).raise_for_status()

    proxy.on("purge=true", write_between)
    erasure = await connect(proxy.url).topic(topic.name).key("é").erase(purge=True)
    assert (await topic.wait_for_erasure(erasure["id"]))["state"] == "done"
    assert [record.text() async for record in topic.read()] == ["new"]
    proxy.on("/erasures/", lambda _: reply(200, {"state": "pending", "remaining": [{"detail": "node 3 is down"}]}))
    with pytest.raises(RequestTimeoutError, match="node 3 is down"):
        await connect(proxy.url).topic(topic.name).wait_for_erasure(erasure["id"], timeout=0)


async def test_cut_history_is_reported(topic, caplog):
    await topic.create(partitions=1)
    key = topic.key("k")
    await key.write(1, expect_key_offset=-1)
    await topic.key("other").write(2, expect_key_offset=-1)
    await key.write(3, expect_key_offset=0)
    assert len(caplog.messages) == 1
    await topic.trim(0, 1)
    for records in (key.read(), key.follow("earliest", limit=1)):
        assert ([record.json() async for record in records], records.may_be_truncated) == ([3], True)
    assert ["may have been deleted" in message for message in caplog.messages] == [False, True]
    for records in (key.read(require_complete=True), key.follow("earliest", require_complete=True)):
        with pytest.raises(NotFoundError, match="history_truncated"):
            await anext(records)
