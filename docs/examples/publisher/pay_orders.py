"""Pays orders of the sample shop with the class Publisher, and prints the outcomes.

    python pay_orders.py BROKERS ORDER_ID...
"""
import os
import sys

from publisher import OutcomeUnknown, Publisher


def pay(brokers, orders):
    with Publisher(brokers, reply_topic="billing.replies", service_key=os.environ["SERVICE_KEY"]) as publisher:
        futures = {
            order: publisher.send("cqrsflow.order.commands", order, "order.v1.PayOrder", f"pay-{order}", {})
            for order in orders
        }
        for order, future in futures.items():
            try:
                reply = future.result()
                print(order, reply["outcome"], reply.get("code", ""))
            except OutcomeUnknown as error:
                print(order, "must be sent again, with the same ID:", error)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    pay(sys.argv[1], sys.argv[2:])
