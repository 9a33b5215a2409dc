"""Publishes bookings to a trusted topic as the Kafka user "desk", and prints the replies, one per line.

    python send.py BROKER COMMANDS_TOPIC REPLY_TOPIC
"""
import sys
import time

from cloudevents.core.bindings.kafka import to_binary, to_structured
from cloudevents.core.formats.json import JSONFormat
from cloudevents.core.v1.event import CloudEvent
from confluent_kafka import Consumer, KafkaError, Producer

BROKER, TOPIC, REPLY_TOPIC = sys.argv[1:]
BOOK = "hotel.v1.Book"
BODY = '{"guestId":"ada","priceCents":5}'


def login(user):
    return {
        "bootstrap.servers": BROKER,
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": user,
        "sasl.password": "secret",
    }


def send(producer, key, value, headers, **options):
    """Returns the broker's error, or None."""
    errors = []
    producer.produce(TOPIC, value, key, headers=headers, on_delivery=lambda error, _: errors.append(error), **options)
    producer.flush(60)
    return errors[0]


def book(producer, key, value=BODY, headers=None, **options):
    return send(producer, key, value, {"ce_type": BOOK, "ce_id": "c-1", **(headers or {})}, **options)


def cloud_event(producer, key, convert):
    attributes = {
        "type": BOOK,
        "source": "/desk",
        "subject": "a booking",
        "partitionkey": key,
        "datacontenttype": "application/json; charset=utf-8",
    }
    record = convert(CloudEvent(attributes, {"guestId": "ada", "priceCents": 5}), JSONFormat())
    assert convert is to_structured or "ce_time" in record.headers, "the SDK no longer sets ce_time"
    return send(producer, record.key, record.value, record.headers)


refusal = book(Producer(login("intruder")), "acme/intruder")
assert refusal is not None and refusal.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED, refusal

desk = Producer({**login("desk"), "partitioner": "murmur2_random"})
unanswered = [
    book(desk, "acme/wrong-signature", headers={"cqrs-auth": "v1;service-key=desk;signed=1;expires=2;mac=AAAA"}),
    book(desk, "acme/names-user", headers={"cqrs-auth": "user:ada"}),
    book(desk, "acme/empty-auth", headers={"cqrs-auth": ""}),
    book(desk, "acme/anonymous", headers={"cqrs-auth": "anonymous"}),
]
answered = [
    book(desk, "acme/plain"),
    book(desk, "acme/plain"),
    book(desk, "acme/ignored-headers", headers={"Cqrs-Principal": "user:ada", "Cqrs-Tenant": "zenith"}),
    book(desk, "zenith/other-tenant"),
    book(desk, "acme/forbidden-header", headers={"cqrs-read-again": "true"}),
    book(desk, "acme/both-partitions", partition=0),
    book(desk, "acme/both-partitions", partition=1),
    book(desk, None),
    book(desk, "acme/null", value=None),
    book(desk, "acme/short-type", headers={"ce_type": "Book"}),
    book(desk, "acme/framed", value=b"\0\0\0\0\x07" + BODY.encode()),
    book(desk, "acme/text", headers={"content-type": "text/plain"}),
    cloud_event(desk, "acme/binary", to_binary),
    cloud_event(desk, "acme/structured", to_structured),
]
assert not any(unanswered + answered), unanswered + answered

consumer = Consumer({**login("desk"), "group.id": "desk", "auto.offset.reset": "earliest"})
consumer.subscribe([REPLY_TOPIC])
replies = set()  # a reply can arrive more than once
deadline = time.monotonic() + 90
while len(replies) < len(answered):
    record = consumer.poll(max(0, deadline - time.monotonic()))
    assert record is not None and record.error() is None, (record and record.error(), replies)
    replies.add(record.value().decode())

consumer.close()
print("\n".join(replies))
