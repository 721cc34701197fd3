"""The scenario driver for the synchronous client."""

import json
import sys
import time
from typing import Any

from protocol import CONCURRENCY, POLL_LIMIT, emit, increment, messages, report, reporting_errors, writes

from chronik import Client, Producer, Record


def execute(client: Client, producers: dict[str, Producer], command: dict[str, Any]) -> None:
    name = command["topic"]
    topic = client.topic(name)

    def handle(record: Record) -> None:
        report(record)
        time.sleep(command["pause_ms"] / 1000)

    match command["op"]:
        case "write":
            for write in writes(command):
                topic.write(**write)
        case "batch":
            topic.write_batch(messages(command))
        case "transaction":
            client.transaction(messages(command, topic=name))
        case "send":
            if name not in producers:
                producers[name] = topic.producer()
            for write in writes(command):
                producers[name].send(**write)
        case "flush":
            if name in producers:
                producers[name].flush()
        case "increment":
            topic.keys.update(command["key"], increment)
        case "read":
            for record in topic.read():
                report(record)
        case "follow":
            for record in topic.follow(start="earliest"):
                report(record)
        case "consume":
            client.group(command["group"]).consume([name], handle, limit=POLL_LIMIT, session=command["session_ms"] / 1000)
        case "work":
            client.queue(name).work(handle, concurrency=CONCURRENCY)
        case op:
            raise ValueError(f"unknown command {op!r}")


def main() -> None:
    producers: dict[str, Producer] = {}
    with Client() as client, reporting_errors():
        for line in sys.stdin:
            execute(client, producers, json.loads(line))
            emit(done=True)


if __name__ == "__main__":
    main()
