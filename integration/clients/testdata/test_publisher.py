"""Tests docs/examples/publisher/publisher.py on the sample shop. TestPythonPublisher runs this file."""
import base64
import logging
import os
import socket
import threading
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from unittest import mock

import confluent_kafka

from publisher import DeliveryError, OutcomeUnknown, Publisher, ReplyTimeout

BROKERS = os.environ["BROKERS"]
KEY = os.environ["SERVICE_KEY"]
WRONG_KEY = "billing-1:" + base64.b64encode(bytes(32)).decode()
TOPIC = "cqrsflow.order.commands"
PLACE, PAY, SHIP = "order.v1.PlaceOrder", "order.v1.PayOrder", "order.v1.ShipOrder"
LINE = {"sku": "cd-1", "name": "Café", "quantity": 1, "total": {"amount": "9.00", "currency": "USD"}}
ORDER = {"customer": "ada", "lines": [LINE]}
WAIT = 60  # seconds, enough for a busy machine


def signed(**options):
    return Publisher(BROKERS, **{"reply_topic": "billing.replies", "service_key": KEY, "timeout": WAIT, **options})


def new_id():
    return str(uuid.uuid4())


def result(future):
    reply = future.result(WAIT)
    return reply["stream"], reply["commandId"], reply["outcome"], reply.get("code")


class Replies(unittest.TestCase):
    def check_many_commands(self, publisher):
        """All orders use the same command IDs, so that only the stream tells their replies apart."""
        steps = [
            (PLACE, "empty", {"customer": "ada"}, "invalid", "invalid_command"),
            (PLACE, "place", ORDER, "accepted", None),
            (SHIP, "early", "{}", "rejected", "order_not_paid"),
            (PAY, "broken", b"{", "invalid", "malformed_command"),
            (PAY, "pay", {}, "accepted", None),
        ]

        def send_order(_):
            order = new_id()
            return [
                (publisher.send(TOPIC, order, kind, command_id, body), (order, command_id, outcome, code))
                for kind, command_id, body, outcome, code in steps
            ]

        with publisher, ThreadPoolExecutor(4) as threads:
            sent = [command for commands in threads.map(send_order, range(120)) for command in commands]

        self.assertEqual(len(sent), 600)
        for future, want in sent:
            self.assertTrue(future.done(), "close must wait for every reply")
            self.assertEqual(result(future), want)

    def test_signed_commands(self):
        self.check_many_commands(signed())

    def test_unsigned_commands_on_a_trusted_topic(self):
        self.check_many_commands(Publisher(BROKERS, reply_topic="dev.replies", timeout=WAIT, max_pending=100))

    def test_each_attempt_gets_its_own_reply(self):
        order = new_id()
        with signed() as publisher:
            too_early = publisher.send(TOPIC, order, PAY, "pay", {})
            publisher.send(TOPIC, order, PLACE, "place", ORDER)
            accepted = publisher.send(TOPIC, order, PAY, "pay", {})
            repeated = publisher.send(TOPIC, order, PAY, "pay", {})

        replies = [future.result() for future in (too_early, accepted, repeated)]
        got = [(reply["outcome"], reply.get("replayed")) for reply in replies]
        self.assertEqual(got, [("rejected", None), ("accepted", None), ("accepted", True)])

    def test_optional_headers_are_signed(self):
        moment = datetime(2020, 2, 3, 4, 5, 6, 7, tzinfo=timezone(timedelta(hours=1)))
        metadata = {"note": "a, b=ü/~", "channel": "web"}
        with signed() as publisher:
            placed = publisher.send(
                TOPIC, "with-headers", PLACE, "1", ORDER, expected_version=0, effective_time=moment, metadata=metadata
            )
            stale = publisher.send(TOPIC, "with-headers", PAY, "2", {}, expected_version=0)

        self.assertEqual(result(placed), ("with-headers", "1", "accepted", None))
        self.assertEqual(result(stale), ("with-headers", "2", "conflict", "version_conflict"))

    def test_replies_before_the_acknowledgements(self):
        """The acknowledgements are held back until the publisher has read the replies to both attempts."""
        has_replies = threading.Event()

        class LateProducer(confluent_kafka.Producer):
            def poll(self, timeout):
                return super().poll(timeout) if has_replies.is_set() else 0

        order = new_id()

        class WatchedConsumer(confluent_kafka.Consumer):
            def poll(self, timeout):
                record = super().poll(timeout)
                if record is not None and order.encode() == record.key() and b'"replayed"' in record.value():
                    has_replies.set()
                return record

        with mock.patch("publisher.Producer", LateProducer), mock.patch("publisher.Consumer", WatchedConsumer):
            with signed() as publisher:
                futures = [publisher.send(TOPIC, order, PLACE, "place", ORDER) for _ in range(2)]

        self.assertEqual([future.result().get("replayed") for future in futures], [None, True])

    def test_other_records_in_the_reply_topic_are_reported(self):
        with self.assertLogs("publisher", "WARNING"), signed() as publisher:
            producer = confluent_kafka.Producer({"bootstrap.servers": BROKERS})
            for value in (None, b"\xff", b"[]", b"{}"):
                producer.produce("billing.replies", value)
            producer.flush()
            future = publisher.send(TOPIC, new_id(), PLACE, "place", ORDER)

        self.assertEqual(future.result()["outcome"], "accepted")


class Failures(unittest.TestCase):
    def test_a_command_without_a_reply_times_out(self):
        """A wrong signature gets no reply. So this also shows that send does not wait for earlier commands."""
        with signed(service_key=WRONG_KEY, timeout=5) as publisher:
            futures = [publisher.send(TOPIC, new_id(), PLACE, "place", ORDER) for _ in range(20)]
            self.assertFalse(futures[0].done(), "send must not wait for a reply")

        for future in futures:
            self.assertIsInstance(future.exception(0), ReplyTimeout)

    def test_a_waiting_client_does_not_flood_the_embedded_broker(self):
        config = {"debug": "protocol", "logger": logging.getLogger("kafka")}
        with self.assertLogs("kafka", "DEBUG") as log:
            with signed(service_key=WRONG_KEY, timeout=2, kafka_config=config) as publisher:
                publisher.send(TOPIC, new_id(), PLACE, "place", ORDER)

        self.assertLess(sum("Sent GetTelemetrySubscriptions" in line for line in log.output), 10)

    def test_kafka_is_unreachable(self):
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))
            brokers = "127.0.0.1:%d" % unused.getsockname()[1]
            with Publisher(brokers, reply_topic=None, timeout=1, max_pending=1) as publisher:
                first = publisher.send(TOPIC, "o-1", PAY, "1", {})
                second = publisher.send(TOPIC, "o-1", PAY, "2", {})
                self.assertIsInstance(first.exception(0.5), DeliveryError, "send must block at max_pending")

        self.assertIsInstance(second.exception(0), DeliveryError)

    def test_a_record_that_is_too_large_fails_alone(self):
        with signed() as publisher:
            large = publisher.send(TOPIC, new_id(), PLACE, "place", {**ORDER, "notes": "x" * 2_000_000})
            small = publisher.send(TOPIC, new_id(), PLACE, "place", ORDER)

        self.assertIsInstance(large.exception(), DeliveryError)
        self.assertEqual(small.result()["outcome"], "accepted")

    def test_a_failure_of_the_thread_fails_all_commands(self):
        is_sent = threading.Event()

        class BrokenConsumer(confluent_kafka.Consumer):
            def poll(self, timeout):
                is_sent.wait(WAIT)
                raise RuntimeError("broken")

        with self.assertLogs("publisher", "ERROR"), mock.patch("publisher.Consumer", BrokenConsumer):
            with signed() as publisher:
                future = publisher.send(TOPIC, new_id(), PLACE, "place", ORDER)
                is_sent.set()

        self.assertIsInstance(future.exception(0), OutcomeUnknown)

    def test_a_missing_reply_topic(self):
        with self.assertRaisesRegex(confluent_kafka.KafkaException, "cannot read the reply topic misspelt"):
            signed(reply_topic="misspelt")

    def test_invalid_arguments(self):
        with self.assertRaisesRegex(ValueError, "ID:BASE64"):
            signed(service_key=KEY + ";service=billing")

        with signed() as publisher:
            for message, arguments, options in [
                ("commands topic", ("cqrsflow.order.events", "o-1", PAY, "1", {}), {}),
                ("command_id", (TOPIC, "o-1", PAY, "1" * 65, {}), {}),
                ("stream key", (TOPIC, "o 1", PAY, "1", {}), {}),
                ("boundary", (TOPIC, "o-1", PAY, "1", {}), {"keyed": True}),
                ("time zone", (TOPIC, "o-1", PAY, "1", {}), {"effective_time": datetime(2020, 1, 1)}),
            ]:
                with self.subTest(message), self.assertRaisesRegex(ValueError, message):
                    publisher.send(*arguments, **options)

    def test_close(self):
        threads = threading.active_count()
        publisher = signed()
        publisher.close()
        publisher.close()

        self.assertEqual(threading.active_count(), threads)
        with self.assertRaisesRegex(RuntimeError, "closed"):
            publisher.send(TOPIC, "o-1", PAY, "1", {})


if __name__ == "__main__":
    unittest.main(failfast=True)
