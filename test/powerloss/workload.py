"""The clients, which write until the power fails and note in the history what was acknowledged."""

import itertools
import json
import random
from collections.abc import Callable
from http import HTTPStatus
from typing import NamedTuple

from client import Client, Json
from history import History, Stream
from report import Report

LARGE_PARTITIONS = 2
LARGE_SEGMENT_BYTES = 3 << 20
LARGE_RETENTION_BYTES = 8 << 20
LARGE_BATCH_BYTES = 1_500_000
EVENT_KEYS = 3000
EVENT_BATCHES_PER_KEY_SET = 1000  # New keys replace the old keys long before a key has a page of records.
COMPACTED_KEYS = 150
MAX_TEMPORARY_TOPICS = 8
MAX_SCHEMAS = 600
TRANSACTION_TOPICS = ("debits", "credits")
QUEUE = "/v1/queues/workers"
GROUP = "/v1/groups/readers"


class Role(NamedTuple):
    """A kind of client. Its step returns whether a node has acknowledged a change."""

    step: Callable[[Client, random.Random], bool]
    pause_seconds: float
    clients: int = 1

    @property
    def name(self) -> str:
        return self.step.__name__


def create_topics(client: Client, *, tiered: bool) -> None:
    """Creates the topics and the queue. Small segments make the nodes create and seal files all the time."""
    plain = {"segment.bytes": "65536", "retention.ms": "-1"}
    tiering = {"remote.storage.enable": "true", "local.retention.ms": "1"} if tiered else {}
    topics = {
        "small": (3, plain | tiering),
        "large": (LARGE_PARTITIONS, {"segment.bytes": str(LARGE_SEGMENT_BYTES), "retention.bytes": str(LARGE_RETENTION_BYTES)}),
        "events": (1, plain | {"segment.bytes": "1048576", "chronik.key.index": "true"}),
        "compacted": (1, plain | {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "2000"}),
        "streams": (1, plain | {"chronik.key.index": "true"}),
    } | dict.fromkeys(("jobs", "trimmed", *TRANSACTION_TOPICS), (1, plain))
    for topic, (partitions, configs) in topics.items():
        client.call("PUT", f"/v1/topics/{topic}", {"partitions": partitions, "configs": configs})
    client.call("PUT", QUEUE, {"topics": ["jobs"], "max_deliveries": 100, "lock_ms": 5000, "backoff_ms": [1], "result_ttl_ms": 86_400_000})


def send_idempotent(client: Client, value: str) -> Json:
    return client.call("POST", "/v1/topics/small/records", value, {"Idempotency-Key": value[:40]})


def send_transaction(client: Client, name: str, query: str = "") -> Json:
    produce = [{"topic": topic, "value": name} for topic in TRANSACTION_TOPICS]
    return client.call("POST", "/v1/transactions" + query, {"id": name, "produce": produce})


def job_result(offset: int) -> str:
    return f"the result of job {offset}"


class Workload:
    """Has the step of each role as a method."""

    def __init__(self, history: History, report: Report) -> None:
        self._history = history
        self._report = report
        self._ids = itertools.count(1)
        self._event_batches = itertools.count()
        self._last_poll: Json = {}

    def roles(self) -> list[Role]:
        return [
            Role(self.write_small_record, 0.004, clients=3),
            Role(self.write_large_batch, 0.08),
            Role(self.append_events, 0.03),
            Role(self.change_key, 0.004),
            Role(self.close_stream, 0.05),
            Role(self.erase_key, 0.05),
            Role(self.commit_transaction, 0.01),
            Role(self.write_jobs, 0.03),
            Role(self.accept_jobs, 0),
            Role(self.commit_offsets, 0.02),
            Role(self.administer, 0.05),
        ]

    def _write_batch(self, client: Client, topic: str, records: list[Json]) -> list[Json]:
        results: list[Json] = client.call("POST", f"/v1/topics/{topic}/batches", {"records": records})["results"]
        for record, result in zip(records, results, strict=True):
            self._history.acknowledge(topic, result, record["value"])
        return results

    def write_small_record(self, client: Client, rng: random.Random) -> bool:
        value = f"s{next(self._ids)}-" + "x" * rng.randrange(300)
        self._history.retries[value] = None
        result = self._history.retries[value] = send_idempotent(client, value)
        self._history.acknowledge("small", result, value)
        return True

    def write_large_batch(self, client: Client, rng: random.Random) -> bool:
        size, partition = rng.choice([2000, 20_000, 200_000]), rng.randrange(LARGE_PARTITIONS)
        count = rng.randint(1, LARGE_BATCH_BYTES // size)
        self._write_batch(client, "large", [{"partition": partition, "value": rng.randbytes(size // 2).hex()} for _ in range(count)])
        return True

    def append_events(self, client: Client, rng: random.Random) -> bool:
        batch = next(self._event_batches)
        keys = [f"e{batch // EVENT_BATCHES_PER_KEY_SET}-{rng.randrange(EVENT_KEYS)}" for _ in range(rng.choice([1, 20, 400]))]
        results = self._write_batch(client, "events", [{"key": key, "value": f"{batch}-{index}"} for index, key in enumerate(keys)])
        for key, result in zip(keys, results, strict=True):
            self._history.event_offsets[key].append(result["offset"])
        return True

    def change_key(self, client: Client, rng: random.Random) -> bool:
        """Sets or deletes a key of the compacted topic."""
        key = f"k{rng.randrange(COMPACTED_KEYS)}"
        value = None if rng.random() < 0.25 else f"{next(self._ids)}-" + "v" * 1500
        possible = self._history.possible_values[key]
        may_be_absent = None in possible
        possible.add(value)
        response = client.send("PUT" if value else "DELETE", f"/v1/topics/compacted/keys/{key}", value)
        if value is None and may_be_absent and response.status == HTTPStatus.NOT_FOUND:
            return False
        response.json()
        self._history.possible_values[key] = {value}
        return True

    def close_stream(self, client: Client, _: random.Random) -> bool:
        key = f"c{next(self._ids)}"
        first, last = f"{key}-" + "c" * 500, f"{key}-last"
        self._write_batch(client, "streams", [{"key": key, "value": first}])
        stream = self._history.streams[key] = Stream([first, last], closed=None)
        self._history.acknowledge("streams", client.call("POST", f"/v1/topics/streams/records?key={key}&close=true", last), last)
        stream.closed = True
        return True

    def erase_key(self, client: Client, rng: random.Random) -> bool:
        """Erases a new key. A purge rewrites the segments that also have the records of closed streams."""
        key = f"d{next(self._ids)}"
        values = [f"{key}-{index}-" + "d" * 500 for index in range(3)]
        client.call("POST", "/v1/topics/streams/batches", {"records": [{"key": key, "value": value} for value in values]})
        stream = self._history.streams[key] = Stream(values, erased=None)
        client.call("DELETE", f"/v1/topics/streams/records?key={key}" + ("&purge=true" if rng.random() < 0.2 else ""))
        stream.erased = True
        return True

    def commit_transaction(self, client: Client, rng: random.Random) -> bool:
        name = f"t{next(self._ids)}"
        self._history.transactions[name] = None
        response = send_transaction(client, name, rng.choice(["", "?wait_visible=false"]))
        self._history.transactions[name] = True
        for result in response["records"]:
            self._history.acknowledge(result["topic"], result, name)
        return True

    def write_jobs(self, client: Client, _: random.Random) -> bool:
        self._write_batch(client, "jobs", [{"value": f"j{next(self._ids)}"} for _ in range(5)])
        return True

    def accept_jobs(self, client: Client, rng: random.Random) -> bool:
        jobs = client.call("POST", f"{QUEUE}/receive", {"limit": rng.choice([1, 10, 50]), "wait_ms": 100})["records"]
        if not jobs:
            return False
        offsets = [job["offset"] for job in jobs]
        if repeated := self._history.accepted_jobs.intersection(offsets):
            self._report.loss(f"the jobs {sorted(repeated)} were accepted, and are delivered again")
        self._history.received_jobs.update(offsets)
        accepts = [{"receipt": job["receipt"], "result": job_result(job["offset"])} for job in jobs]
        results = client.call("POST", f"{QUEUE}/ack", {"accept": accepts})["results"]
        accepted = [offset for offset, result in zip(offsets, results, strict=True) if result["status"] == "ok"]
        self._history.accepted_jobs.update(accepted)
        return bool(accepted)

    def commit_offsets(self, client: Client, _: random.Random) -> bool:
        """Polls as a member of a group, which commits the previous poll's records. After a failure, the member joins again."""
        previous, self._last_poll = self._last_poll, {}
        request = {"topics": ["jobs"], "instance": "one", "limit": 20, "wait_ms": 100}
        request |= {name: previous[name] for name in ("member", "ack") if previous.get(name)}
        self._last_poll = client.call("POST", f"{GROUP}/poll", request)
        if records := previous.get("records"):
            self._history.committed_offset = records[-1]["offset"] + 1
        return bool(records)

    def administer(self, client: Client, rng: random.Random) -> bool:
        """Creates a topic, deletes the oldest topic, registers a schema and trims a partition."""
        history, name = self._history, f"m{next(self._ids)}"
        history.topics[name] = None
        client.call("PUT", f"/v1/topics/{name}", {"partitions": 1})
        history.topics[name] = True
        self._write_batch(client, name, [{"value": name + "y" * 3000}] * 5)

        existing = [topic for topic, exists in history.topics.items() if exists]
        if len(existing) > MAX_TEMPORARY_TOPICS:
            oldest = existing[0]
            history.topics[oldest] = None
            history.partitions.pop((oldest, 0), None)
            client.call("DELETE", f"/v1/topics/{oldest}")
            history.topics[oldest] = False

        if len(history.schema_ids) < MAX_SCHEMAS:
            schema = json.dumps({"type": "record", "name": name, "doc": "d" * rng.choice([10, 60_000]), "fields": []})
            history.schema_ids[name] = client.call("POST", f"/registry/subjects/{name}/versions", {"schema": schema})["id"]

        history.trim_requested = self._write_batch(client, "trimmed", [{"value": name + "z" * 4000}] * 20)[10]["offset"]
        client.call("DELETE", f"/v1/topics/trimmed/partitions/0/records?before={history.trim_requested}")
        history.trim_acknowledged = history.trim_requested
        return True
