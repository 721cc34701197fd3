"""The input and output of the scenario drivers, which test/sdk/doc.go describes."""

import base64
import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from chronik import ChronikError, Message, Record

CONCURRENCY = 64
HEADER = "h"
POLL_LIMIT = 50


def emit(**event: object) -> None:
    # One write to the binary stream keeps the lines of worker threads apart.
    sys.stdout.buffer.write(json.dumps(event).encode() + b"\n")
    sys.stdout.buffer.flush()


def _encode(data: bytes | None) -> str | None:
    return None if data is None else base64.b64encode(data).decode()


def report(record: Record) -> None:
    emit(
        record={
            "partition": record.partition,
            "offset": record.offset,
            "key": _encode(record.key),
            "value": _encode(record.value),
            "header": _encode(dict(record.headers).get(HEADER)),
        }
    )


def writes(command: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield the arguments that write each of the command's records."""
    for record in command["records"]:
        header = record["header"]
        yield {
            "value": base64.b64decode(record["value"]),
            "key": base64.b64decode(record["key"]),
            "headers": {} if header is None else {HEADER: base64.b64decode(header)},
        }


def messages(command: dict[str, Any], **fields: Any) -> list[Message]:
    return [Message(**write, **fields) for write in writes(command)]


def increment(record: Record | None) -> dict[str, int]:
    return {"n": record.json()["n"] + 1 if record else 1}


@contextmanager
def reporting_errors() -> Iterator[None]:
    try:
        yield
    except ChronikError as error:
        emit(error={"status": error.status, "retryable": error.retryable, "message": repr(error)})
        raise
