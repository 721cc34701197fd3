"""Receives webhooks and verifies them with the standardwebhooks package, also during a rotation:
webhooks.py [http://HOST:PORT]. The node needs --push-allow 127.0.0.1."""

import queue
import sys
import threading
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import requests
from standardwebhooks import Webhook, WebhookVerificationError

Delivery = tuple[bytes, dict[str, str]]

url = sys.argv[1] if len(sys.argv) > 1 else "http://localhost:8080"
name = f"hooks-{uuid.uuid4().hex[:8]}"
received: queue.Queue[Delivery] = queue.Queue()


class Endpoint(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        received.put((self.rfile.read(int(self.headers["Content-Length"])), dict(self.headers)))
        self.send_response(204)
        self.end_headers()

    def log_message(self, format: str, *args: Any) -> None:
        """Keeps the output quiet."""


def call(method: str, path: str, body: object = None) -> requests.Response:
    response = requests.request(method, f"{url}/v1/{path}", json=body, timeout=30)
    assert response.ok, f"{method} {path}: {response.status_code} {response.text}"
    return response


def deliver(order: object) -> Delivery:
    call("POST", f"topics/{name}/records", order)
    return received.get(timeout=30)


def verified(secret: str, body: bytes, headers: dict[str, str]) -> object:
    try:
        return Webhook(secret).verify(body, headers)
    except WebhookVerificationError:
        return None


endpoint = HTTPServer(("127.0.0.1", 0), Endpoint)
threading.Thread(target=endpoint.serve_forever, daemon=True).start()
call("POST", "topics", {"name": name})
push = {"url": f"http://127.0.0.1:{endpoint.server_port}/hook"}
old = call("PUT", f"queues/{name}", {"topics": [name], "push": push}).json()["push"]["secret"]

first, second = {"customer": "Zoë 李"}, {"customer": "Sam"}
body, headers = deliver(first)
assert verified(old, body, headers) == first, headers
assert verified(old, body + b" ", headers) is None, "a changed body was verified"

new = call("PATCH", f"queues/{name}", {"push": {"rotate_secret": True}}).json()["push"]["secret"]
assert verified(new, body, headers) is None, "the secret has not changed"
body, headers = deliver(second)
assert verified(old, body, headers) == verified(new, body, headers) == second, headers

call("DELETE", f"queues/{name}")
