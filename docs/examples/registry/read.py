#!/usr/bin/env python3
"""Prints the sample shop's orders as they were paid, with Confluent's deserializer for protobuf.

    pip install -r requirements.txt
    ./protos.sh asyncapi.json src/main/protobuf
    python -m grpc_tools.protoc -I src/main/protobuf --python_out=. cqrsflow/type/v1/money.proto order/v1/events.proto
    python read.py 127.0.0.1:9092

The third argument of ProtobufDeserializer can be a SchemaRegistryClient, for Confluent's own registry. The deserializer
works without one, because the class of the message is known. Pass none with Apicurio 2.3, which ignores the client's
request for format=serialized.
"""
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, TopicPartition
from confluent_kafka.schema_registry import topic_record_subject_name_strategy
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext

from order.v1 import events_pb2

TOPIC = "cqrsflow.order.events"

paid = ProtobufDeserializer(events_pb2.OrderPaid, {"subject.name.strategy": topic_record_subject_name_strategy})

consumer = Consumer({"bootstrap.servers": sys.argv[1], "group.id": "read", "isolation.level": "read_committed", "enable.partition.eof": True})
left = set(consumer.list_topics(TOPIC, timeout=10).topics[TOPIC].partitions)
consumer.assign([TopicPartition(TOPIC, p, OFFSET_BEGINNING) for p in left])
while left:
    record = consumer.poll()
    if record.error() and record.error().code() != KafkaError._PARTITION_EOF:
        raise KafkaException(record.error())
    if record.error():
        left.discard(record.partition())
        continue
    headers = dict(record.headers())
    if headers["ce_type"] == b"order.v1.OrderPaid":  # a topic has several types
        if "__value_schema_id" in headers or headers["content-type"].endswith(b"framing=confluent"):
            event = paid(record.value(), SerializationContext(TOPIC, MessageField.VALUE, headers))
        else:  # from before there was a registry
            event = events_pb2.OrderPaid.FromString(record.value())
        print(headers["ce_id"].decode(), event.customer, event.total.amount, event.total.currency)
consumer.close()
