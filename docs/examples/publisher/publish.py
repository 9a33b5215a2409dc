#!/usr/bin/env python3
"""Publishes one command, signed with the service key in the variable SERVICE_KEY.

    python publish.py BROKERS TOPIC STREAM_KEY TYPE COMMAND_ID JSON [--keyed]

Add --keyed if the stream is in a boundary with a partition key.
"""
import base64
import hmac
import os
import sys
import time

from confluent_kafka import KafkaException, Producer

VALID_SECONDS = 300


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


def raise_error(error, _record):
    if error is not None:
        raise KafkaException(error)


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

    producer.produce(topic, key=key, value=body, headers=headers, on_delivery=raise_error)
    producer.flush()


if __name__ == "__main__":
    main()
