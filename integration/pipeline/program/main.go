// Command program is a hotel with tenants, personal data, replies, an index of events, and an index of states with
// two joins. STAYS_VERSION, STAYS_PRICE_TYPE and STAYS_SOURCE change the definition of the index of states.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/replies"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

// guests are in a boundary. A note deletes the guest.
var guests = decider.New[*hotelv1.Guest]("guest", decider.Boundary("reception"), decider.Deletable(),
	decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Guest, cmd *hotelv1.Register) (decider.Events, error) {
		return decider.Events{&hotelv1.Registered{Name: cmd.Name, Country: cmd.Country}}, nil
	}),
	decider.Handle(func(decider.CommandInfo, *hotelv1.Guest, *hotelv1.Note) (decider.Events, error) {
		return decider.Events{decider.Delete()}, nil
	}),
	decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Registered) {
		s.Name = e.Name
		s.Country = e.Country
	}))

// bookings can move to another guest. Anonymize deletes the booking.
var bookings = decider.New[*hotelv1.Booking]("booking", decider.Deletable(),
	decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Booking, cmd *hotelv1.Book) (decider.Events, error) {
		booked := &hotelv1.Booked{GuestId: cmd.GuestId, Contact: cmd.Contact, PriceCents: cmd.PriceCents}
		return decider.Events{booked}, nil
	}),
	decider.Handle(func(decider.CommandInfo, *hotelv1.Booking, *hotelv1.Anonymize) (decider.Events, error) {
		return decider.Events{decider.Delete()}, nil
	}),
	decider.Apply(func(s *hotelv1.Booking, e *hotelv1.Booked) {
		s.GuestId = e.GuestId
		s.PriceCents = e.PriceCents
	}))

// profiles are shared by all tenants, and have the IDs of guests.
var profiles = decider.New[*hotelv1.PlainPerson]("profile", decider.Shared(),
	decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.PlainPerson, cmd *hotelv1.Link) (decider.Events, error) {
		if cmd.GuestId == "" {
			return nil, event.Reject("empty", "the text is empty")
		}

		return decider.Events{&hotelv1.SignedUp{Name: cmd.GuestId}}, nil
	}),
	decider.Apply(func(s *hotelv1.PlainPerson, e *hotelv1.SignedUp) { s.Name = e.Name }))

// echo sends a command that is rejected, for each profile that gets the name "echo".
var echo = reactor.Spec{Name: "echo", BeginAt: consumers.Start, On: []reactor.Handler{
	reactor.Handle(func(_ *event.Recorded, e *hotelv1.SignedUp) (event.StreamID, *hotelv1.Link) {
		if e.Name != "echo" {
			return "", nil
		}

		return "nobody", &hotelv1.Link{}
	}),
}}

var (
	guestOf   = elasticsearch.Join[*hotelv1.Guest](guests, "guest_id")
	profileOf = elasticsearch.Join[*hotelv1.PlainPerson](profiles, "guestId")
)

// stayOf has no document for a free booking, and fails for two prices if the guest lives in the country "broken".
func stayOf(source *elasticsearch.Source, booking *hotelv1.Booking) any {
	guest := guestOf.Get(source)
	stay := elasticsearch.Object{
		"price":   booking.PriceCents,
		"guest":   guest.GetName(),
		"country": guest.GetCountry(),
		"profile": profileOf.Get(source).GetName(),
	}
	switch isBroken := guest.GetCountry() == "broken"; {
	case booking.PriceCents == 0:
		return nil
	case isBroken && booking.PriceCents == 1:
		stay["price"] = guest.GetName()
	case isBroken && booking.PriceCents == 2:
		panic("broken")
	}

	return stay
}

func profileStays(_ *event.Recorded, signedUp *hotelv1.SignedUp) []elasticsearch.Object {
	return []elasticsearch.Object{{"profile": signedUp.GetName()}}
}

// anySearch returns a query that passes a search on to an index, as a careless application might.
func anySearch(index string) cqrsflow.Part {
	return cqrsflow.Query(query.Spec[string]{
		Path:   "/v1/" + index,
		Model:  index,
		Params: map[string]string{"body": "The search."},
		Handle: func(ctx context.Context, r *query.Request) (string, error) {
			result, err := elasticsearch.Search[any](ctx, json.RawMessage(cmp.Or(r.Params.Get("body"), "{}")))
			return string(result.Raw), err
		},
	})
}

const definition = `{"settings": {"number_of_shards": 2, "gc_deletes": "0s", "refresh_interval": -1},
	"mappings": {"dynamic": "strict", "properties": {"price": {"type": %q},
		"guest": {"type": "keyword"}, "country": {"type": "keyword"}, "profile": {"type": "keyword"}}}}`

// version returns the number in an environment variable, or 1.
func version(variable string) int {
	number, _ := strconv.Atoi(os.Getenv(variable))
	return max(number, 1)
}

func main() {
	listVersion := cqrsflow.ListVersion(version("LIST_VERSION"))
	stays := elasticsearch.Index{
		Name:       "stays",
		Version:    version("STAYS_VERSION"),
		Definition: fmt.Sprintf(definition, cmp.Or(os.Getenv("STAYS_PRICE_TYPE"), "long")),
		Documents:  elasticsearch.From(bookings, stayOf, guestOf, profileOf),
	}
	if os.Getenv("STAYS_SOURCE") == "profiles" {
		stays.Documents = elasticsearch.FromEvents(elasticsearch.On(profileStays))
	}

	indexes := []cqrsflow.Part{elasticsearch.Part(ledger, stays), anySearch("stays")}
	if os.Getenv("STAYS_VERSION") == "none" {
		indexes = []cqrsflow.Part{elasticsearch.Part(ledger)}
	}

	cli.Main(append(indexes,
		cqrsflow.Tenants(),
		cqrsflow.Aggregate(guests, cqrsflow.List("country"), cqrsflow.Search("name"), listVersion),
		cqrsflow.Aggregate(bookings, cqrsflow.List("guest_id"), listVersion),
		cqrsflow.Aggregate(profiles, cqrsflow.List()),
		anySearch("ledger"),
		reactor.Part(echo),
		personaldata.Part(),
		replies.Part(),
	)...)
}
