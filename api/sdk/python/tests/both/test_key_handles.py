"""Topic.key, and signed URLs."""

import pytest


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
    signed = await topic.sign("write", keep_headers=["X-GitHub-Event"], idempotency_header="X-GitHub-Delivery")
    for _ in range(2):
        await client.request("POST", signed["path"], body={}, headers={"X-GitHub-Event": "push", "X-GitHub-Delivery": "7"})
    assert [(record.header("x-github-event"), record.header("x-github-delivery")) async for record in topic.read()] == [("push", "7")]
