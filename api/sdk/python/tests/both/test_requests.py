import time

import pytest
from servers import Reply, lose_response, problem, refusing_socket, reply
from waiting import AsyncWait

import chronik
from chronik._async import runtime


async def test_write_after_lost_responses_is_stored_once(connect, proxy, topic):
    proxy.on("/records", lose_response, Reply(502), lose_response)
    result = await connect(proxy.url).topic(topic.name).write("once")
    assert (result.offset, result.duplicate) == (0, True)
    assert [record.text() async for record in topic.read()] == ["once"]
    assert len({exchange.headers["Idempotency-Key"] for exchange in proxy.seen}) == 1


async def test_fails_over_and_stays_at_the_working_node(connect, proxy, node, name):
    proxy.on("/", Reply(503))
    with refusing_socket() as dead:
        topic = connect(f" 127.0.0.1:{dead.getsockname()[1]}, {proxy.url}/ ,{node.url}").topic(name)
        assert [(await topic.write("x")).offset for _ in range(3)] == [0, 1, 2]
    assert len(proxy.seen) == 1


async def test_refused_connection_is_not_applied(connect):
    with refusing_socket() as dead, pytest.raises(chronik.NetworkError) as caught:
        await connect(f"127.0.0.1:{dead.getsockname()[1]}", retry_for=0.1).topic("t").write("x")
    assert (caught.value.code, caught.value.retryable, caught.value.outcome) == ("network_error", True, "not_applied")


@pytest.mark.parametrize(
    ("response", "kind", "code", "retryable", "outcome"),
    [
        (Reply(502, b"<html>"), chronik.UnavailableError, "http_502", True, "unknown"),
        (Reply(500, b"[]"), chronik.UnavailableError, "http_500", False, "unknown"),
        (Reply(413), chronik.InvalidRequestError, "http_413", False, "not_applied"),
        (Reply(429), chronik.RateLimitError, "http_429", True, "not_applied"),
        (Reply(307, headers={"Location": "/elsewhere"}), chronik.ChronikError, "http_307", False, "not_applied"),
        (Reply(200, b"<html>"), chronik.ChronikError, "invalid_response", False, "unknown"),
        (reply(200, {}), chronik.ChronikError, "invalid_response", False, "unknown"),
        (Reply(200, b'{"par', {"Content-Type": "application/json"}), chronik.NetworkError, "network_error", True, "unknown"),
        (reply(409, problem(409, "conflict", retryable=True)), chronik.ConflictError, "conflict", True, "not_applied"),
        (None, chronik.NetworkError, "network_error", True, "unknown"),
    ],
)
async def test_error_classes(connect, proxy, response, kind, code, retryable, outcome):
    proxy.on("/", response)
    with pytest.raises(kind) as caught:
        await connect(proxy.url, retry_for=0).topic("t").write("x")
    assert (caught.value.code, caught.value.retryable, caught.value.outcome, len(proxy.seen)) == (code, retryable, outcome, 1)


async def test_permanent_error_is_raised_at_once_and_keeps_an_unknown_outcome(connect, proxy):
    topic = connect(proxy.url).topic("t")
    denied = reply(403, problem(403, "forbidden"))
    proxy.on("/", None, denied, None, denied)
    with pytest.raises(chronik.PermissionDeniedError) as write:
        await topic.write("x")
    with pytest.raises(chronik.PermissionDeniedError) as read:
        await topic.describe()
    assert (write.value.outcome, write.value.trace_id, read.value.outcome, len(proxy.seen)) == ("unknown", "abc", "not_applied", 4)


async def test_unsafe_request_is_repeated_only_if_not_applied(connect, proxy):
    proxy.on("/", reply(503, problem(503, "no_leader", retryable=True, retry_after_ms=200)), Reply(504))
    started = time.monotonic()
    with pytest.raises(chronik.UnavailableError, match="http_504"):
        await connect(proxy.url).request("POST", "/v1/topics/t/records", body="x")
    assert len(proxy.seen) == 2
    assert time.monotonic() - started >= 0.2


async def test_timeout(connect, proxy):
    proxy.on("/", proxy.hang)
    with pytest.raises(chronik.RequestTimeoutError) as caught:
        await connect(proxy.url, timeout=600).with_options(timeout=0.2, retry_for=0).topic("t").write("x")
    assert caught.value.code == "timeout"
    assert caught.value.outcome == "unknown" or not proxy.seen


async def test_lost_response_of_create_and_delete(connect, proxy, name):
    topic = connect(proxy.url).topic(name)
    proxy.on("POST", lose_response)
    proxy.on("DELETE", lose_response)
    with pytest.raises(chronik.ConflictError) as caught:
        await topic.create()
    assert caught.value.outcome == "unknown"
    await topic.delete()
    with pytest.raises(chronik.NotFoundError):
        await topic.delete()


async def test_close_ends_a_request_in_flight(connect, proxy):
    proxy.on("/", proxy.hang)
    client = connect(proxy.url)
    task = runtime.Task("write", lambda: client.topic("t").write("x"))
    await AsyncWait.until(lambda: proxy.seen)
    await client.close()
    assert await task.join(100)
    with pytest.raises(chronik.ClosedError) as caught:
        task.result()
    assert caught.value.outcome == "unknown"
    with pytest.raises(chronik.ClosedError):
        await client.topic("t").describe()


async def test_prefix_token_function_and_headers(connect, proxy):
    proxy.on("/", Reply(503), reply(200, {}))
    tokens = iter(["one\n", "two"])
    client = connect(proxy.url + "/log/", token=lambda: next(tokens), headers={"X-Team": "a"}, traceparent=lambda: "trace")
    await client.request("GET", "/v1/x", query={"a": [1, "b c"], "no": None, "flag": True})
    assert [exchange.headers["Authorization"] for exchange in proxy.seen] == ["Bearer one", "Bearer two"]
    last = proxy.seen[-1]
    assert (last.path, last.headers["X-Team"], last.headers["traceparent"]) == ("/log/v1/x?a=1&a=b%20c&flag=true", "a", "trace")


async def test_secured_node(connect, secured, name):
    url = secured.url.replace("http://", "https://")
    admin = connect(url.removeprefix("https://"), user="alice", password=secured.password, ca=secured.ca)
    issued = await admin.request("POST", "/v1/tokens", body={})
    client = connect(url, token=issued["token"] + "\n", ca=secured.ca.read_text())
    await client.topic(name).write("secret")
    async with client.topic(name).follow("earliest") as records:
        assert (await anext(records)).text() == "secret"
        await admin.request("DELETE", "/v1/tokens/" + issued["id"])
        await admin.topic(name).write("more")
        with pytest.raises((chronik.AuthenticationError, chronik.PermissionDeniedError)) as caught:
            _ = [record async for record in records]
    assert issued["token"] not in repr(client) + repr(caught.value) + str(caught.value)

    with pytest.raises(chronik.NetworkError, match="pass the cluster's CA") as caught:
        await connect(url).topic(name).describe()
    assert not caught.value.retryable


async def test_close_ends_a_stream_over_tls(connect, secured, name):
    client = connect(secured.url.replace("http://", "https://"), user="alice", password=secured.password, ca=secured.ca)
    await client.topic(name).write("first")
    records = client.topic(name).follow("earliest")
    await anext(records)
    task = runtime.Task("next", lambda: anext(records))
    assert not await task.join(0.1)
    await client.close()
    assert await task.join(100)
    with pytest.raises(chronik.ClosedError):
        task.result()


async def test_with_options_leaves_the_client_unchanged(connect, proxy):
    client = connect(proxy.url)
    other = client.with_options(retry_for=0, traceparent="trace")
    proxy.on("/", Reply(503), Reply(503), reply(200, []))
    with pytest.raises(chronik.UnavailableError):
        await other.schemas.subjects()
    assert await client.schemas.subjects() == []
    assert [exchange.headers["traceparent"] for exchange in proxy.seen] == ["trace", None, None]
    await client.close()
    with pytest.raises(chronik.ClosedError):
        await other.schemas.subjects()


async def test_request_can_be_declared_idempotent(connect, proxy):
    proxy.on("/", None, reply(200, 1))
    assert await connect(proxy.url).request("POST", "/v1/x", idempotent=True) == 1


async def test_short_requests_queue_but_long_polls_do_not(connect, proxy, patch):
    patch("connections", "MAX_SHORT_REQUESTS", 1)
    proxy.on("/topics/", proxy.hang, reply(200, 1))
    proxy.on("/receive", reply(200, {"records": []}))
    client = connect(proxy.url, timeout=600)
    task = runtime.Task("first", client.topic("t").describe)
    await AsyncWait.until(lambda: proxy.seen)
    with pytest.raises(chronik.RequestTimeoutError, match="not sent") as caught:
        await client.with_options(timeout=0.01, retry_for=0).topic("t").write("x")
    assert (caught.value.outcome, await client.queue("q").receive(wait=1), len(proxy.seen)) == ("not_applied", [], 2)
    proxy.closing.set()
    assert await task.join(100)
    assert task.result() == 1


async def test_proxy_gets_requests_for_other_hosts_only(connect, proxy, node, name, monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", proxy.url)
    monkeypatch.setenv("NO_PROXY", "fd00::/8")
    monkeypatch.setenv("ALL_PROXY", "socks5://127.0.0.1")
    await connect(node.url).topic(name).create()
    assert proxy.seen == []
    monkeypatch.setattr("chronik._proxies.is_loopback", lambda _: False)
    proxy.on("/", None)
    with pytest.raises(chronik.NetworkError, match=f"through the proxy {proxy.url}"):
        await connect(node.url, retry_for=0).topic(name).describe()
    assert proxy.seen[0].path == f"{node.url}/v1/topics/{name}"
