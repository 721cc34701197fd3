"""Fixtures, and the collection of each module in tests/both for the two clients."""

import ast
import asyncio
import inspect
import tempfile
import types
import uuid
from functools import partial
from pathlib import Path

import pytest
from _pytest.assertion.rewrite import rewrite_asserts
from generate import blocking_source
from servers import Node, Proxy
from timing import Clock, extend_limits, replace

import chronik
from chronik._retry import Retry

pytest_plugins = ["chronik.pytest_plugin"]

TEST_TIMEOUT = 200


class BlockingModule(pytest.Module):
    """A module of async tests, converted in the same way as the client."""

    def _getobj(self):
        with tempfile.TemporaryDirectory() as scratch:
            source = blocking_source([self.path], Path(scratch))[self.path]
        tree = ast.parse(source)
        rewrite_asserts(tree, source.encode(), str(self.path), self.config)
        module = types.ModuleType(self.path.stem + "_blocking")
        module.__file__ = str(self.path)
        exec(compile(tree, self.path, "exec"), module.__dict__)
        return module


def pytest_collect_file(file_path, parent):
    if file_path.parent.name == "both" and file_path.match("test_*.py"):
        return BlockingModule.from_parent(parent, path=file_path, nodeid=f"tests/both/{file_path.name}[blocking]")
    return None


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    test = pyfuncitem.obj
    if not inspect.iscoroutinefunction(test):
        return None

    async def run():
        loop_errors = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: loop_errors.append(context))
        try:
            await asyncio.wait_for(test(**{name: pyfuncitem.funcargs[name] for name in inspect.signature(test).parameters}), TEST_TIMEOUT)
        finally:
            if "connect" in pyfuncitem.funcargs:
                for client in pyfuncitem.funcargs["connect"].clients:
                    await client.close()
        return loop_errors

    assert asyncio.run(run()) == []
    return True


@pytest.fixture(scope="session")
def node():
    with Node("--push-allow", "127.0.0.1") as node:
        yield node


@pytest.fixture(scope="session")
def secured():
    with Node("--secret-file", "chronik.secret") as node:
        node.password = uuid.uuid4().hex
        node.create_admin("alice", node.password)
        yield node


@pytest.fixture
def proxy(node):
    with Proxy(node.url) as proxy:
        yield proxy


@pytest.fixture
def connect(request):
    """Create clients of the test's kind, which are closed after it."""
    is_async = inspect.iscoroutinefunction(request.function)

    def connect(*args, **options):
        connect.clients.append((chronik.AsyncClient if is_async else chronik.Client)(*args, **options))
        return connect.clients[-1]

    connect.clients = []
    yield connect
    if not is_async:
        for client in connect.clients:
            client.close()


@pytest.fixture
def client(connect, node):
    return connect(node.url)


@pytest.fixture
def name():
    return "t" + uuid.uuid4().hex


@pytest.fixture
def topic(client, name):
    return client.topic(name)


@pytest.fixture
def no_backoff(monkeypatch):
    next_pause = Retry.next_pause
    monkeypatch.setattr(Retry, "next_pause", lambda *args: None if next_pause(*args) is None else 0)


@pytest.fixture(autouse=True)
def patch(monkeypatch):
    """Replace a name in a module of both clients."""
    extend_limits(monkeypatch.setattr)
    return partial(replace, monkeypatch.setattr)


@pytest.fixture
def clock(patch):
    """The time by which workers renew locks, and consumers send heartbeats."""
    clock = Clock()
    for module in ("job", "worker", "member", "group"):
        patch(module, "time", clock)
    return clock
