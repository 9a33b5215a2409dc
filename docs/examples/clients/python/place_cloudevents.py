"""Is like place.py, but lets the CloudEvents SDK create the records.

    python place_cloudevents.py BROKER ORDER_ID...
"""
import json
import sys

from cloudevents.core.bindings.kafka import to_binary
from cloudevents.core.formats.json import JSONFormat
from cloudevents.core.v1.event import CloudEvent

from place import BODY, check, place


def send(producer, order, command_id):
    attributes = {
        "type": "order.v1.PlaceOrder",
        "id": command_id,
        "source": "/checkout",
        "partitionkey": order,  # becomes the key of the record
        "datacontenttype": "application/json",
    }
    record = to_binary(CloudEvent(attributes, json.loads(BODY)), JSONFormat())
    producer.produce(
        "cqrsflow.order.commands", key=record.key, value=record.value, headers=record.headers, on_delivery=check
    )


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    place(sys.argv[1], sys.argv[2:], send)
