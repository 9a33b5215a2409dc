package main

import (
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/event"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// The prices for which the index of events fails, unless LEDGER_VERSION is raised.
const (
	rejectedPrice = 1001
	panicPrice    = 1002
)

// entry is a document of the ledger. Name comes from a personal field, so it must stay empty.
type entry struct {
	Owner   string    `json:"owner"`
	At      time.Time `json:"at"`
	Name    string    `json:"name"`
	Country string    `json:"country,omitempty"`
	Guest   string    `json:"guest,omitempty"`
	Price   any       `json:"price,omitempty"`
}

// ledger is an index of the events of two aggregate types, one of which is in a boundary.
var ledger = elasticsearch.Index{
	Name:    "ledger",
	Version: version("LEDGER_VERSION"),
	Definition: `{"settings": {"number_of_shards": 2, "gc_deletes": "0s", "refresh_interval": -1},
		"mappings": {"dynamic": "strict", "properties": {"owner": {"type": "keyword"}, "at": {"type": "date"},
			"name": {"type": "keyword"}, "country": {"type": "keyword"}, "guest": {"type": "keyword"},
			"price": {"type": "long"}}}}`,
	Documents: elasticsearch.FromEvents(elasticsearch.On(bookingEntries), elasticsearch.On(registrationEntries)),
}

var isLedgerCorrected = version("LEDGER_VERSION") > 1

// bookingEntries returns none, one or two documents, depending on the price.
func bookingEntries(e *event.Recorded, booked *hotelv1.Booked) []entry {
	price := booked.GetPriceCents()
	name := booked.GetContact().GetName()
	one := entry{Owner: e.Tenant, At: e.Time, Name: name, Guest: booked.GetGuestId(), Price: price}
	entries := slices.Repeat([]entry{one}, int(price%3))
	switch {
	case isLedgerCorrected:
	case price == rejectedPrice:
		entries[1].Price = "much"
	case price == panicPrice:
		panic("too expensive")
	}

	return entries
}

func registrationEntries(e *event.Recorded, registered *hotelv1.Registered) []entry {
	return []entry{{Owner: e.Tenant, At: e.Time, Name: registered.GetName(), Country: registered.GetCountry()}}
}
