"""The fixtures that pytest finds when this package is installed."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ._sync.client import Client
from .testing import Node


@pytest.fixture
def chronik_node(monkeypatch: pytest.MonkeyPatch) -> Iterator[Node]:
    """An empty Chronik node for one test. A client that is created during the test without an address connects to it."""
    with Node() as node:
        monkeypatch.setenv("CHRONIK_SERVER", node.url)
        for name in ("CA", "TOKEN", "TOKEN_FILE", "USER", "PASSWORD", "PASSWORD_FILE"):
            monkeypatch.delenv("CHRONIK_" + name, raising=False)
        yield node


@pytest.fixture
def chronik_client(chronik_node: Node) -> Iterator[Client]:
    """A Client of chronik_node."""
    with Client(chronik_node.url) as client:
        yield client
