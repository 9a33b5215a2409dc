package bench

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	concertv1 "github.com/cqrsflow/cqrsflow/internal/testkit/concert/v1"
)

// concertParts returns the application of the benchmark "states". Purchases always have a list. Concerts have one if
// isListed is true.
func concertParts(isListed bool) []cqrsflow.Part {
	concerts := decider.New[*concertv1.Concert]("concert", decider.Boundary("sales"),
		decider.Handle(recordCommand[*concertv1.Concert, *concertv1.Open]),
		decider.Apply(openSeats),
		decider.Handle(recordCommand[*concertv1.Concert, *concertv1.Hold]),
		decider.Apply(func(s *concertv1.Concert, e *concertv1.Hold) { s.Seats[e.Seat] = true }))
	purchases := decider.New[*concertv1.Purchase]("purchase", decider.Boundary("sales"),
		decider.Handle(recordCommand[*concertv1.Purchase, *concertv1.Record], decider.Step),
		decider.Apply(func(s *concertv1.Purchase, e *concertv1.Record) { s.Seat = e.Seat }))
	buy := func(tx *decider.Tx, cmd *concertv1.Buy) error {
		if _, err := concerts.Do(tx, event.StreamID(cmd.Concert), &concertv1.Hold{Seat: cmd.Seat}); err != nil {
			return err
		}

		_, err := purchases.Do(tx, tx.Stream, &concertv1.Record{Seat: cmd.Seat})
		return err
	}

	var options []cqrsflow.AggregateOption
	if isListed {
		options = append(options, cqrsflow.List())
	}

	return []cqrsflow.Part{
		cqrsflow.Aggregate(concerts, options...),
		cqrsflow.Aggregate(purchases.With(decider.Transaction(buy)), cqrsflow.List()),
		cqrsflow.Policies(`@id("clerk") permit (principal in Role::"clerk", action, resource);`),
	}
}

// recordCommand accepts every command, so that a small concert never sells out.
func recordCommand[S, C proto.Message](_ decider.CommandInfo, _ S, cmd C) (decider.Events, error) {
	return decider.Events{cmd}, nil
}

func openSeats(s *concertv1.Concert, e *concertv1.Open) {
	s.Seats = make(map[int32]bool, e.Seats)
	for seat := range e.Seats {
		s.Seats[seat] = false
	}
}
