import json
import socket
from datetime import UTC, datetime

import httpx
import pytest
from servers import Reply, problem, reply

import chronik
from chronik import Message
from chronik._async import runtime


async def values(records):
    return [record.json() async for record in records]


async def test_read_options(topic):
    await topic.write_batch(Message(n, str(n % 2), timestamp=1_600_000_000_000 + n) for n in range(2500))
    assert await values(topic.read()) == list(range(2500))
    assert await values(topic.read(limit=1001)) == list(range(1001))
    assert await values(topic.read(limit=0)) == []
    assert await values(topic.read(tail=2)) == [2498, 2499]
    assert await values(topic.read(partition=0, offset=2497, key="1")) == [2497, 2499]
    assert await values(topic.read(order="newest")) == list(reversed(range(2500)))
    assert await values(topic.read(datetime.fromtimestamp(1_600_000_001, UTC), until=1_600_000_001_002)) == [1000, 1001]
    assert await values(topic.read("-1h")) == []
    pages = [page async for page in topic.pages(page_size=900)]
    assert [(len(page.records), page.more) for page in pages] == [(900, True), (900, True), (700, False)]
    assert await values(topic.read(cursor=pages[1].cursor, limit=1)) == [1800]
    with pytest.raises(TypeError, match="unknown option 'form'"):
        topic.read(form="latest")


async def test_search_adds_up_its_stats(topic):
    await topic.write_batch([Message("not JSON"), *(Message({"n": n}) for n in range(1500))])
    found = topic.search("json.n >= 100")
    assert len(await values(found)) == 1400
    assert found.stats["failed"] == 1
    assert found.stats["scanned_records"] >= 1501


async def test_cursor_never_skips(topic):
    await topic.write_batch(Message(n) for n in range(1002))
    records = topic.read()
    resumed = {}
    async for record in records:
        if record.offset in (0, 999, 1000, 1001):
            resumed[record.offset] = await values(topic.read(cursor=records.cursor, limit=1))
    assert resumed == {0: [0], 999: [1000], 1000: [1000], 1001: []}


async def test_follow_from_latest_and_close_from_elsewhere(topic):
    await topic.write("old")
    async with topic.follow(key="k", where="value != 'skip'") as records:
        await topic.write_batch([Message("other"), Message("skip", "k"), Message("new", "k")])
        assert (await anext(records)).text() == "new"
        task = runtime.Task("rest", lambda: values(records))
        assert not await task.join(0.1)
        await records.close()
        assert await task.join(100)
        assert task.result() == []


async def test_follow_reports_deleted_records(topic):
    await topic.write(0)
    records = topic.read()
    await values(records)
    await topic.write_batch([Message(1), Message(2)])
    await topic.trim(0, 2)
    with pytest.raises(chronik.NotFoundError, match="offset_trimmed"):
        await anext(topic.follow(cursor=records.cursor))
    async for record in topic.follow(cursor=records.cursor, clamp=True):
        assert record.json() == 2
        break


def event(name, cursor, document):
    return f"event: {name}\ndata: {json.dumps(document)}\nid: {cursor}\n\n".encode()


def stream_from(position):
    """Return the events of a log with four records."""
    body = b"retry: 1\n\n" + event("heartbeat", position, {})
    for first in range(position, 4, 2):
        records = [{"partition": 0, "offset": n, "timestamp": 0, "key": None, "value": str(n), "headers": []} for n in (first, first + 1)]
        body += event("records", first + 2, {"records": records})
    return body


async def test_follow_resumes_after_a_break_at_every_byte(connect, no_backoff):
    cuts, errors = [], []

    async def cut_off(body):
        yield body[: cuts.pop()] if cuts else body
        if failure := (None, httpx.ReadError, httpx.ReadTimeout)[len(errors) % 3]:
            raise failure("broken")

    def respond(request):
        body = stream_from(int(request.url.params["cursor"]))
        return httpx.Response(200, headers={"Content-Type": "text/event-stream"}, content=cut_off(body))

    topic = connect("http://127.0.0.1", transport=httpx.MockTransport(respond)).topic("t")
    length = len(stream_from(0))
    for cut in range(length):
        cuts.append(cut)
        assert await values(topic.follow(cursor="0", limit=4, on_error=errors.append)) == [0, 1, 2, 3]
    assert len(errors) == length


async def test_latest_does_not_move_when_the_first_stream_breaks(connect, proxy, topic):
    await topic.write("old")
    async with connect(proxy.url).topic(topic.name).follow(on_error=lambda _: None) as records:
        await topic.write("new")
        start = records.cursor
        proxy.on("format=sse", None, Reply(204))
        assert await values(records) == []
    assert [f"cursor={start}" in exchange.path for exchange in proxy.requests("format=sse")] == [True, True]
    assert [record.text() async for record in topic.read(cursor=start)] == ["new"]


async def test_follow_survives_temporary_errors_only(connect, proxy, no_backoff):
    sse = {"Content-Type": "text/event-stream"}
    broken = Reply(200, stream_from(0)[:-20], sse)
    retryable = Reply(200, event("error", "", problem(503, "no_leader", retryable=True)), sse)
    shutdown = Reply(200, event("end", 2, {"reason": "shutdown"}), sse)
    last = Reply(200, stream_from(2) + event("error", "", problem(403, "forbidden")), sse)
    proxy.on("/", broken, Reply(502), retryable, shutdown, last)
    seen, errors = [], []
    with pytest.raises(chronik.PermissionDeniedError):
        async for record in connect(proxy.url, retry_for=0).topic("t").follow("earliest", on_error=errors.append):
            seen.append(record.json())
    assert seen == [0, 1, 2, 3]
    assert [error.code for error in errors] == ["network_error", "http_502", "no_leader", "stream_ended"]
    assert all("cursor=2" in exchange.path for exchange in proxy.seen[1:])


async def test_read_continues_after_an_error(connect, proxy, topic):
    await topic.write_batch(Message(n) for n in range(2))
    pages = connect(proxy.url, retry_for=0).topic(topic.name).pages(page_size=1)
    await anext(pages)
    proxy.on("/", Reply(502))
    with pytest.raises(chronik.UnavailableError):
        await anext(pages)
    assert [page.records[0].offset async for page in pages] == [1]


async def test_follow_notices_a_stall(connect, proxy):
    def fail(error):
        raise LookupError(error.code)

    proxy.on("/", Reply(200, stream_from(0)[:20], {"Content-Type": "text/event-stream", "Content-Length": 9999}))
    with pytest.raises(LookupError, match="timeout"):
        await anext(connect(proxy.url, timeout=0.2, on_error=fail).topic("t").follow("earliest"))


@pytest.mark.parametrize("start", ["earliest", "latest"])
async def test_follow_leaves_a_silent_node_early(connect, node, topic, monkeypatch, start):
    monkeypatch.setattr("chronik._reads.STREAM_PATIENCE", 0.05)
    await topic.create()
    errors = []
    with socket.create_server(("127.0.0.1", 0)) as silent:
        client = connect([f"127.0.0.1:{silent.getsockname()[1]}", node.url], timeout=600, on_error=errors.append)
        async with client.topic(topic.name).follow(start) as records:
            await topic.write(0)
            await anext(records)
            before = len(errors)
            task = runtime.Task("next", lambda: anext(records))
            assert not await task.join(0.3)  # a stream that has begun may be silent for longer
            await topic.write(1)
            assert await task.join(100)
    assert (task.result().json(), errors[0].code, len(errors)) == (1, "timeout", before)


async def test_follow_with_a_limit_resumes_after_its_last_record(topic):
    await topic.write_batch(Message(n) for n in range(10))
    cursor = None
    for first in (0, 3, 6):
        records = topic.follow("earliest", limit=3, cursor=cursor)
        assert await values(records) == [first, first + 1, first + 2]
        cursor = records.cursor


async def test_follow_sends_no_empty_cursor(connect, proxy):
    proxy.on("/", reply(200, {"records": [], "cursor": ""}), reply(400, problem(400, "invalid_partitions")))
    with pytest.raises(chronik.InvalidRequestError):
        await anext(connect(proxy.url).topic("t").follow())
    assert "cursor" not in proxy.seen[1].path


async def test_decoding_keeps_the_text_of_documents(client, topic):
    documents = ['{"json":0.123456789012345678901,"b":1e400}', "9" * 5000, "[" * 2000 + '"]\\""' + "]" * 2000, '"é"', "null", 'x,"json":']
    expected = [document.encode() for document in documents]
    for number, document in enumerate(documents):
        await topic.keys.put(str(number), document)
    for records in (topic.read(decode=True), topic.follow("earliest", limit=6, decode=True), topic.keys.list(decode=True)):
        assert [record.value async for record in records] == expected
    assert (await topic.keys.get("0", decode=True)).value == (await topic.get_record(0, 0, decode=True)).value == expected[0]
    async with client.group(topic.name + "g").batches(topic.name, decode=True) as batches:
        assert [record.value for record in await anext(batches)] == expected
    assert [job.value for job in await client.queue(topic.name).receive(topic.name, limit=6, wait=60, decode=True)] == expected


async def test_read_logs_a_rewind(connect, proxy, caplog):
    missed = [{"partition": 0, "offset": 5, "log_start_offset": 5, "rewound_from": 8}]
    proxy.on("/records", reply(200, {"records": [], "cursor": "b", "more": False, "missed": missed}))
    assert await values(connect(proxy.url).topic("t").read(cursor="a")) == []
    assert "t/0 was rewound: offsets 5 to 7" in caplog.text
    assert "deleted" not in caplog.text
