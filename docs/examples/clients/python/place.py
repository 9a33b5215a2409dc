"""Places orders in the sample shop with confluent-kafka, and prints the replies.

    python place.py BROKER ORDER_ID...
"""
import json
import sys
import time
import uuid
from contextlib import closing

from confluent_kafka import Consumer, KafkaException, Producer

BODY = '{"customer":"ada","lines":[{"sku":"cd-1","quantity":1,"total":{"amount":"9.00","currency":"USD"}}]}'


def send(producer, order, command_id):
    headers = {"ce_type": "order.v1.PlaceOrder", "ce_id": command_id}
    producer.produce("cqrsflow.order.commands", key=order, value=BODY, headers=headers, on_delivery=check)


def check(error, _record):
    if error is not None:
        raise KafkaException(error)


def place(broker, orders, send=send):
    producer = Producer({
        "bootstrap.servers": broker,
        "partitioner": "murmur2_random",  # the default is CRC-32
        "enable.idempotence": True,
    })
    pending = {str(uuid.uuid4()): order for order in orders}
    for command_id, order in pending.items():
        send(producer, order, command_id)
    if producer.flush(60) > 0:
        raise TimeoutError("Kafka has not acknowledged all commands")

    settings = {
        "bootstrap.servers": broker,
        "group.id": "example-python",
        "auto.offset.reset": "earliest",
        "isolation.level": "read_committed",
    }
    with closing(Consumer(settings)) as consumer:
        consumer.subscribe(["dev.replies"])
        deadline = time.monotonic() + 60
        while pending:
            record = consumer.poll(max(0, deadline - time.monotonic()))
            if record is None:
                raise TimeoutError(f"{len(pending)} commands have no reply")
            check(record.error(), record)

            reply = json.loads(record.value())
            if pending.pop(reply["commandId"], None):
                print(record.value().decode())


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    place(sys.argv[1], sys.argv[2:])
