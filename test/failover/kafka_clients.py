"""The application for librdkafka and aiokafka. main.go describes the protocol."""

import asyncio
import itertools
import os
from functools import partial

from aiokafka import AIOKafkaProducer
from aiokafka.errors import KafkaError
from confluent_kafka import Consumer, Producer

from roles import numbers, report, run

SERVERS = os.environ["KAFKA_SERVERS"]


def acknowledged(name: str, n: int, error: object, _message: object = None) -> None:
    report(name, n if error is None else f"error {error!r}")


def writer(name: str, settings: dict[str, str]) -> None:
    producer = Producer({"bootstrap.servers": SERVERS, "client.id": name, **settings})
    for n in numbers():
        producer.produce("written", f"{name} {n}", partition=n % 6, on_delivery=partial(acknowledged, name, n))
        producer.poll(0)


def group(name: str, settings: dict[str, str]) -> None:
    consumer = Consumer({"bootstrap.servers": SERVERS, "client.id": name, "group.id": name, "auto.offset.reset": "earliest", **settings})
    consumer.subscribe(["read"])
    while True:
        if (message := consumer.poll(1)) is not None:
            report(name, f"error {message.error()!r}" if message.error() else message.value().decode())


async def write_with_aiokafka(name: str) -> None:
    async with AIOKafkaProducer(bootstrap_servers=SERVERS) as producer:
        for n in itertools.count():
            try:
                sent = await producer.send("written", f"{name} {n}".encode(), partition=n % 6)
                sent.add_done_callback(lambda done, n=n: acknowledged(name, n, done.exception()))
            except KafkaError as error:
                acknowledged(name, n, error)
            await asyncio.sleep(0.05)


run(writer=writer, group=group, aiokafka=lambda name, _: asyncio.run(write_with_aiokafka(name)))
