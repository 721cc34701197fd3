"""The client matrix's driver for aiokafka."""

import asyncio

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition

from protocol import ABORT_KEY, report, serve


def subscribe(broker: str, topic: str, auto_commit: bool) -> AIOKafkaConsumer:
    return AIOKafkaConsumer(
        topic, bootstrap_servers=broker, client_id=topic, group_id=topic,
        isolation_level="read_committed", auto_offset_reset="earliest", enable_auto_commit=auto_commit,
    )


async def read(broker: str, topic: str) -> None:
    async with subscribe(broker, topic, auto_commit=True) as consumer:
        async for message in consumer:
            report(topic, message.offset, message.key, message.value)


async def copy(broker: str, topic: str, output: str) -> None:
    async with AIOKafkaProducer(bootstrap_servers=broker, transactional_id=topic) as producer:
        for abort in True, False:
            async with subscribe(broker, topic, auto_commit=False) as consumer:
                async for message in consumer:
                    await producer.begin_transaction()
                    await producer.send_and_wait(output, key=message.key, value=message.value)
                    await producer.send_offsets_to_transaction({TopicPartition(topic, message.partition): message.offset + 1}, topic)
                    if abort and message.key == ABORT_KEY:
                        await producer.abort_transaction()
                        break
                    await producer.commit_transaction()


if __name__ == "__main__":
    serve(lambda *args: asyncio.run(read(*args)), lambda *args: asyncio.run(copy(*args)))
