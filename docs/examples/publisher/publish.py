#!/usr/bin/env python3
"""Publishes one command with the class Publisher.

    python publish.py BROKERS TOPIC STREAM_KEY TYPE COMMAND_ID JSON [--keyed]

Add --keyed if the stream is in a boundary with a partition key. If the variable SERVICE_KEY is set, the command is
signed with that key. If the variable REPLY_TOPIC is set, the program prints the reply, and fails unless the command was
accepted.
"""
import json
import os
import sys

from confluent_kafka import KafkaException

from publisher import OutcomeUnknown, Publisher


def main():
    keyed = sys.argv[7:] == ["--keyed"]
    if len(sys.argv) != (8 if keyed else 7):
        sys.exit(__doc__)

    brokers, topic, stream, command_type, command_id, body = sys.argv[1:7]
    reply_topic = os.environ.get("REPLY_TOPIC") or None
    try:
        with Publisher(brokers, reply_topic=reply_topic, service_key=os.environ.get("SERVICE_KEY")) as publisher:
            reply = publisher.send(topic, stream, command_type, command_id, body, keyed=keyed).result()
    except (KafkaException, OutcomeUnknown, ValueError) as error:
        sys.exit(str(error))

    if reply is not None:
        print(json.dumps(reply))
        sys.exit(0 if reply["outcome"] == "accepted" else 1)


if __name__ == "__main__":
    main()
