#!/usr/bin/env python3
"""Publishes one command, signed with the service key in the variable SERVICE_KEY.

    python publish.py BROKERS TOPIC STREAM_KEY TYPE COMMAND_ID JSON [--keyed]

Add --keyed if the stream is in a boundary with a partition key. If the variable REPLY_TOPIC is set, the program prints
the command's outcome, and fails unless the command was accepted.
"""
import base64
import hmac
import json
import os
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

VALID_SECONDS = 300
WAIT_SECONDS = 30


def sign(service_key, topic, stream, command_type, command_id, body):
    """Returns the header cqrs-auth, as docs/format/principal.md specifies it."""
    key_id, secret = service_key.split(":", 1)
    now = time.time_ns() // 1000
    signed, expires = str(now), str(now + VALID_SECONDS * 1_000_000)
    effective_time, expected_version, metadata = "", "", ""  # the record has none of these headers
    texts = [
        "cqrsflow service key v1", key_id, signed, expires, topic, command_id, command_type, stream,
        "application/json", effective_time, expected_version, metadata, body,
    ]

    mac = hmac.new(base64.b64decode(secret), digestmod="sha256")
    for text in texts:
        data = text.encode()
        mac.update(len(data).to_bytes(4, "big") + data)

    encoded = base64.urlsafe_b64encode(mac.digest()).decode().rstrip("=")
    return f"v1;service-key={key_id};signed={signed};expires={expires};mac={encoded}"


def open_replies(brokers, topic):
    """Returns a consumer at the end of the reply topic. It joins no group, and commits nothing."""
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": topic, "enable.auto.commit": False})
    metadata = consumer.list_topics(topic, timeout=WAIT_SECONDS).topics[topic]
    if metadata.error is not None:
        sys.exit(f"cannot read {topic}: {metadata.error.str()}")

    partitions = [TopicPartition(topic, number) for number in metadata.partitions]
    for partition in partitions:
        _, partition.offset = consumer.get_watermark_offsets(partition, timeout=WAIT_SECONDS)

    consumer.assign(partitions)
    return consumer


def await_reply(consumer, command_id, sent):
    """Returns the reply to a record, or None. The offset tells this attempt from earlier ones with the same ID."""
    deadline = time.monotonic() + WAIT_SECONDS
    while time.monotonic() < deadline:
        record = consumer.poll(1)
        if record is None:
            continue
        if record.error() is not None:
            print(record.error().str(), file=sys.stderr)
            continue

        reply = json.loads(record.value())
        if (reply["commandId"], reply["partition"], reply["offset"]) == (command_id, sent.partition(), sent.offset()):
            return reply

    return None


def send(producer, topic, **record):
    """Returns a record once Kafka has stored it."""
    results = []
    producer.produce(topic, on_delivery=lambda error, sent: results.append((error, sent)), **record)
    producer.flush()
    error, sent = results[0]
    if error is not None:
        raise KafkaException(error)

    return sent


def main():
    is_keyed = sys.argv[7:] == ["--keyed"]
    if len(sys.argv) != (8 if is_keyed else 7) or "SERVICE_KEY" not in os.environ:
        sys.exit(__doc__)

    brokers, topic, stream, command_type, command_id, body = sys.argv[1:7]
    if is_keyed and stream.count("/") != 2:
        sys.exit("--keyed needs the stream key of a boundary, such as */booking/c17:b-9")

    producer = Producer({
        "bootstrap.servers": brokers,
        "partitioner": "murmur2_random",  # the default partitioner would choose the wrong partition
        "enable.idempotence": True,
        "delivery.timeout.ms": 30_000,
    })
    headers = {
        "ce_id": command_id,
        "ce_type": command_type,
        "cqrs-auth": sign(os.environ["SERVICE_KEY"], topic, stream, command_type, command_id, body),
    }
    key = stream
    if stream.count("/") == 2:  # in a consistency boundary, such as */wallet/w-1
        key, headers["ce_subject"] = stream.split("/", 1)
    if is_keyed:  # the key of */booking/c17:b-9 is */c17
        stream_id = stream.split("/")[2]
        key += "/" + stream_id.split(":")[0]

    reply_topic = os.environ.get("REPLY_TOPIC")
    replies = open_replies(brokers, reply_topic) if reply_topic else None  # first, so that no reply is missed
    sent = send(producer, topic, key=key, value=body, headers=headers)
    if replies is None:
        return

    reply = await_reply(replies, command_id, sent)
    replies.close()
    if reply is None:
        sys.exit("no reply, so the outcome is unknown: check the key, and send the command again with the same ID")

    print(json.dumps(reply))
    if reply["outcome"] != "accepted":
        sys.exit(1)


if __name__ == "__main__":
    main()
