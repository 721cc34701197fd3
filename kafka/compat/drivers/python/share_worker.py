"""A librdkafka share consumer that behaves like testdata/ShareWorker.java, except that it cannot renew locks.

Arguments: BOOTSTRAP GROUP TOPIC. It runs until it is killed.
"""

import sys

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer


def decide(value: str) -> AcknowledgeType:
    if value.startswith("fail"):
        return AcknowledgeType.RELEASE
    return AcknowledgeType.REJECT if value.startswith("reject") else AcknowledgeType.ACCEPT


def work(bootstrap: str, group: str, topic: str) -> None:
    config = {"bootstrap.servers": bootstrap, "group.id": group, "share.acknowledgement.mode": "explicit"}
    with ShareConsumer(config) as consumer:
        consumer.subscribe([topic])
        while True:
            accepted = []
            for message in consumer.poll(1):
                if error := message.error():
                    raise KafkaException(error)
                value = (message.value() or b"").decode()
                print("delivered", value, flush=True)
                decision = decide(value)
                consumer.acknowledge(message, decision)
                if decision == AcknowledgeType.ACCEPT:
                    accepted.append(value)
            for failure in consumer.commit_sync().values():
                if failure:
                    raise failure
            for value in accepted:
                print("accepted", value, flush=True)


if __name__ == "__main__":
    work(*sys.argv[1:])
