"""Writes with Chronik's Python client, and prints what a FastStream handler receives."""

import asyncio
import sys

from chronik import Client
from faststream.kafka import KafkaBroker


def write(url: str) -> None:
    with Client(url) as client:
        client.request("PUT", "/v1/topics/greetings", body={"partitions": 1, "configs": {"cleanup.policy": "compact"}})
        topic = client.topic("greetings")
        topic.write({"text": "write"}, key="a")
        with topic.producer() as producer:
            producer.send({"text": "producer"}, key="b")
        topic.keys.put("c", {"text": "key"})
        record = {"key": "d", "json": {"text": "schedule"}}
        client.request("PUT", "/v1/schedules/s", body={"cron": "0 0 * * *", "paused": True, "topic": "greetings", "record": record})
        client.request("POST", "/v1/schedules/s/run")
        # This one has no Idempotency-Key, so it arrives even if the others are skipped.
        client.request("POST", "/v1/topics/greetings/records?key=e", body={"text": "end"})


async def consume(address: str) -> None:
    broker = KafkaBroker(address, logger=None)
    ended = asyncio.Event()

    @broker.subscriber("greetings", group_id="faststream", auto_offset_reset="earliest")
    async def handle(greeting: dict[str, str]) -> None:
        print(greeting["text"])
        if greeting["text"] == "end":
            ended.set()

    async with broker:
        await broker.start()
        await ended.wait()


write(sys.argv[1])
asyncio.run(consume(sys.argv[2]))
