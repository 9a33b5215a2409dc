package school

import (
	"fmt"
	"strconv"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// Counters assign the numbers of invoices. There is a stream for each year.
var Counters = decider.New[*schoolv1.Counter]("counter", boundary,
	decider.Handle(func(_ decider.CommandInfo, s *schoolv1.Counter, _ *schoolv1.DrawNumber) (decider.Events, error) {
		return decider.Events{&schoolv1.NumberDrawn{Number: s.Last + 1}}, nil
	}, decider.Step),
	decider.Apply(func(s *schoolv1.Counter, e *schoolv1.NumberDrawn) { s.Last = e.Number }))

// Invoices belong to their students.
var Invoices = decider.New[*schoolv1.Invoice]("invoice", boundary,
	decider.Relation("owner", (*schoolv1.Invoice).GetStudent),
	decider.Handle(func(
		_ decider.CommandInfo, _ *schoolv1.Invoice, cmd *schoolv1.IssueInvoice,
	) (decider.Events, error) {
		return decider.Events{&schoolv1.InvoiceIssued{Invoice: cmd.Invoice}}, nil
	}, decider.Step),
	decider.Apply(func(s *schoolv1.Invoice, e *schoolv1.InvoiceIssued) {
		s.Student = e.Invoice.GetStudent()
		s.Course = e.Invoice.GetCourse()
		s.Amount = e.Invoice.GetAmount()
	}))

// issue issues an invoice with the next number. A number is drawn only together with its invoice, so there is no gap.
func issue(tx *decider.Tx, invoice *schoolv1.Invoice) error {
	year := strconv.Itoa(tx.RecordedTime.Year())
	counter, err := Counters.Do(tx, event.StreamID(year), &schoolv1.DrawNumber{})
	if err != nil {
		return err
	}

	id := event.StreamID(fmt.Sprintf("%s-%d", year, counter.Last))
	_, err = Invoices.Do(tx, id, &schoolv1.IssueInvoice{Invoice: invoice})
	return err
}
