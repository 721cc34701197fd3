"""One measurement of "make bench-sdk": bench.py chronik|kafka produce|read ADDRESS TOPIC COUNT VALUE prints records per second."""

import importlib
import json
import sys
import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from chronik import Client

VALUE = sys.argv[-1].encode()


def produce(send: Callable[[bytes], object], flush: Callable[[], object], count: int) -> float:
    send(VALUE)  # connects before the clock starts
    flush()
    start = time.perf_counter()
    for _ in range(count - 1):
        send(VALUE)
    flush()
    return (count - 1) / (time.perf_counter() - start)


def read(records: Iterable[Any], parse: Callable[[Any], Any], count: int) -> float:
    is_json = VALUE.startswith(b"{")
    iterator = iter(records)
    next(iterator)  # connects before the clock starts
    remaining = (count - 1) * (json.loads(VALUE)["quantity"] if is_json else len(VALUE))
    start = time.perf_counter()
    for record in iterator:
        remaining -= parse(record)["quantity"] if is_json else len(record.value)
        if remaining == 0:
            return (count - 1) / (time.perf_counter() - start)
    raise EOFError("records are missing")


def measure_chronik(workload: str, address: str, topic: str, count: int) -> float:
    with Client(address) as client:
        if workload == "read":
            return read(client.topic(topic).follow(start="earliest"), lambda record: record.json(), count)
        producer = client.topic(topic).producer(acks="all")
        return produce(producer.send, producer.flush, count)


def measure_kafka(workload: str, address: str, topic: str, count: int) -> float:
    kafka = importlib.import_module("kafka")  # installed only for the benchmark
    if workload == "read":
        consumer = kafka.KafkaConsumer(bootstrap_servers=address, auto_offset_reset="earliest", max_poll_records=10_000, check_crcs=False)
        consumer.assign([kafka.TopicPartition(topic, 0)])
        return read(consumer, lambda record: json.loads(record.value), count)
    producer = kafka.KafkaProducer(bootstrap_servers=address, acks="all", enable_idempotence=True, linger_ms=5, batch_size=64 << 10)
    return produce(partial(producer.send, topic), producer.flush, count)


if __name__ == "__main__":
    library, workload, address, topic, count = sys.argv[1:-1]
    measure = {"chronik": measure_chronik, "kafka": measure_kafka}[library]
    sys.stdout.write(f"{measure(workload, address, topic, int(count))}\n")
