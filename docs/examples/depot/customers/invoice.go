package customers

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// Invoices is the aggregate type of invoices.
var Invoices = decider.New[*depotv1.Invoice]("invoice",
	decider.Deletable(),
	decider.Handle(issue), decider.Apply(issued),
	decider.Handle(expire, decider.Internal),
)

// InvoicesPart adds the invoices, and deletes each at the end of its retention period.
var InvoicesPart = cqrsflow.Aggregate(Invoices, cqrsflow.List(),
	cqrsflow.Deadline("keep_until", &depotv1.Expire{}, cqrsflow.DueTime))

func issue(c decider.CommandInfo, _ *depotv1.Invoice, cmd *depotv1.Issue) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("invoice_exists", "invoice %s has already been issued", c.Stream)
	}

	keepUntil := timestamppb.New(c.RecordedTime.AddDate(10, 0, 0))
	return decider.Events{&depotv1.Issued{Customer: cmd.Customer, Cents: cmd.Cents, KeepUntil: keepUntil}}, nil
}

func issued(s *depotv1.Invoice, e *depotv1.Issued) {
	s.Cents = e.Cents
	s.KeepUntil = e.KeepUntil
}

func expire(decider.CommandInfo, *depotv1.Invoice, *depotv1.Expire) (decider.Events, error) {
	return decider.Events{decider.Delete()}, nil
}
