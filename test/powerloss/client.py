"""One HTTP connection to a node."""

import http.client
import json
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any, NamedTuple, Self

from waiting import TIMEOUT_SECONDS, polls

type Json = dict[str, Any]
type Body = Json | str | None

TEMPORARY_STATUSES = (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT)
PAGE_RECORDS = 1000


class RequestError(Exception):
    """A request got no response, or a response that the test does not expect."""


class TemporaryError(RequestError):
    """A node has asked the client to retry, as it may during a change of leaders."""


class Response(NamedTuple):
    request: str
    status: int
    text: str

    def json(self) -> Json:
        """Returns the body of a response that must report a complete success."""
        if self.status >= HTTPStatus.MULTIPLE_CHOICES or self.status == HTTPStatus.MULTI_STATUS:
            raise self.error()
        body: Json = json.loads(self.text or "{}")
        return body

    def error(self) -> RequestError:
        problems = [{"status": self.status, "body": self.text}]
        if self.status == HTTPStatus.MULTI_STATUS:
            problems = [result["error"] for result in json.loads(self.text)["results"] if "error" in result]
        temporary = all(problem["status"] in TEMPORARY_STATUSES for problem in problems)
        return (TemporaryError if temporary else RequestError)(f"{self.request}: {problems!s:.500}")


class Log(NamedTuple):
    """The offset at which a partition starts, and the values that a read has found, by offset."""

    start: int
    values: dict[int, str]


class Client:
    """Sends requests. A patient client retries a request after a temporary error."""

    def __init__(self, address: str, *, patient: bool = False) -> None:
        self._connection = http.client.HTTPConnection(address, timeout=TIMEOUT_SECONDS)
        self._patient = patient

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._connection.close()

    def send(self, method: str, path: str, body: Body = None, headers: Mapping[str, str] | None = None) -> Response:
        headers = dict(headers or {})
        if isinstance(body, dict):
            body, headers["Content-Type"] = json.dumps(body), "application/json"
        for _ in polls(f"{method} {path} to get no temporary error"):
            try:
                self._connection.request(method, path, body, headers)
                response = self._connection.getresponse()
                text = response.read().decode(errors="replace")
            except (OSError, http.client.HTTPException) as error:
                raise RequestError(f"{method} {path}: {error!r}") from error
            if not self._patient or response.status not in TEMPORARY_STATUSES:
                break
        return Response(f"{method} {path}", response.status, text)

    def call(self, method: str, path: str, body: Body = None, headers: Mapping[str, str] | None = None) -> Json:
        """Sends a request that must succeed."""
        return self.send(method, path, body, headers).json()

    def read_log(self, topic: str, partition: int, offset: int = 0) -> Log:
        """Reads a partition's committed records from an offset to the end."""
        path = f"/v1/topics/{topic}/partitions/{partition}/records?limit={PAGE_RECORDS}&clamp=true&linearizable=true"
        values: dict[int, str] = {}
        while True:
            for _ in polls(f"the end of the transaction at offset {offset} of {topic}/{partition}"):
                page = self.call("GET", f"{path}&offset={offset}")
                values.update((record["offset"], record["value"]) for record in page["records"])
                if page["next_offset"] >= page["high_watermark"]:
                    return Log(page["log_start_offset"], values)
                if page["next_offset"] != offset:
                    break
            offset = page["next_offset"]

    def read_key(self, topic: str, key: str) -> Json:
        """Returns the first page of a key's records. The workload gives no key more records than fit a page."""
        return self.call("GET", f"/v1/topics/{topic}/records?key={key}&from=earliest&limit={PAGE_RECORDS}&linearizable=true")
