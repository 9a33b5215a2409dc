//go:build integration || full

package versions_test

import (
	"cmp"
	"context"
	"fmt"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// release is a program with bookings, their list and the projection "revenue". The zero value is the first release.
type release struct {
	executable                                 string
	deciderVersion, listVersion, schemaVersion int
	hasNoList                                  bool

	// afterBooked and afterAnonymized extend the event handlers. view and owner replace those functions.
	afterBooked, afterAnonymized func(*hotelv1.Booking)
	view                         func(*hotelv1.Booking)
	owner                        func(*hotelv1.Booking) string

	// columns are added to the table, key replaces its primary key, and migration is a second file.
	columns, key, migration string
	// onBooked is the statement for a Booked. Its arguments are the stream, the cents and the contact's name.
	onBooked string
	// onAnonymized is the statement of a further handler. Its argument is the stream.
	onAnonymized string
	// onForgotten is the statement for an erasure. Its argument is the subject.
	onForgotten string
	// usesApply makes the projection run the same handlers in Spec.Apply.
	usesApply bool
	// volatile is Spec.VolatileColumns, and name replaces the name of the projection.
	volatile []string
	name     string

	options []decider.Option
	more    []cqrsflow.Part
	// only replaces all parts.
	only []cqrsflow.Part
}

const insertRevenue = `INSERT INTO revenue (id, cents, has_name) VALUES ($1, $2, $3 <> '')`

// usualEvents is the number of events that sendUsualCommands appends.
const usualEvents = 4

func (r *running) sendUsualCommands() {
	r.send("b-1", book("ada", 100))
	r.send("b-2", book("bea", 250))
	r.send("b-3", book("cem", 70))
	r.send("b-3", &hotelv1.Anonymize{})
	r.awaitReadModels(usualEvents)
}

func book(guest string, cents int64) *hotelv1.Book {
	return &hotelv1.Book{GuestId: guest, PriceCents: cents, Contact: &hotelv1.Contact{Name: "name of " + guest}}
}

func call(f func(*hotelv1.Booking), booking *hotelv1.Booking) {
	if f != nil {
		f(booking)
	}
}

func (r release) aggregate() *decider.Aggregate[*hotelv1.Booking] {
	return decider.New[*hotelv1.Booking]("booking",
		decider.Version(uint32(cmp.Or(r.deciderVersion, 1))),
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Booking, c *hotelv1.Book) (decider.Events, error) {
			booked := &hotelv1.Booked{GuestId: c.GuestId, Contact: c.Contact, PriceCents: c.PriceCents}
			return decider.Events{booked}, nil
		}),
		decider.Handle(func(decider.CommandInfo, *hotelv1.Booking, *hotelv1.Anonymize) (decider.Events, error) {
			return decider.Events{&hotelv1.Anonymized{}}, nil
		}),
		decider.Apply(func(s *hotelv1.Booking, e *hotelv1.Booked) {
			s.GuestId, s.Contact = e.GuestId, e.Contact
			s.PriceCents += e.PriceCents
			call(r.afterBooked, s)
		}),
		decider.Apply(func(s *hotelv1.Booking, _ *hotelv1.Anonymized) { call(r.afterAnonymized, s) }),
		decider.View(func(s *hotelv1.Booking) *hotelv1.Booking {
			view := proto.CloneOf(s)
			call(r.view, view)
			return view
		}),
		decider.Relation("owner", func(s *hotelv1.Booking) string {
			if r.owner != nil {
				return r.owner(s)
			}

			return s.GuestId
		})).With(r.options...)
}

func (r release) revenue() projection.Spec {
	file := func(statements string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte("-- +goose Up\n" + statements + ";\n-- +goose Down\nDROP TABLE revenue;")}
	}
	files := fstest.MapFS{"00001_revenue.sql": file(fmt.Sprintf(
		`CREATE TABLE revenue (id text, cents integer NOT NULL, has_name boolean %s, PRIMARY KEY (%s))`,
		r.columns, cmp.Or(r.key, "id")))}
	if r.migration != "" {
		files["00002_change.sql"] = file(r.migration)
	}

	name := cmp.Or(r.name, "revenue")
	spec := projection.Spec{Name: name, SchemaVersion: cmp.Or(r.schemaVersion, 1), Migrations: files}
	spec.SQLViews, spec.VolatileColumns = map[string]string{name: "revenue"}, r.volatile
	spec.On = []projection.Handler{
		projection.On(func(q *pgx.Batch, _ *event.Recorded, forgotten *decider.Forgotten) {
			if r.onForgotten != "" {
				q.Queue(r.onForgotten, forgotten.Subject)
			}
		}),
		projection.On(func(q *pgx.Batch, e *event.Recorded, booked *hotelv1.Booked) {
			q.Queue(cmp.Or(r.onBooked, insertRevenue), string(e.Stream), booked.PriceCents, booked.Contact.GetName())
		}),
	}
	if r.onAnonymized != "" {
		spec.On = append(spec.On, projection.On(func(q *pgx.Batch, e *event.Recorded, _ *hotelv1.Anonymized) {
			q.Queue(r.onAnonymized, string(e.Stream))
		}))
	}

	if r.usesApply {
		handlers := spec
		spec.On = spec.On[:1]
		spec.Apply = func(ctx context.Context, tx pgx.Tx, b *projection.Batch) error {
			var statements pgx.Batch
			handlers.Queue(&statements, b.Events)
			return tx.SendBatch(ctx, &statements).Close()
		}
	}

	return spec
}

func (r release) parts(keys string) []cqrsflow.Part {
	if r.only != nil {
		return r.only
	}

	var options []cqrsflow.AggregateOption
	if !r.hasNoList {
		options = append(options, cqrsflow.List("guestId"), cqrsflow.ListVersion(cmp.Or(r.listVersion, 1)))
	}

	return append(r.more, cqrsflow.Aggregate(r.aggregate(), options...), projection.Part(r.revenue()),
		personaldata.Config{Keys: keys}.Part())
}
