"""A real node, and a proxy that injects faults in front of it."""

import http.client
import json
import os
import socket
import subprocess
import threading
from contextlib import closing, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from chronik import testing

BINARY = os.environ.get("CHRONIK_BIN") or Path(__file__).resolve().parents[4] / "bin" / "chronik"


class Node(testing.Node):
    def __init__(self, *flags):
        super().__init__(*flags, binary=BINARY, timeout=120)
        self.ca = self.directory / "ca.crt"

    def create_admin(self, user, password):
        flags = ["--role", "admin", "--password-stdin", "--secret-file", "chronik.secret", "--server", self.url.removeprefix("http://")]
        subprocess.run([BINARY, "user", "create", user, *flags], cwd=self.directory, input=password.encode(), check=True)


@dataclass
class Reply:
    status: int
    body: bytes = b""
    headers: dict = field(default_factory=dict)


def problem(status, code, *, retryable=False, outcome="not_applied", **more):
    return {"status": status, "code": code, "detail": code, "retryable": retryable, "outcome": outcome, "trace_id": "abc", **more}


def reply(status, document):
    return Reply(status, json.dumps(document).encode(), {"Content-Type": "application/json"})


@dataclass
class Exchange:
    method: str
    path: str
    headers: http.client.HTTPMessage
    body: bytes
    upstream: str

    def forward(self):
        with closing(http.client.HTTPConnection(self.upstream.removeprefix("http://"), timeout=120)) as connection:
            headers = {name: value for name, value in self.headers.items() if name.lower() not in ("host", "accept-encoding")}
            connection.request(self.method, self.path, self.body or None, headers)
            response = connection.getresponse()
            return Reply(response.status, response.read(), {"Content-Type": response.getheader("Content-Type", "")})


def lose_response(exchange):
    exchange.forward()


class Proxy:
    """Forwards requests. A fault gets the Exchange, and returns a Reply, or None to close the connection."""

    def __init__(self, upstream):
        self.seen = []
        self.closing = threading.Event()
        self._faults = []
        self._lock = threading.Lock()
        proxy = self

        class Handler(BaseHTTPRequestHandler):
            def respond(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                exchange = Exchange(self.command, self.path, self.headers, body, upstream)
                result = proxy._fault_for(exchange)(exchange)
                if result is None:
                    return
                with suppress(ConnectionError):
                    self.send_response(result.status)
                    for name, value in {"Content-Length": len(result.body), **result.headers}.items():
                        self.send_header(name, value)
                    self.end_headers()
                    self.wfile.write(result.body)
                    if int(result.headers.get("Content-Length", 0)) > len(result.body):
                        proxy.closing.wait(600)

            do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = respond  # noqa: N815

            def log_message(self, *_):
                pass

        class Server(ThreadingHTTPServer):
            request_queue_size = 64

        self._server = Server(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_port}"

    def on(self, path_part, *faults):
        """Apply each fault to one of the next requests whose method and path contain the text."""
        with self._lock:
            self._faults += [(path_part, fault if callable(fault) else lambda _, fault=fault: fault) for fault in faults]

    def hang(self, _):
        self.closing.wait(600)

    def requests(self, path_part):
        return [exchange for exchange in list(self.seen) if path_part in f"{exchange.method} {exchange.path}"]

    def _fault_for(self, exchange):
        with self._lock:
            self.seen.append(exchange)
            for index, (path_part, _) in enumerate(self._faults):
                if path_part in f"{exchange.method} {exchange.path}":
                    return self._faults.pop(index)[1]
        return Exchange.forward

    def __enter__(self):
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.02,))
        self._thread.start()
        return self

    def __exit__(self, *_):
        self.closing.set()
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()


def refusing_socket():
    """Return a bound socket that does not listen. While it is open, nobody else can get its port."""
    reserved = socket.socket()
    reserved.bind(("127.0.0.1", 0))
    return reserved
