import hmac
import json
import pickle
import random
import ssl
import time
from base64 import b64encode

import pytest

import chronik
from chronik._acks import Ack, ack_request
from chronik._config import connection
from chronik._decoded import load_decoded
from chronik._proxies import proxy_for
from chronik._routes import Routes
from chronik._sse import Event, EventParser
from chronik._times import time_text, unix_millis


@pytest.mark.parametrize("seed", range(4))
def test_event_parser_is_independent_of_chunks_and_line_ends(seed):
    rng = random.Random(seed)
    for _ in range(200):
        newline, events, stream = rng.choice([b"\n", b"\r\n", b"\r"]), [], b""
        for _ in range(rng.randrange(5)):
            data = ["".join(rng.choices("a: é\u2028\x0b\x85", k=rng.randrange(6))).encode() for _ in range(rng.randrange(3))]
            name, event_id = rng.choice(["records", None]), rng.choice(["7", None])
            lines = [b": comment", b"retry: 5", *(b"data: " + line for line in data)]
            lines += [f"{field}:{value}".encode() for field, value in (("event", name), ("id", event_id)) if value]
            stream += newline.join([*lines, b"", b""])
            if data:
                events.append(Event(name or "message", b"\n".join(data), event_id))
        stream += b"data: unfinished" + newline
        cuts = sorted(rng.choices(range(len(stream) + 1), k=rng.choice([0, 3, len(stream)])))
        parser = EventParser()
        assert [event for a, b in zip([0, *cuts], [*cuts, None], strict=True) for event in parser.feed(stream[a:b])] == events


def test_event_size_is_limited():
    parser = EventParser(max_bytes=20)
    assert len(parser.feed(b"data: 1\n\n" * 5)) == 5
    with pytest.raises(chronik.ChronikError, match="more than 20 bytes"):
        parser.feed(b"data: " + b"x" * 20)


@pytest.mark.parametrize(
    ("address", "token", "url"),
    [
        ("node:8080", None, "http://node:8080"),
        ("node:8080", "t", "https://node:8080"),
        ("node:80", "t", "https://node:80"),
        ("[::1]:8080", "t", "http://[::1]:8080"),
        ("http://node/log/", "t", "http://node/log"),
    ],
)
def test_addresses(address, token, url):
    assert connection(address, token, None, None, None).servers == (url,)


@pytest.mark.parametrize(
    "options",
    [
        {"servers": ""},
        {"servers": "ftp://node"},
        {"servers": "http://alice:hunter2@node"},
        {"token": "hunter2\nX: y"},
        {"token": " "},
        {"token": "hunter2", "user": "alice", "password": "hunter2"},
        {"user": "alice"},
        {"ca": "missing.crt"},
        {"timeout": 0},
    ],
)
def test_wrong_settings_are_rejected_without_quoting_secrets(options):
    with pytest.raises(ValueError) as caught:
        chronik.Client(**{"servers": "node", **options})
    assert "hunter2" not in str(caught.value)


def test_credentials_of_the_environment_go_only_to_its_servers(monkeypatch, tmp_path):
    (tmp_path / "token").write_text("secret\n")
    for variable in ("CHRONIK_TOKEN", "CHRONIK_CA"):
        monkeypatch.delenv(variable, raising=False)
    monkeypatch.setenv("CHRONIK_SERVER", "a:1,b:2")
    monkeypatch.setenv("CHRONIK_TOKEN_FILE", str(tmp_path / "token"))
    found = connection(None, None, None, None, None)
    assert (found.servers, found.authorization) == (("https://a:1", "https://b:2"), "Bearer secret")
    assert connection("other:1", None, None, None, None).authorization is None


@pytest.mark.parametrize(
    ("server", "variables", "expected"),
    [
        ("https://a.test", {}, "http://proxy.test:1"),
        ("http://a.test", {}, None),
        ("https://localhost", {}, None),
        ("https://[::1]:1", {}, None),
        ("https://a.test", {"HTTPS_PROXY": "http://[bad"}, None),
        ("https://a.test", {"HTTPS_PROXY": "ftp://proxy.test"}, None),
        ("https://a.test", {"NO_PROXY": "*"}, None),
        ("https://b.a.test", {"NO_PROXY": "fd00::/8, [, A.test"}, None),
        ("https://a.test", {"NO_PROXY": "a.test:443"}, None),
        ("https://ba.test", {"NO_PROXY": "a.test,ba.test:1,.ba.test,,"}, "http://proxy.test:1"),
        ("https://[fd00::1]", {"NO_PROXY": "fd00::/8"}, None),
        ("https://192.0.2.1", {"NO_PROXY": "192.0.2.0/24"}, None),
    ],
)
def test_choice_of_a_proxy(monkeypatch, server, variables, expected):
    for name, value in {"HTTP_PROXY": "proxy.test:1", "HTTPS_PROXY": "proxy.test:1", "NO_PROXY": ",", **variables}.items():
        monkeypatch.setenv(name, value)
    proxy = proxy_for(server, has_credentials=True)
    assert (proxy and str(proxy.url)) == expected


def test_the_systems_cas_are_trusted(monkeypatch):
    for variable in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(variable, raising=False)
    trusted = set(connection("https://node", None, None, None, None).verify.get_ca_certs(True))
    assert trusted and trusted >= set(ssl.create_default_context().get_ca_certs(True))


def test_unavailable_topic_moves_other_requests_only_to_a_node_that_responds():
    routes, unavailable = Routes(("a", "b", "c")), chronik.UnavailableError("", code="no_leader", status=503)
    path, other = "/v1/topics/t/records", "/v1/topics/u/records"
    routes.failed("a", path, unavailable)
    assert (routes.server_for(path), routes.server_for(other)) == ("b", "a")
    routes.failed("b", path, chronik.RequestTimeoutError(""))
    assert (routes.server_for(path), routes.server_for(other)) == ("c", "a")
    routes.failed("c", path, unavailable)
    routes.failed("a", path, unavailable)
    assert routes.server_for(path) == "c"
    routes.responded("c", path)
    assert routes.server_for(other) == "c"


def test_routes_avoid_a_node_that_was_left():
    routes, path = Routes(("a", "b", "c")), "/v1/topics/t/records"
    routes.leave("a", "c")
    visited = []
    for _ in range(4):
        visited.append(routes.server_for(path))
        routes.failed(visited[-1], path, chronik.UnavailableError("", code="not_ready", status=503))
    assert visited == ["c", "b", "c", "b"]


@pytest.mark.parametrize("depth", [1, 1500])
def test_decoded_response_that_is_cut_off_is_not_json(depth):
    document = b" " + b"[" * depth + b'{"json":"]"}' + b"]" * depth
    body = b'{"key_json":{"json":1},"json":' + document + b"}"
    assert load_decoded(body)["value"] == b64encode(document).decode()
    for length in range(0, len(body), 1 + depth // 10):
        with pytest.raises(json.JSONDecodeError):
            load_decoded(body[:length])


def test_times():
    assert time_text("start", 1_600_000_000_123) == "2020-09-13T12:26:40.123Z"
    assert time_text("start", "earliest") == "earliest"
    assert unix_millis("timestamp", "1970-01-02") == unix_millis("timestamp", "1970-01-02T01:00+01:00") == 86_400_000
    before = int(time.time() * 1000)
    assert before <= unix_millis("start", time_text("start", "-1h30m")) + 5_400_000 <= time.time() * 1000


def test_ack_request_fits_the_servers_limits():
    assert len(ack_request("", [Ack("accept", "r")] * 1500)[1]) == 1000
    for traceback in (None, "\0" * 5000):
        assert len(ack_request("", [Ack("reject", "r", "\0" * 5000, traceback=traceback)] * 1000)[0].body) < 1 << 20
    request, taken = ack_request("", [Ack("accept", "r", value=b"1" * (256 << 10))] * 1000)
    assert (len(taken), len(request.body) < 1 << 20) == (3, True)


def test_errors_survive_pickling():
    conflict = chronik.ConflictError("detail", code="conflict", status=409, outcome="unknown")
    of_jobs = chronik.Release("why", 1), chronik.Postpone(1), chronik.JobTimeoutError("slow", traceback="here")
    of_jobs += (chronik.JobDeadError("dead", code="job_dead", job={"state": "dead"}),)
    for error in (conflict, chronik.ClosedError("closed"), chronik.BatchError("some", results=[conflict]), *of_jobs):
        restored = pickle.loads(pickle.dumps(error))
        assert (type(restored), str(restored), repr(vars(restored))) == (type(error), str(error), repr(vars(error)))


SECRET = "whsec_" + b64encode(b"key").decode()
OTHER_SECRET = "whsec_" + b64encode(b"other").decode()


def signed_headers(age=0):
    sent = str(int(time.time()) - age)
    signature = b64encode(hmac.digest(b"key", f"id.{sent}.{{}}".encode(), "sha256")).decode()
    return {"Webhook-Id": "id", "WEBHOOK-TIMESTAMP": sent, "webhook-signature": f"v1,AAAA v1,{signature}"}


def test_webhook_with_several_secrets_and_signatures():
    pairs = [(name.encode(), value.encode()) for name, value in signed_headers().items()]
    assert chronik.verify_webhook([OTHER_SECRET, SECRET], "{}", pairs).json() == {}


@pytest.mark.parametrize(
    ("secret", "body", "age", "changes"),
    [
        (OTHER_SECRET, "{}", 0, {}),
        (SECRET, "{ }", 0, {}),
        (SECRET, "{}", 400, {}),
        (SECRET, "{}", -400, {}),
        (SECRET, "{}", 0, {"Webhook-Id": "other"}),
        (SECRET, "{}", 0, {"WEBHOOK-TIMESTAMP": "nan"}),
        (SECRET, "{}", 0, {"webhook-signature": "v1,é"}),
        (SECRET, "{}", 0, {"webhook-signature": ""}),
        (SECRET, "{}", 0, {"Log-Header": ":x"}),
    ],
)
def test_invalid_webhooks(secret, body, age, changes):
    with pytest.raises(chronik.WebhookVerificationError):
        chronik.verify_webhook(secret, body, {**signed_headers(age), **changes})
