"""The client matrix's driver for librdkafka, through confluent-kafka."""

from collections.abc import Iterator
from contextlib import closing

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from protocol import ABORT_KEY, report, report_left, serve

leaving: set[str] = set()


def subscribe(broker: str, topic: str, auto_commit: bool, rack: str = "") -> Consumer:
    consumer = Consumer({
        "bootstrap.servers": broker, "client.id": topic, "group.id": topic, "client.rack": rack,
        "isolation.level": "read_committed", "auto.offset.reset": "earliest", "enable.auto.commit": auto_commit,
    })
    if rack:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    else:
        consumer.subscribe([topic])
    return consumer


def messages(consumer: Consumer) -> Iterator[Message]:
    while True:
        if (message := consumer.poll(1)) is None:
            continue
        if message.error():
            raise KafkaException(message.error())
        yield message


def read(broker: str, topic: str, rack: str = "") -> None:
    for message in messages(subscribe(broker, topic, auto_commit=not rack, rack=rack)):
        report(topic, message.offset(), message.key(), message.value())


def copy(broker: str, topic: str, output: str) -> None:
    producer = Producer({"bootstrap.servers": broker, "transactional.id": topic})
    producer.init_transactions()
    for abort in True, False:
        with closing(subscribe(broker, topic, auto_commit=False)) as consumer:
            for message in messages(consumer):
                producer.begin_transaction()
                producer.produce(output, key=message.key(), value=message.value())
                producer.flush()
                producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
                if abort and message.key() == ABORT_KEY:
                    producer.abort_transaction()
                    break
                producer.commit_transaction()


def join(broker: str, group: str, protocol: str, topics: str, assignor: str = "") -> None:
    config = {
        "bootstrap.servers": broker, "group.id": group, "group.protocol": protocol,
        "isolation.level": "read_committed", "auto.offset.reset": "earliest",
        # Otherwise close stores the offsets of prefetched transaction markers, which skips the records before them.
        "enable.auto.offset.store": False,
    }
    if protocol == "classic" and assignor:
        config["partition.assignment.strategy"] = assignor
    with closing(Consumer(config)) as consumer:
        consumer.subscribe(topics.split(","))
        while group not in leaving:
            if (message := consumer.poll(1)) is None:
                continue
            if error := message.error():
                if error.code() != KafkaError.UNKNOWN_TOPIC_OR_PART:  # a restarted broker may not know its topics yet
                    raise KafkaException(error)
                continue
            report(f"{group}/{message.topic()}/{message.partition()}", message.offset(), message.key(), message.value())
            consumer.store_offsets(message)
    leaving.remove(group)
    report_left(group)


if __name__ == "__main__":
    serve(read, copy, join=join, leave=lambda _, group: leaving.add(group))
