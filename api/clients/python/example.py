"""Uses the client that openapi-generator writes to ./client. See docs/guides/CLIENTS.md#generate-a-client."""

import os
import sys
from pathlib import Path

import chronik

TOPIC, GROUP = "orders-python", "billing-python"


def connect(**credentials: str) -> chronik.ApiClient:
    config = chronik.Configuration(host=os.environ["CHRONIK_SERVER"], ssl_ca_cert=os.environ["CHRONIK_CA"], **credentials)
    return chronik.ApiClient(config)


# Exchange the password for a token.
login = chronik.SecurityApi(connect(username=os.environ["CHRONIK_USER"], password=os.environ["CHRONIK_PASSWORD"])).log_in()
client = connect(access_token=login.token)
print("logged in as", chronik.SecurityApi(client).who_am_i().principal)

topics, produce, groups = chronik.TopicsApi(client), chronik.ProduceApi(client), chronik.GroupsApi(client)
spec = chronik.TopicSpec(name=TOPIC, partitions=1)
topics.create_topic(spec)

# Write a file as one binary record, then text and JSON in a batch.
print("wrote at", produce.produce_record(TOPIC, body=Path(sys.argv[1]).read_bytes(), timestamp="1700000000000").timestamp)
batch = chronik.Batch.from_dict({"records": [{"value": "grüße"}, {"json": {"total": 42}}]})
print("failed", produce.produce_batch(TOPIC, batch).failed)

for record in chronik.ConsumeApi(client).read_topic(TOPIC, timestamp="2023-01-01").records:
    print("read", record.offset, record.encoding.value, record.value)

# Poll as a group member. Then write a result and acknowledge the poll in one transaction.
poll = chronik.GroupPoll(topics=[TOPIC])
while not (page := groups.poll_group(GROUP, poll)).records:
    poll.member = page.member
chronik.TransactionsApi(client).run_transaction(
    chronik.TransactionRequest(
        produce=[chronik.TransactionRecord(topic=TOPIC, value="billed")],
        commit=chronik.TransactionCommit(ack=page.ack),
    )
)
print("committed", groups.group_offsets(GROUP).offsets[0].offset)

try:
    topics.create_topic(spec)
except chronik.ApiException as failure:
    problem: chronik.Problem = failure.data
    print("error", problem.status, problem.code.value)
