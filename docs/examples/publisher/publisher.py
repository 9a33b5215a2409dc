"""Publishes commands to cqrsflow through Kafka, and matches them with their replies.

Copy this file into your program. It needs only the package confluent-kafka.

    with Publisher("localhost:9092", reply_topic="billing.replies", service_key=key) as publisher:
        future = publisher.send("cqrsflow.order.commands", "o-7", "order.v1.PayOrder", "pay-o-7", {})
        print(future.result()["outcome"])
"""
import base64
import collections
import contextlib
import dataclasses
import hmac
import json
import logging
import re
import threading
import time
import urllib.parse
from concurrent.futures import Future
from datetime import datetime, timedelta, timezone

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

_log = logging.getLogger(__name__)

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
_STREAM_KEY = re.compile(r"((\*|[A-Za-z0-9._:-]+)/){0,2}[A-Za-z0-9._:-]{1,128}")
_POLL_SECONDS = 0.05
# A signature must still be valid when Kafka stores the record. cqrsflow allows at most an hour.
_SIGNATURE_SECONDS = 1800
_MAX_TIMEOUT_SECONDS = 900


class OutcomeUnknown(Exception):
    """The command may or may not have taken effect. To find out, send it again with the same ID."""


class DeliveryError(OutcomeUnknown):
    """Kafka has not acknowledged the command. It may have stored the command nevertheless."""


class ReplyTimeout(OutcomeUnknown):
    """Kafka has stored the command, but no reply has arrived in time."""


@dataclasses.dataclass(eq=False)
class _Attempt:
    """One record of a command. A command that is sent again has several attempts, each with its own reply."""

    command: tuple  # the aggregate type or boundary, the stream key, and the command ID
    future: Future
    location: tuple | None = None  # the partition and the offset, once Kafka has acknowledged the record
    # A reply can arrive before the acknowledgement, so the command's replies are kept here by their locations.
    replies: dict = dataclasses.field(default_factory=dict)


class Publisher:
    """Sends commands without waiting for earlier ones, and reads their replies in a background thread.

    Create one publisher for each process, and share it between threads. Close it, or use it in a with statement.

    Args:
        brokers: The addresses of Kafka, separated by commas.
        reply_topic: The service's reply topic. The publisher reads all of its partitions without joining a consumer
            group, so several processes can share the topic. With None, no replies are read.
        service_key: "ID:BASE64". With None, commands are not signed, which needs a trusted topic.
        timeout: The seconds to wait for Kafka's acknowledgement, and then again for the reply. From 1 to 900.
        max_pending: The number of unfinished commands at which send blocks.
        kafka_config: Further settings for both the producer and the consumer, such as those for TLS and SASL.

    Raises:
        ValueError: An argument is invalid.
        KafkaException: The reply topic cannot be read.
    """

    def __init__(self, brokers, *, reply_topic, service_key=None, timeout=30, max_pending=10_000, kafka_config=None):
        if not 1 <= timeout <= _MAX_TIMEOUT_SECONDS:
            raise ValueError(f"timeout must be from 1 to {_MAX_TIMEOUT_SECONDS} seconds")
        if max_pending < 1:
            raise ValueError("max_pending must be at least 1")

        self._key = None if service_key is None else _parse_service_key(service_key)
        self._timeout = timeout
        self._max_pending = max_pending

        # _changed guards the next three fields, and is notified when they change.
        self._changed = threading.Condition()
        self._attempts = {}  # the unfinished attempts of each command
        self._pending = 0  # the number of these attempts
        self._closed = False
        # Only the background thread uses _deadlines. It has the unfinished attempts that Kafka has acknowledged, with
        # the earliest deadline first.
        self._deadlines = collections.OrderedDict()

        config = {**(kafka_config or {}), "bootstrap.servers": brokers, "allow.auto.create.topics": False}
        self._producer = Producer({
            **config,
            "partitioner": "murmur2_random",  # the default partitioner would choose the wrong partition
            "enable.idempotence": True,  # keeps the order of a stream's commands when the producer retries
            "delivery.timeout.ms": int(timeout * 1000),
        })
        self._consumer = None if reply_topic is None else _open_replies(config, reply_topic, timeout)
        self._thread = threading.Thread(target=self._run, name="cqrsflow-publisher", daemon=True)
        self._thread.start()

    def send(self, topic, stream, command_type, command_id, body, *,
             keyed=False, expected_version=None, effective_time=None, metadata=None):
        """Queues a command, and returns a concurrent.futures.Future of its reply.

        The reply is a dict, also if the command was refused, so check reply["outcome"]. Without a reply topic, the
        result is None once Kafka has stored the command. If the outcome is not known, the future raises DeliveryError
        or ReplyTimeout. The future's callbacks run in the background thread, so they must not call send or close.

        The commands of a stream are decided in the order of the calls, even if an earlier one has failed.

        Args:
            topic: The commands topic, such as "cqrsflow.order.commands".
            stream: The stream key, such as "o-7", "acme/o-7" with a tenant, or "*/wallet/w-1" in a boundary.
            command_type: The full name of the protobuf message, such as "order.v1.PayOrder".
            command_id: 1 to 64 printable ASCII characters, unique within the stream. Keep it to repeat a command.
            body: A dict, or JSON as str or bytes.
            keyed: Whether the stream is in a boundary with a partition key.
            expected_version: The version that the stream must have. 0 means that it must not exist.
            effective_time: When it happened, as a datetime with a time zone.
            metadata: A dict of strings, which is stored with the events.

        Raises:
            ValueError: An argument is invalid. Nothing was sent.
            RuntimeError: The publisher is closed. Nothing was sent.
        """
        if not (topic.endswith(".commands") and topic.count(".") >= 2):
            raise ValueError(f"{topic!r} is not a commands topic, such as cqrsflow.order.commands")
        if not (1 <= len(command_id) <= 64 and command_id.isascii() and command_id.isprintable()):
            raise ValueError("command_id must have 1 to 64 printable ASCII characters")

        key, subject = _record_key(stream, keyed)
        value = _encode_body(body)
        headers = {
            "ce_id": command_id,
            "ce_type": command_type,
            "ce_subject": subject,
            "ce_time": None if effective_time is None else _format_time(effective_time),
            "ce_expectedversion": None if expected_version is None else str(expected_version),
            "cqrs-metadata": _format_metadata(metadata) if metadata else None,
        }
        headers = {name: text for name, text in headers.items() if text is not None}

        attempt = self._begin((topic.split(".")[-2], stream, command_id))
        try:
            if self._key is not None:
                headers["cqrs-auth"] = _sign(self._key, topic, stream, headers, effective_time, value)
            self._producer.produce(
                topic, key=key, value=value, headers=headers,
                on_delivery=lambda error, record: self._on_delivery(attempt, error, record),
            )
        except (BufferError, KafkaException) as error:
            self._finish(attempt, error=DeliveryError(f"cannot publish to {topic}: {error}"))
        except BaseException as error:
            self._finish(attempt, error=error)  # otherwise, close would wait for this attempt
            raise

        return attempt.future

    def close(self):
        """Waits until every command has its reply or has failed, and disconnects. It may be called more than once."""
        with self._changed:
            self._closed = True
            self._changed.notify_all()

        self._thread.join()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def _begin(self, command):
        attempt = _Attempt(command, Future())
        attempt.future.set_running_or_notify_cancel()  # a command cannot be cancelled
        with self._changed:
            self._changed.wait_for(lambda: self._closed or self._pending < self._max_pending)
            if self._closed:
                raise RuntimeError("the publisher is closed")

            self._attempts.setdefault(command, []).append(attempt)
            self._pending += 1

        return attempt

    def _finish(self, attempt, reply=None, error=None):
        """Completes the future of an attempt, unless that has already happened."""
        with self._changed:
            attempts = self._attempts.get(attempt.command, [])
            if attempt not in attempts:
                return

            attempts.remove(attempt)
            if not attempts:
                del self._attempts[attempt.command]
            self._pending -= 1
            self._changed.notify()

        if error is None:
            attempt.future.set_result(reply)
        else:
            attempt.future.set_exception(error)

    def _run(self):
        try:
            while not self._is_drained():
                self._poll()
                self._expire()
        except Exception as error:
            _log.exception("the publisher has stopped")
            self._abandon(error)
        finally:
            if self._consumer is not None:
                self._consumer.close()
            self._producer.close()

    def _is_drained(self):
        with self._changed:
            return self._closed and self._pending == 0

    def _poll(self):
        if self._consumer is None:
            self._producer.poll(_POLL_SECONDS)
            return

        self._producer.poll(0)
        record = self._consumer.poll(_POLL_SECONDS)
        if record is None:
            return
        if record.error() is None:
            self._on_reply(record)
        elif record.error().fatal():
            raise KafkaException(record.error())
        else:
            _log.warning("cannot read replies: %s", record.error().str())  # the client retries

    def _on_delivery(self, attempt, error, record):
        if error is not None:
            self._finish(attempt, error=DeliveryError(f"cannot publish to {record.topic()}: {error.str()}"))
        elif self._consumer is None:
            self._finish(attempt)
        else:
            attempt.location = (record.partition(), record.offset())
            self._deadlines[attempt] = time.monotonic() + self._timeout
            self._match(attempt)

    def _on_reply(self, record):
        try:
            reply = json.loads(record.value())
            command = (reply.get("boundary") or reply["aggregate"], record.key().decode(), reply["commandId"])
            location = (reply["partition"], reply["offset"])
        except (AttributeError, KeyError, TypeError, ValueError):
            _log.warning("%s/%d@%d is not a reply", record.topic(), record.partition(), record.offset())
            return

        with self._changed:
            attempts = list(self._attempts.get(command, []))

        for attempt in attempts:
            attempt.replies[location] = reply
            self._match(attempt)

    def _match(self, attempt):
        if attempt.location in attempt.replies:
            self._deadlines.pop(attempt, None)
            self._finish(attempt, reply=attempt.replies[attempt.location])

    def _expire(self):
        while self._deadlines:
            attempt, deadline = next(iter(self._deadlines.items()))
            if deadline > time.monotonic():
                return

            del self._deadlines[attempt]
            _, stream, command_id = attempt.command
            self._finish(attempt, error=ReplyTimeout(
                f"no reply to the command {command_id} of {stream} within {self._timeout} seconds: send it again with "
                "the same ID, and if that does not help, look at `cqrsflow refusals`"
            ))

    def _abandon(self, cause):
        with self._changed:
            self._closed = True
            self._changed.notify_all()
            unfinished = [attempt for attempts in self._attempts.values() for attempt in attempts]

        for attempt in unfinished:
            self._finish(attempt, error=OutcomeUnknown(f"the publisher has stopped: {cause}"))


def _open_replies(config, topic, timeout):
    """Returns a consumer at the current end of the reply topic. It joins no group, and commits nothing."""
    consumer = Consumer({
        **config,
        "group.id": topic,  # librdkafka requires one
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
        "isolation.level": "read_committed",
    })
    with contextlib.ExitStack() as on_failure:
        on_failure.callback(consumer.close)
        metadata = consumer.list_topics(topic, timeout=timeout).topics[topic]
        if metadata.error is not None:
            raise KafkaException(f"cannot read the reply topic {topic}: {metadata.error.str()}")

        # The client would look up OFFSET_END later, and could then miss the first replies.
        partitions = [TopicPartition(topic, number) for number in metadata.partitions]
        for partition in partitions:
            _, partition.offset = consumer.get_watermark_offsets(partition, timeout=timeout)

        consumer.assign(partitions)
        on_failure.pop_all()

    return consumer


def _record_key(stream, keyed):
    """Returns the record's key and its header ce_subject, as docs/format/records.md specifies them."""
    if not _STREAM_KEY.fullmatch(stream):
        raise ValueError(f"{stream!r} is not a stream key: an ID has 1 to 128 of the characters A-Z a-z 0-9 . _ : -")
    if stream.count("/") != 2:
        if keyed:
            raise ValueError("keyed needs the stream key of a boundary, such as */booking/c17:b-9")
        return stream, None

    key, subject = stream.split("/", 1)
    if keyed:  # the key of */booking/c17:b-9 is */c17
        stream_id = subject.split("/")[1]
        key += "/" + stream_id.split(":")[0]

    return key, subject


def _encode_body(body):
    if isinstance(body, bytes):
        return body

    text = body if isinstance(body, str) else json.dumps(body)
    return text.encode()


def _format_time(moment):
    if moment.utcoffset() is None:
        raise ValueError("effective_time needs a time zone")

    return moment.astimezone(timezone.utc).isoformat().replace("+00:00", "Z")


def _format_metadata(metadata):
    """Returns the header cqrs-metadata in its canonical form, which the signature covers."""
    return ",".join(f"{name}={urllib.parse.quote(text, safe='$&+=:@')}" for name, text in sorted(metadata.items()))


def _parse_service_key(service_key):
    key_id, _, encoded = service_key.strip().partition(":")
    with contextlib.suppress(ValueError):
        secret = base64.b64decode(encoded, validate=True)
        if key_id and secret:
            return key_id, secret

    raise ValueError("service_key must have the form ID:BASE64, without the parts after the first semicolon")


def _sign(key, topic, stream, headers, effective_time, value):
    """Returns the header cqrs-auth, as docs/format/principal.md specifies it."""
    key_id, secret = key
    now = time.time_ns() // 1000
    signed = str(now)
    expires = str(now + _SIGNATURE_SECONDS * 1_000_000)
    effective_micros = "" if effective_time is None else str((effective_time - _EPOCH) // timedelta(microseconds=1))
    texts = [
        "cqrsflow service key v1", key_id, signed, expires, topic, headers["ce_id"], headers["ce_type"], stream,
        "application/json", effective_micros, headers.get("ce_expectedversion", ""), headers.get("cqrs-metadata", ""),
    ]

    mac = hmac.new(secret, digestmod="sha256")
    for data in [*(text.encode() for text in texts), value]:
        mac.update(len(data).to_bytes(4, "big") + data)

    encoded = base64.urlsafe_b64encode(mac.digest()).decode().rstrip("=")
    return f"v1;service-key={key_id};signed={signed};expires={expires};mac={encoded}"
