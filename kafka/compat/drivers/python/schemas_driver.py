"""Writes and reads orders with confluent-kafka's serializers. ../README.md describes the protocol."""

import base64
import json
import sys
from collections.abc import Callable
from datetime import UTC, datetime
from decimal import Decimal

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, message_factory

job = json.load(sys.stdin)
kafka = {"bootstrap.servers": job["broker"]}
http = {"url": job["url"] + "/registry"}
if job["user"]:
    kafka |= {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": job["ca"],
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": job["user"],
        "sasl.password": job["password"],
    }
    http |= {"ssl.ca.location": job["ca"], "basic.auth.user.info": f"{job['user']}:{job['password']}"}
registry = SchemaRegistryClient(http)
Order = message_factory.GetMessages(descriptor_pb2.FileDescriptorSet.FromString(base64.b64decode(job["descriptors"])).file)[
    "shop.Checkout"
].Order

COMMON = {"customer": {"name": "Zoë"}, "note": "gift"}
PLACED = datetime(2026, 1, 31, 12, 0, 0, 123000, UTC)
ORDERS = {
    "AVRO": {"id": 2**53 + 1, "total": Decimal("12345678901234567890.12"), "placed": PLACED, **COMMON},
    "JSON": {"id": 2**53 - 1, "total": 19.99, "placed": "2026-01-31T12:00:00.123Z", **COMMON},
    "PROTOBUF": Order(
        id=2**53 + 1,
        total={"currency_code": "EUR", "units": 19, "nanos": 990_000_000},
        placed={"seconds": int(PLACED.timestamp()), "nanos": 123_000_000},
        **COMMON,
    ),
}


def serializer(topic: dict, conf: dict | None) -> Callable:
    if topic["type"] == "PROTOBUF":  # it registers imports itself
        return ProtobufSerializer(Order, registry, conf)
    reference = topic["reference"]
    registry.register_schema(reference["subject"], Schema(topic["referenced"], topic["type"]))
    schema = Schema(topic["schema"], topic["type"], [SchemaReference(**reference)])
    return AvroSerializer(registry, schema, conf=conf) if topic["type"] == "AVRO" else JSONSerializer(schema, registry, conf=conf)


def raise_error(error: KafkaError | None, _: Message) -> None:
    if error:
        raise KafkaException(error)


def write() -> None:
    producer = Producer(kafka)
    for topic in job["topics"]:
        for key, conf in ((job["client"], None), (job["client"] + "+guid", {"schema.id.serializer": header_schema_id_serializer})):
            context = SerializationContext(topic["name"], MessageField.VALUE, [])
            value = serializer(topic, conf)(ORDERS[topic["type"]], context)
            producer.produce(topic["name"], value, key, headers=context.headers, on_delivery=raise_error)
    producer.flush()


def read() -> None:
    deserializers = {
        "AVRO": AvroDeserializer(registry),
        "JSON": JSONDeserializer(None, schema_registry_client=registry),
        "PROTOBUF": ProtobufDeserializer(Order, schema_registry_client=registry),
    }
    types = {topic["name"]: topic["type"] for topic in job["topics"]}
    consumer = Consumer({**kafka, "group.id": job["client"], "auto.offset.reset": "earliest"})
    consumer.subscribe(list(types))
    for _ in range(job["records"]):
        message = consumer.poll()
        raise_error(message.error(), message)
        schema_type, name = types[message.topic()], f"{message.topic()} {message.key().decode()}"
        order = deserializers[schema_type](message.value(), SerializationContext(message.topic(), MessageField.VALUE, message.headers()))
        assert order == ORDERS[schema_type], f"{name}: {order}"
        print(name)
    consumer.close()


{"write": write, "read": read}[sys.argv[1]]()
