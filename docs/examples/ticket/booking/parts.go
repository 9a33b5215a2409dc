// Package booking sells the seats of concerts, with payments that a provider reports by webhook
// (docs/guides/payments.md).
package booking

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"

	bookingv1 "example.com/shop/booking/v1"
)

// Bookings is the aggregate of bookings, with its transactions.
var Bookings = bookings.With(
	decider.Transaction(book),
	decider.Transaction(release, decider.Internal),
	decider.Transaction(revoke, decider.Internal),
	decider.Assigns("owner", (*bookingv1.Book).GetCustomer))

// Parts returns all parts of the ticket sale. The provider signs its webhooks with webhookSecret.
func Parts(provider Provider, webhookSecret []byte) []cqrsflow.Part {
	return []cqrsflow.Part{
		cqrsflow.Aggregate(Concerts, cqrsflow.List("on_sale")),
		cqrsflow.Aggregate(Bookings, cqrsflow.List("concert", "status"),
			cqrsflow.Deadline("pay_by", &bookingv1.Release{Reason: "not paid in time"})),
		subscriber.Part(payments(provider)),
		subscriber.Part(cancellations),
		webhook(provider, webhookSecret),
		cqrsflow.Policies(policies),
	}
}

const policies = `
@id("customers-book-for-themselves")
permit (principal is User, action == Action::"booking.v1.Book", resource)
when { !resource.exists && context has owner && context.owner == principal };

@id("customers-read-and-repeat-their-bookings")
permit (principal is User, action in [Action::"bookings.read", Action::"booking.v1.Book"], resource)
when { resource has owner && resource.owner == principal };

@id("the-provider-reports-payments")
permit (
  principal == Service::"payments",
  action in [Action::"booking.v1.RecordPayment", Action::"booking.v1.Release"],
  resource
);`
