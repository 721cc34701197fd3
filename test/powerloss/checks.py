"""Compares what the restarted nodes have with the history."""

import random
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path

from client import Client
from history import History, Partition, checksum
from node import Node
from report import Count, Report
from waiting import TIMEOUT_SECONDS, polls
from workload import GROUP, LARGE_SEGMENT_BYTES, QUEUE, TRANSACTION_TOPICS, Workload, job_result, send_idempotent, send_transaction

# Except after the last cut, a check covers all new records, but only this many older records and items of each other kind.
SAMPLE = 150
RETRIES = 10
CONDITIONAL_APPEND_CHANCE = 0.03
EXAMPLES = 5


@dataclass
class Checks:
    """The checks after one cut. With `everything`, they cover the whole history."""

    client: Client
    history: History
    workload: Workload
    report: Report
    rng: random.Random
    everything: bool

    def run(self) -> None:
        # The records come first, so that a record counts as checked only if it has been through a cut.
        for (topic, number), partition in self.history.partitions.items():
            self._check_records(topic, number, partition)
        for check in (
            self._check_retries,
            self._check_transactions,
            self._check_events,
            self._check_compacted_keys,
            self._check_streams,
            self._check_jobs,
            self._check_group,
            self._check_topics,
            self._check_schemas,
        ):
            if not self.report.found_loss:  # After a loss, further checks would only report its consequences.
                check()

    def _latest[T](self, items: Iterable[T]) -> list[T]:
        return list(items)[0 if self.everything else -SAMPLE :]

    def _exists(self, topic: str) -> bool:
        response = self.client.send("GET", f"/v1/topics/{topic}")
        return response.status != HTTPStatus.NOT_FOUND and bool(response.json())

    def _check_records(self, topic: str, number: int, partition: Partition) -> None:
        first = 0 if self.everything else max(partition.checked_to - SAMPLE, 0)
        start, values = self.client.read_log(topic, number, first) if self._exists(topic) else (0, {})
        if topic == "trimmed":
            first = max(first, self.history.trim_requested)
            if start < self.history.trim_acknowledged:
                self.report.loss(f"a trim to offset {self.history.trim_acknowledged} was undone: the log starts at {start}")
        elif topic == "large":
            first = max(first, start)
            if start and self.client.call("GET", f"/v1/topics/large/partitions/{number}")["bytes"] < LARGE_SEGMENT_BYTES:
                self.report.loss(f"retention has removed too much of large/{number}")
        due = [offset for offset in partition.checksums if offset >= first]
        if lost := [offset for offset in due if offset not in values or checksum(values[offset]) != partition.checksums[offset]]:
            self.report.loss(f"{len(lost)} acknowledged records of {topic}/{number} are missing or changed, from offset {min(lost)}")
            self.report.add(Count.LOST, len(lost))
        if topic in ("small", *TRANSACTION_TOPICS) and len(set(values.values())) != len(values):
            self.report.fault(f"{topic}/{number} has a record twice")
        self.report.add(Count.CHECKED, len(partition.unchecked.intersection(due)))
        partition.unchecked.clear()
        partition.checked_to = max(partition.checksums, default=0)

    def _check_retries(self) -> None:
        """The retry of an acknowledged write must be a duplicate. The next check finds any record that a retry has stored twice."""
        retries = self.history.retries
        acknowledged = [value for value, first in retries.items() if first]
        for value in acknowledged[-RETRIES:] + [value for value, first in retries.items() if not first]:
            first, again = retries[value], send_idempotent(self.client, value)
            if first and (not again["duplicate"] or (again["partition"], again["offset"]) != (first["partition"], first["offset"])):
                self.report.loss(f"the retry of a write that got {first} got {again}")
            self.history.acknowledge("small", again, value)
        retries.clear()

    def _check_transactions(self) -> None:
        for _ in polls("each transaction to be in both of its topics or in neither"):  # A commit reaches them at different times.
            debits, credits = (set(self.client.read_log(topic, 0).values.values()) for topic in TRANSACTION_TOPICS)
            if debits == credits:
                break
        transactions = self.history.transactions
        unknown = [name for name, committed in transactions.items() if not committed]
        for name in list(transactions)[-RETRIES:] + unknown:
            again = send_transaction(self.client, name)
            if (transactions[name] or name in debits) and not again["duplicate"]:
                self.report.loss(f"the retry of transaction {name} was applied again")
            transactions[name] = True

    def _check_events(self) -> None:
        """Reads by key, and conditional appends, use the key index instead of the log."""
        keys = list(self.history.event_offsets)
        for key in keys if self.everything else self.rng.sample(keys, min(len(keys), SAMPLE)):
            acknowledged = self.history.event_offsets[key]
            offsets = [record["offset"] for record in self.client.read_key("events", key)["records"]]
            if missing := set(acknowledged).difference(offsets):
                self.report.loss(f"the read of key {key} lacks the offsets {sorted(missing)[:EXAMPLES]}")
            elif len(set(offsets)) != len(offsets):
                self.report.fault(f"the read of key {key} repeats a record")
            elif self.rng.random() < CONDITIONAL_APPEND_CHANCE:
                result = self.client.call("POST", f"/v1/topics/events/records?key={key}&expect_key_offset={offsets[-1]}", "next")
                self.history.acknowledge("events", result, "next")
                acknowledged.append(result["offset"])

    def _check_compacted_keys(self) -> None:
        for key, possible in self.history.possible_values.items():
            response = self.client.send("GET", f"/v1/topics/compacted/keys/{key}?linearizable=true")
            if response.status not in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
                raise response.error()
            value = response.text if response.status == HTTPStatus.OK else None
            if value not in possible:
                self.report.loss(f"key {key} has the value {value!s:.12}, instead of any of {[f'{v!s:.12}' for v in possible]}")

    def _check_streams(self) -> None:
        for key, stream in self._latest(self.history.streams.items()):
            page = self.client.read_key("streams", key)
            values, closed = [record["value"] for record in page["records"]], page.get("closed", False)
            if not stream.allows(values, closed):
                expected = f"closed={stream.closed} and erased={stream.erased}"
                self.report.loss(f"key {key} has {len(values)} records and closed={closed}, but the history has {expected}")

    def _check_jobs(self) -> None:
        history = self.history
        for offset in self._latest(sorted(history.accepted_jobs)):
            response = self.client.send("GET", f"{QUEUE}/jobs/jobs/0/{offset}")
            job = {} if response.status == HTTPStatus.NOT_FOUND else response.json()
            if (job.get("state"), job.get("result")) != ("accepted", job_result(offset)):
                self.report.loss(f"job {offset} was accepted with a result, but its lookup returns {response.text}")
        for _ in polls("the queue to run out of jobs"):
            if not self.workload.accept_jobs(self.client, self.rng):
                break
        for offset in history.partitions["jobs", 0].checksums.keys() - history.accepted_jobs:
            state = self.client.call("GET", f"{QUEUE}/jobs/jobs/0/{offset}")["state"]
            if state == "accepted" and offset in history.received_jobs:
                history.accepted_jobs.add(offset)
            elif state not in ("waiting", "delayed", "locked"):
                self.report.loss(f"job {offset} is {state}, although no worker has accepted it")

    def _check_group(self) -> None:
        if committed := self.history.committed_offset:
            response = self.client.send("GET", f"{GROUP}/offsets")
            offsets = [] if response.status == HTTPStatus.NOT_FOUND else response.json()["offsets"]
            if not offsets or offsets[0]["offset"] < committed:
                self.report.loss(f"the group has committed offset {committed}, but has {offsets}")

    def _check_topics(self) -> None:
        for topic, expected in self._latest(self.history.topics.items()):
            exists = self.history.topics[topic] = self._exists(topic)
            if expected is not None and exists != expected:
                self.report.loss(f"the deleted topic {topic} exists again" if exists else f"topic {topic} is missing")

    def _check_schemas(self) -> None:
        for subject, schema_id in self._latest(self.history.schema_ids.items()):
            response = self.client.send("GET", f"/registry/subjects/{subject}/versions/1")
            if response.status == HTTPStatus.NOT_FOUND or response.json()["id"] != schema_id:
                self.report.loss(f"the schema of subject {subject} is missing, or no longer has the id {schema_id}")


def check_corruption(node: Node, report: Report) -> None:
    """A node must not mistake a torn write for damage."""
    with Client(node.http, patient=True) as client:
        metrics = dict(line.rpartition(" ")[::2] for line in client.send("GET", "/metrics").text.splitlines())
    if float(metrics["chronik_store_corrupt_total"]):
        report.loss(f"node {node.number} reports corruption")


def check_object_store(chronik: Path, node: Node, report: Report) -> None:
    """The backup must catch up, and all of its objects must be intact without a repair."""
    for action in ("backup", "verify"):
        command = [str(chronik), "storage", action, "--server", node.http]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
        if done.returncode:
            report.fault(f"chronik storage {action}: {done.stderr} {done.stdout}")
    with Client(node.http, patient=True) as client:
        if repaired := client.call("GET", "/v1/storage")["verification"].get("repaired"):
            report.loss(f"the verification had to repair {repaired} objects")
