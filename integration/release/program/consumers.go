package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// testDir is shared with the test. It has the file "calls", and later the file "repaired".
var testDir = os.Getenv("RELEASE_TEST_DIR")

var errBroken = errors.New("the handler is broken")

func isBroken() bool {
	_, err := os.Stat(filepath.Join(testDir, "repaired"))
	return err != nil
}

//go:embed *.sql
var migrations embed.FS

var visits = projection.Spec{
	Name: "visits", SchemaVersion: 1, Migrations: migrations,
	On: []projection.Handler{
		projection.On(func(q *pgx.Batch, e *event.Recorded, booked *hotelv1.Booked) {
			if e.Stream == "dead" && isBroken() {
				panic(errBroken)
			}

			q.Queue(`INSERT INTO visits VALUES ($1, $2)`, string(e.Stream), booked.Contact.GetName())
		}),
		projection.On(func(q *pgx.Batch, e *event.Recorded, _ *decider.Forgotten) {
			q.Queue(`UPDATE visits SET name = '' WHERE booking = $1`, string(e.Stream))
		}),
	},
}

// welcome adds a note for each booking to the guest "welcome".
var welcome = reactor.Spec{Name: "welcome", BeginAt: consumers.Start, On: []reactor.Handler{
	reactor.OnEach(func(e *event.Recorded, _ *hotelv1.Booked) iter.Seq2[event.StreamID, *hotelv1.Note] {
		if e.Stream == "dead" && isBroken() {
			panic(errBroken)
		}

		return maps.All(map[event.StreamID]*hotelv1.Note{"welcome": {Text: string(e.Stream)}})
	}),
}}

// shipping ships the order "rejected" for the booking with that ID. The order rejects that until it is paid.
var shipping = reactor.Spec{Name: "shipping", BeginAt: consumers.Start, On: []reactor.Handler{
	reactor.OnEach(func(e *event.Recorded, _ *hotelv1.Booked) iter.Seq2[event.StreamID, *orderv1.ShipOrder] {
		return func(yield func(event.StreamID, *orderv1.ShipOrder) bool) {
			if e.Stream == "rejected" {
				yield(e.Stream, &orderv1.ShipOrder{})
			}
		}
	}),
}}

// scans adds the key of each record as a note to the guest "scans". The key is also the command's permanent ID.
var scans = inbound.Spec{
	Name: "scans", Topic: os.Getenv("RELEASE_TEST_TOPIC"), BeginAt: consumers.Start,
	On: inbound.Raw(func(_ context.Context, record *kgo.Record) (inbound.Command[*hotelv1.Note], error) {
		key := string(record.Key)
		if key == "dead" && isBroken() {
			return inbound.Command[*hotelv1.Note]{}, consumers.DeadLetter(errBroken)
		}

		return inbound.Command[*hotelv1.Note]{ID: key, Stream: "scans", Body: &hotelv1.Note{Text: key}}, nil
	}),
}

// caller returns a subscriber that appends a line for each booking to the file "calls".
func caller(name string) subscriber.Spec {
	call := func(_ context.Context, e *event.Recorded, _ *hotelv1.Booked) error {
		if name == "mails" && isBroken() {
			switch e.Stream {
			case "dead", "dropped":
				return consumers.DeadLetter(errBroken)
			case "waiting":
				return errBroken
			}
		}

		calls, err := os.OpenFile(filepath.Join(testDir, "calls"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}

		_, err = fmt.Fprintf(calls, "%s/%s\n", name, e.Stream)
		return errors.Join(err, calls.Close())
	}

	return subscriber.Spec{
		Name: name, BeginAt: consumers.Start, RetryFor: time.Hour, On: []subscriber.Handler{subscriber.On(call)},
	}
}
