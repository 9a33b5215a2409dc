// Command program is the application of the contract test. It has a consumer of each kind. Their functions ask the test
// what to do (see call.go).
package main

import (
	"os"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// has reports whether this release has a consumer, or the event type "Linked".
func has(name string) bool {
	return !slices.Contains(strings.Split(os.Getenv("CONTRACT_WITHOUT"), ","), name)
}

func main() {
	if os.Getenv("CONTRACT_REFUNDS") != "" {
		cli.Main(refundParts()...)
	}

	var options []cqrsflow.AggregateOption
	if has("bookings") {
		options = append(options, cqrsflow.List(), cqrsflow.Search("contact.name"),
			cqrsflow.Deadline("anonymize_at", &hotelv1.Anonymize{}, cqrsflow.DueTime))
	}

	parts := []cqrsflow.Part{
		cqrsflow.Aggregate(bookings(), options...), cqrsflow.Aggregate(guests), personaldata.Part(),
		elasticsearch.Part(),
	}
	for _, c := range optionalConsumers {
		if has(c.name) {
			parts = append(parts, c.part(c.name))
		}
	}

	cli.Main(parts...)
}

// bookings are the input of the consumers.
func bookings() *decider.Aggregate[*hotelv1.Booking] {
	options := []decider.Option{
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Booking, cmd *hotelv1.Book) (decider.Events, error) {
			booked := &hotelv1.Booked{GuestId: cmd.GuestId, Contact: cmd.Contact, AnonymizeAt: cmd.AnonymizeAt}
			return decider.Events{booked}, nil
		}),
		decider.Handle(func(decider.CommandInfo, *hotelv1.Booking, *hotelv1.Anonymize) (decider.Events, error) {
			return decider.Events{&hotelv1.Anonymized{}}, nil
		}),
		decider.Apply(func(s *hotelv1.Booking, e *hotelv1.Booked) {
			s.GuestId = e.GuestId
			s.Contact = e.Contact
			s.AnonymizeAt = e.AnonymizeAt
		}),
		decider.Apply(func(s *hotelv1.Booking, _ *hotelv1.Anonymized) { s.AnonymizeAt = nil }),
	}
	if has("Linked") {
		options = append(options,
			decider.Handle(func(decider.CommandInfo, *hotelv1.Booking, *hotelv1.Link) (decider.Events, error) {
				return decider.Events{&hotelv1.Linked{}}, nil
			}),
			decider.Apply(func(*hotelv1.Booking, *hotelv1.Linked) {}))
	}

	return decider.New[*hotelv1.Booking]("booking", options...)
}

// guests receive the commands of the consumers. Each accepted command appends one event. They have no personal fields,
// because a backup would otherwise lack the digests by which corrected commands are recognized.
var guests = decider.New[*hotelv1.Commented]("guest",
	decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Commented, cmd *hotelv1.Note) (decider.Events, error) {
		switch {
		case cmd.Text == "rejected":
			return nil, event.Reject("unwanted", "the guest wants no such note")
		case cmd.Text == "deleting":
			return decider.Events{decider.Delete()}, nil
		case strings.HasPrefix(cmd.Text, "personal"):
			return decider.Events{&hotelv1.Noted{Text: cmd.Text}}, nil
		}

		return decider.Events{&hotelv1.Commented{Text: cmd.Text}}, nil
	}),
	decider.Deletable(),
	decider.Apply(func(*hotelv1.Commented, *hotelv1.Noted) {}),
	decider.Apply(func(s, e *hotelv1.Commented) { s.Text = e.Text }))
