"""The throwaway node and its fixtures."""

import pytest
from servers import BINARY

import chronik
from chronik.testing import Node


@pytest.fixture(autouse=True)
def users_environment(monkeypatch):
    for name, value in {"BINARY": str(BINARY), "CONFIG": "missing.yaml", "TOKEN_FILE": "missing.token"}.items():
        monkeypatch.setenv("CHRONIK_" + name, value)


def test_fixtures_ignore_the_users_settings(chronik_node, chronik_client):
    assert chronik_node.url in repr(chronik.Client())
    assert chronik_client.topic("t").write("x").offset == 0
    chronik_node.close()
    assert not chronik_node.directory.exists()


def test_failed_start_is_explained(tmp_path):
    with pytest.raises(FileNotFoundError, match="CHRONIK_BINARY"):
        Node(binary=tmp_path / "missing")
    with pytest.raises(RuntimeError, match=r"(?s)ended before.*--no-such-flag"):
        Node("--no-such-flag")
