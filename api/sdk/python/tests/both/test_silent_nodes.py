"""When a client leaves a node. Proxies in front of one real node play the nodes 1 and 2 of a cluster."""

import socket
import threading
from contextlib import ExitStack

import pytest
from servers import Proxy, Reply, problem, reply
from waiting import AsyncWait

import chronik
from chronik._async import runtime

MANY = 200
NOT_READY = reply(503, problem(503, "not_ready", retryable=True))


def view(node_id, *, down, controller=2, first="node1:8080"):
    nodes = [{"id": other, "http": first if other == 1 else "other:8080", "alive": other != down} for other in (1, 2, 3)]
    return [reply(200, {"node_id": node_id, "controller": controller, "nodes": nodes})] * MANY


@pytest.fixture(autouse=True)
def quick_checks(patch):
    patch("watch", "SLOW_AFTER", 0.01)
    patch("watch", "CHECK_TIME", 0.05)


@pytest.fixture
def witness(node):
    with Proxy(node.url) as witness:
        yield witness


@pytest.fixture
def unreachable():
    """An address whose backlog is full, so that connecting to it hangs."""
    with ExitStack() as sockets:
        listener = sockets.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
        for _ in range(4):
            filler = sockets.enter_context(socket.socket())
            filler.setblocking(False)
            filler.connect_ex(listener.getsockname())
        yield f"127.0.0.1:{listener.getsockname()[1]}"


async def test_lease_is_renewed_once_although_the_frozen_node_resumes(connect, proxy, witness, client, name):
    await client.request("PUT", f"/v1/topics/{name}", body={"configs": {"cleanup.policy": "compact"}})
    lease = connect([proxy.url, witness.url], timeout=1000).topic(name).key("leader")
    first = await lease.put("me", if_absent=True, ttl=600)
    proxy.on("/", *[proxy.hang] * MANY)
    witness.on("/v1/cluster", *view(2, down=1))
    renewed = await lease.put("me", if_offset=first.offset, ttl=600)
    proxy.requests("PUT")[-1].forward()
    assert (await lease.put("me", if_offset=renewed.offset, ttl=600)).offset == first.offset + 2
    assert len(proxy.requests("PUT")) == 2


async def test_abandoned_request_that_is_not_safe_to_repeat_has_an_unknown_outcome(connect, proxy, witness):
    sent = threading.Event()
    proxy.on("/purge", lambda exchange: sent.set() or proxy.hang(exchange))
    proxy.on("/readyz", *[lambda _: NOT_READY if sent.is_set() else Reply(200)] * MANY)
    proxy.on("/v1/cluster", *view(1, down=None, controller=0))
    witness.on("/v1/cluster", *view(2, down=1))
    with pytest.raises(chronik.NetworkError, match="is down") as caught:
        await connect([proxy.url, witness.url], timeout=1000).queue("q").purge()
    assert (caught.value.outcome, witness.requests("/purge")) == ("unknown", [])


async def test_first_change_that_is_not_safe_to_repeat_finds_a_node_that_responds(connect, proxy, witness, name):
    proxy.on("/", *[proxy.hang] * MANY)
    witness.on("/v1/cluster", *view(2, down=1))
    with pytest.raises(chronik.NotFoundError):
        await connect([proxy.url, witness.url], timeout=1000).queue(name).purge()
    assert (len(proxy.requests("/purge")), len(witness.requests("/purge"))) == (0, 1)


async def test_first_change_probes_each_untried_address(connect, unreachable, proxy, witness, name):
    proxy.on("/", *[proxy.hang] * MANY)
    witness.on("/v1/cluster", *view(2, down=1))
    with pytest.raises(chronik.NotFoundError):
        await connect([unreachable, proxy.url, witness.url], timeout=1000).queue(name).purge()
    assert (len(proxy.requests("/purge")), len(witness.requests("/purge"))) == (0, 1)


async def test_idle_stream_moves(connect, proxy, witness):
    proxy.on("/records", Reply(200, b": idle\n\n", {"Content-Type": "text/event-stream", "Content-Length": 1000}))
    proxy.on("/readyz", *[NOT_READY] * MANY)
    proxy.on("/v1/cluster", *view(1, down=None))
    witness.on("/v1/cluster", *view(2, down=1))
    errors = []
    witness.on("/records", Reply(204))  # which ends the read
    topic = connect([proxy.url, witness.url], timeout=1000).topic("t")
    assert [record async for record in topic.follow("earliest", on_error=errors.append)] == []
    assert "is down" in str(errors[0])


async def test_request_that_could_not_connect_is_sent_to_the_next_node(connect, unreachable, witness, name):
    witness.on("/v1/cluster", *view(2, down=1))
    with pytest.raises(chronik.NotFoundError) as caught:
        await connect([unreachable, witness.url], timeout=1000).queue(name).purge()
    assert caught.value.outcome == "not_applied"


@pytest.mark.parametrize(
    ("ready", "reported"),
    [(True, view(2, down=3)), (False, view(2, down=3)), (False, view(2, down=None)), (False, view(2, down=1, controller=0))],
    ids=["ready", "another is down", "none is down", "the witness is cut off"],
)
async def test_slow_request_stays_at_a_node_that_is_not_down(connect, proxy, witness, name, patch, ready, reported):
    def slow(exchange):
        enough.wait(100)
        return exchange.forward()

    patch("transport", "CHECK_TIME", 100)
    enough = threading.Event()
    readiness = Reply(200) if ready else NOT_READY
    proxy.on("/records", slow)
    proxy.on("/readyz", *[readiness] * 4, lambda _: enough.set() or readiness, *[readiness] * MANY)
    proxy.on("/v1/cluster", *view(1, down=None))
    witness.on("/v1/cluster", *reported)
    assert (await connect([proxy.url, witness.url], retry_for=0).topic(name).write("x")).offset == 0
    assert bool(witness.seen) != ready


@pytest.mark.parametrize("advertised", [True, False])
async def test_write_that_delays_the_checks_succeeds_while_another_node_is_down(connect, proxy, witness, name, patch, advertised):
    def congest(address, node_id):
        enough = threading.Event()
        address.on("/records", *[lambda exchange: enough.wait(100) and exchange.forward()] * MANY)
        address.on("/readyz", *[lambda _: None] * 4, *[lambda _: enough.set()] * MANY)
        address.on("/v1/cluster", *view(node_id, down=3, first=proxy.url.split("//")[1] if advertised else "node1:8080"))

    patch("transport", "CHECK_TIME", 100)
    congest(proxy, 1)
    congest(witness, 2)
    await connect([proxy.url, witness.url]).topic(name).write("x")
    assert (len(proxy.requests("/records")), len(witness.requests("/records"))) == (1, 0 if advertised else 1)


async def test_failed_check_is_followed_by_a_second_and_does_not_count_later(connect, proxy, witness, name, patch):
    patch("transport", "CHECK_TIME", 100)
    client = connect([proxy.url, witness.url])
    checked, written = threading.Event(), threading.Event()
    proxy.on("/records", lambda exchange: checked.wait(100) and exchange.forward())
    proxy.on("/readyz", lambda _: checked.set() or (written.wait(100) and NOT_READY), NOT_READY)
    await client.topic(name).write("x")
    written.set()
    await AsyncWait.until(lambda: witness.seen)
    checked.clear()
    proxy.on("/records", lambda exchange: checked.wait(100) and exchange.forward())
    proxy.on("/readyz", NOT_READY, lambda _: checked.set() or Reply(200))
    watch = (await client._transport.connections.pool())._watches[proxy.url]
    await AsyncWait.until(lambda: watch._timer is None)
    await client.topic(name).write("x")
    assert len(witness.seen) == 1


async def test_waiting_requests_share_the_checks_which_end_with_them(connect, proxy, witness, name, patch):
    patch("watch", "CHECK_TIME", 100)
    checked = threading.Event()
    proxy.on("/readyz", lambda _: checked.set() or Reply(200))
    proxy.on("/records", *[lambda exchange: checked.wait(100) and exchange.forward()] * 8)
    client = connect([proxy.url, witness.url])
    for task in [runtime.Task("write", lambda: client.topic(name).write("x")) for _ in range(8)]:
        await task.join()
        task.result()
    await client.close()
    assert (len(proxy.requests("/readyz")), witness.seen) == (1, [])
    await AsyncWait.until(lambda: "chronik-watch" not in [thread.name for thread in threading.enumerate()])


async def test_only_address_is_not_checked(connect, proxy, name):
    proxy.on("/records", lambda exchange: threading.Event().wait(0.2) or exchange.forward())
    await connect(proxy.url).topic(name).write("x")
    assert len(proxy.seen) == 1


async def test_retry_after_does_not_delay_the_next_node(connect, proxy, witness, name):
    proxy.on("/records", reply(503, problem(503, "no_leader", retryable=True, retry_after_ms=3_600_000)))
    assert (await connect([proxy.url, witness.url]).topic(name).write("x")).offset == 0


async def test_batch_moves_after_a_temporary_error_among_its_results(connect, proxy, witness, name):
    proxy.on("/batches", reply(207, {"results": [{"error": problem(503, "no_leader", retryable=True)}], "failed": 1}))
    await connect([proxy.url, witness.url]).topic(name).write_batch([chronik.Message("x")])
    assert (len(proxy.requests("/batches")), len(witness.requests("/batches"))) == (1, 1)
