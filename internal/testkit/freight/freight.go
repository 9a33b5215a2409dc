// Package freight is a test program whose commands have prepared fields.
package freight

import (
	"context"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
)

// Fee is the fee that the deadline of a parcel charges.
const Fee = 25

var parcels = decider.New[*freightv1.Parcel]("parcel", decider.Boundary("depot"),
	decider.Handle(book, decider.Example(`{"zone": "a"}`)),
	decider.Handle(func(_ decider.CommandInfo, _ *freightv1.Parcel, cmd *freightv1.Charge) (decider.Events, error) {
		return decider.Events{&freightv1.Charged{FeeCents: cmd.FeeCents}}, nil
	}, decider.Internal),
	decider.Handle(func(_ decider.CommandInfo, _ *freightv1.Parcel, cmd *freightv1.Note) (decider.Events, error) {
		return decider.Events{&freightv1.Noted{Text: cmd.Text}}, nil
	}),
	decider.Apply(func(s *freightv1.Parcel, e *freightv1.Booked) {
		s.PriceCents = e.PriceCents
		s.QuotedFor = e.QuotedFor
		s.Due = e.Due
	}),
	decider.Apply(func(s *freightv1.Parcel, e *freightv1.Charged) {
		s.FeeCents = e.FeeCents
		s.Due = nil
	}),
	decider.Ignore[*freightv1.Noted]())

// Aggregate has a command, a transaction and a deadline's command with prepared fields, and the variant "v2".
var Aggregate = parcels.With(decider.Transaction(rebook), decider.Variant("v2", decider.Handle(book)))

func book(_ decider.CommandInfo, _ *freightv1.Parcel, cmd *freightv1.Book) (decider.Events, error) {
	booked := &freightv1.Booked{PriceCents: cmd.PriceCents, QuotedFor: cmd.GetQuotedFor(), Due: cmd.Due}
	return decider.Events{booked}, nil
}

func rebook(tx *decider.Tx, cmd *freightv1.Rebook) error {
	_, err := parcels.Do(tx, tx.Stream, cmd.Book)
	return err
}

// Parts returns the parts of the program. quote prepares each Book, also inside a Rebook.
func Parts(quote func(context.Context, event.StreamID, *freightv1.Book) error) []cqrsflow.Part {
	return []cqrsflow.Part{
		cqrsflow.Aggregate(Aggregate, cqrsflow.List("due"),
			cqrsflow.Deadline("due", &freightv1.Charge{}, cqrsflow.DueTime)),
		cqrsflow.Prepare(quote),
		cqrsflow.Prepare(func(ctx context.Context, stream event.StreamID, cmd *freightv1.Rebook) error {
			return quote(ctx, stream, cmd.Book)
		}),
		cqrsflow.Prepare(func(_ context.Context, _ event.StreamID, cmd *freightv1.Charge) error {
			cmd.FeeCents = Fee
			return nil
		}),
	}
}
