"""Moves orders from one topic to another exactly once, with nothing but requests:
transactions.py [http://HOST:PORT]"""

import sys
import time
import uuid

import requests

url = sys.argv[1] if len(sys.argv) > 1 else "http://localhost:8080"
run = uuid.uuid4().hex[:8]
orders, parcels, group = f"orders-{run}", f"parcels-{run}", f"shipping-{run}"


def call(method, path, status=200, **arguments):
    response = requests.request(method, f"{url}/v1/{path}", timeout=30, **arguments)
    assert response.status_code == status, f"{method} {path}: {response.status_code} {response.text}"
    return response.json()


names = ["Ada", "Jürgen", "李", "Zoë", "Sam"]
call("POST", f"topics/{orders}/batches", json={"records": [{"value": name} for name in names]})

poll = {"topics": [orders], "limit": 2, "wait_ms": 1000}
moved, deadline = 0, time.monotonic() + 60
while moved < len(names):
    assert time.monotonic() < deadline, f"only {moved} orders were polled"
    page = call("POST", f"groups/{group}/poll", json=poll)
    poll["member"] = page["member"]
    if not page["records"]:
        continue
    transaction = {
        "id": str(uuid.uuid4()),
        "produce": [{"topic": parcels, "value": record["value"]} for record in page["records"]],
        "commit": {"ack": page["ack"]},
    }
    first = call("POST", "transactions", json=transaction)
    assert not first["duplicate"], first
    moved += len(first["records"])

    # A retry may order its fields differently, but must have the same content.
    retry = call("POST", "transactions", json=dict(reversed(transaction.items())))
    assert retry["duplicate"] and retry["records"] == first["records"], retry
    call("POST", "transactions", 422, json={**transaction, "produce": [{"topic": parcels, "value": "other"}]})

left = call("POST", f"groups/{group}/poll", json={**poll, "wait_ms": 0})["records"]
assert not left, f"polled again after the commit: {left}"
shipped = call("GET", f"topics/{parcels}/records", params={"from": "earliest"})["records"]
assert sorted(record["value"] for record in shipped) == sorted(names), shipped
print(f"{moved} orders moved from {orders} to {parcels}")
