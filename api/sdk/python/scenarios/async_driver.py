"""The scenario driver for the asyncio client."""

import asyncio
import json
import signal
import sys
from typing import Any

from protocol import CONCURRENCY, POLL_LIMIT, emit, increment, messages, report, reporting_errors, writes

from chronik import AsyncClient, AsyncProducer, Record


async def execute(client: AsyncClient, producers: dict[str, AsyncProducer], command: dict[str, Any]) -> None:
    name = command["topic"]
    topic = client.topic(name)

    async def handle(record: Record) -> None:
        report(record)
        await asyncio.sleep(command["pause_ms"] / 1000)

    match command["op"]:
        case "write":
            for write in writes(command):
                await topic.write(**write)
        case "batch":
            await topic.write_batch(messages(command))
        case "transaction":
            await client.transaction(messages(command, topic=name))
        case "send":
            if name not in producers:
                producers[name] = topic.producer()
            for write in writes(command):
                await producers[name].send(**write)
        case "flush":
            if name in producers:
                await producers[name].flush()
        case "increment":
            await topic.keys.update(command["key"], increment)
        case "read":
            async for record in topic.read():
                report(record)
        case "follow":
            async for record in topic.follow(start="earliest"):
                report(record)
        case "consume":
            session = command["session_ms"] / 1000
            await client.group(command["group"]).consume([name], handle, limit=POLL_LIMIT, session=session, stop=sigterm())
        case "work":
            await client.queue(name).work(handle, concurrency=CONCURRENCY, stop=sigterm())
        case op:
            raise ValueError(f"unknown command {op!r}")


def sigterm() -> asyncio.Event:
    received = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, received.set)
    return received


async def main() -> None:
    producers: dict[str, AsyncProducer] = {}
    async with AsyncClient() as client:
        with reporting_errors():
            while line := await asyncio.to_thread(sys.stdin.readline):
                await execute(client, producers, json.loads(line))
                emit(done=True)


if __name__ == "__main__":
    asyncio.run(main())
