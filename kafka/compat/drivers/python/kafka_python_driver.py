"""The client matrix's driver for kafka-python."""

from contextlib import closing

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition

from protocol import ABORT_KEY, report, serve


def subscribe(broker: str, topic: str, auto_commit: bool) -> KafkaConsumer:
    return KafkaConsumer(
        topic, bootstrap_servers=broker, client_id=topic, group_id=topic,
        isolation_level="read_committed", auto_offset_reset="earliest", enable_auto_commit=auto_commit,
    )


def read(broker: str, topic: str) -> None:
    for message in subscribe(broker, topic, auto_commit=True):
        report(topic, message.offset, message.key, message.value)


def copy(broker: str, topic: str, output: str) -> None:
    producer = KafkaProducer(bootstrap_servers=broker, transactional_id=topic)
    producer.init_transactions()
    for abort in True, False:
        with closing(subscribe(broker, topic, auto_commit=False)) as consumer:
            for message in consumer:
                producer.begin_transaction()
                producer.send(output, key=message.key, value=message.value).get()
                offsets = {TopicPartition(topic, message.partition): OffsetAndMetadata(message.offset + 1, "", -1)}
                producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
                if abort and message.key == ABORT_KEY:
                    producer.abort_transaction()
                    break
                producer.commit_transaction()


if __name__ == "__main__":
    serve(read, copy)
