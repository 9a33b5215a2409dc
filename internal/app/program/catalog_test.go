package program

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	"github.com/cqrsflow/cqrsflow/query"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

var tables = fstest.MapFS{"00001_notes.sql": {Data: []byte("-- +goose Up\nCREATE TABLE notes ();")}}

// notes returns a projection of notes. The log also has an old type of their event.
func notes() projection.Spec {
	return projection.Spec{Name: "notes", SchemaVersion: 1, Migrations: tables, On: []projection.Handler{
		projection.On(func(*pgx.Batch, *event.Recorded, *orderv2.OrderAnnotated) {}),
		projection.On(func(*pgx.Batch, *event.Recorded, *customerv1.PurchaseRecorded) {}),
	}}
}

func shipping() reactor.Spec {
	return reactor.Spec{Name: "shipping", BeginAt: consumers.Start, On: []reactor.Handler{
		reactor.Handle(func(e *event.Recorded, _ *orderv1.OrderPaid) (event.StreamID, *orderv1.ShipOrder) {
			return e.Stream, &orderv1.ShipOrder{}
		}),
	}}
}

func newQuery(path, model string) queryserver.Operation {
	return queryserver.OperationOf(query.Spec[int]{
		Path:   path,
		Model:  model,
		Handle: func(context.Context, *query.Request) (int, error) { return 1, nil },
	})
}

func withList(t *aggregates.Type, fields ...string) Entry {
	return Entry{Type: t, Options: listing.Options{List: fields}}
}

func TestResolve(t *testing.T) {
	order, _ := shoptest.Lookup("order")
	model := notes()
	react := shipping()
	q := newQuery("/v1/notes/{order}", "notes")
	listed := newQuery("/v1/latest", "orders")
	s, err := resolve(Builtins{}, shoptest.Types(), []Entry{
		{Query: &q},
		{Query: &listed},
		{Projection: &model},
		{Reactor: &react},
		withList(order, "status"),
		{Projection: applyProjection("claims", "order")},
	})
	if err != nil {
		t.Fatal(err)
	}

	if p := s.Projections[0]; !slices.Equal(p.Aggregates, []string{"customer", "order"}) ||
		!slices.Equal(p.Wants["order"], []string{"order.v1.OrderAnnotated", "order.v2.OrderAnnotated"}) {
		t.Errorf("the read model reads %v, want both versions of OrderAnnotated, and customers", p.Wants)
	}

	if r := s.Reactors[0]; !slices.Equal(r.TargetLogs(), []string{"order"}) ||
		!slices.Equal(r.Wants["order"], []string{"order.v1.OrderPaid"}) {
		t.Errorf("the reactor reads %v and sends to %v, want OrderPaid and order", r.Wants, r.TargetLogs())
	}

	if a := s.Queries[0]; a.Action != "notes.read" || !slices.Equal(a.Reads.Aggregates, []string{"customer", "order"}) {
		t.Errorf("the query is %+v, want the action notes.read on customer and order", a)
	}

	if a := s.Queries[1]; a.Action != "orders.read" {
		t.Errorf("the query of a list is %+v, want the action orders.read", a)
	}

	if n := len(s.ReadModels()); n != 3 || len(s.Models()) != 3 {
		t.Errorf("there are %d read models, want 3", n)
	}
}

func TestASchemaWithASyntaxErrorIsRefused(t *testing.T) {
	_, err := NewCatalog(Builtins{}, Entry{Schema: fstest.MapFS{"b.proto": {Data: []byte("message {")}}})
	require.ErrorIs(t, err, event.ErrConfig)
	require.ErrorContains(t, err, "cqrsflow.ProtoFiles: b.proto:1")
}

func TestCommentsAreRead(t *testing.T) {
	entry := Entry{Schema: fstest.MapFS{"a/a.proto": {Data: []byte(schema)}}}
	s, err := NewCatalog(Builtins{Types: shoptest.Types()}, entry)
	require.NoError(t, err)

	if diff := cmp.Diff(map[string]string{
		"a.v1.Open":        "Opens it. In two lines.",
		"a.v1.Open.why":    "Why.",
		"a.v1.Open.Part.n": "A number.",
		"a.v1.Open.one":    "One.",
		"a.v1.Kind":        "A kind.",
	}, s.Comments); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}
}

const schema = `syntax = "proto3";
package a.v1;
import "elsewhere.proto";
// Opens it.
// In two lines.
message Open {
  // Why.
  string why = 1 [(rule).max = 3];
  message Part {
    /* A number. */
    int32 n = 1;
  }
  oneof choice {
    // One.
    elsewhere.Thing one = 2;
  }
  bool bare = 3; // not above
}
// A kind.
enum Kind { KIND_UNSPECIFIED = 0; }
`

// The error for every mistake names the part and explains what to do.
func TestMistakes(t *testing.T) {
	order, _ := shoptest.Lookup("order")
	model := func(change func(*projection.Spec)) Entry {
		m := notes()
		change(&m)
		return Entry{Projection: &m}
	}
	react := func(change func(*reactor.Spec)) Entry {
		r := shipping()
		change(&r)
		return Entry{Reactor: &r}
	}
	queryPart := func(path, model string) Entry {
		q := newQuery(path, model)
		return Entry{Query: &q}
	}
	related := func(model, relation string) Entry {
		part := queryPart("/v1/notes", model)
		part.Query.Relations = []string{relation}
		return part
	}
	joining := func(joins ...string) Entry {
		part := queryPart("/v1/notes", "notes")
		part.Query.Joins = joins
		return part
	}
	withCondition := func(view, condition string) Entry {
		return model(func(m *projection.Spec) {
			m.Relations = map[string]map[string]string{view: {"driver": condition}}
		})
	}
	fine := model(func(*projection.Spec) {})
	misspelled := *applyProjection("daily_sales", "tikcet")
	empty := queryserver.OperationOf(query.Spec[int]{Path: "/v1/notes", Model: "notes"})
	for want, parts := range map[string][]Entry{
		`the list of orders: order.v1.OrderState has no field "colour"`: {withList(order,
			"colour")},
		`add cqrsflow.List()`: {
			{Type: order, Deadlines: []Deadline{{"placedAt", &orderv1.CancelOrder{}, DueTime}}},
		},
		`the deadline dueAt of orders must be a field of their state`: {
			{
				Type:      order,
				Options:   listing.Options{List: []string{}},
				Deadlines: []Deadline{{"dueAt", &orderv1.CancelOrder{}, DueTime}},
			},
		},
		`the deadline status of orders must be a google.protobuf.Timestamp`: {
			{
				Type:      order,
				Options:   listing.Options{List: []string{"status"}},
				Deadlines: []Deadline{{"status", &orderv1.CancelOrder{}, DueTime}},
			},
		},
		`sends order.v1.OrderPaid, which is not one of their commands`: {
			{
				Type:      order,
				Options:   listing.Options{List: []string{"placedAt"}},
				Deadlines: []Deadline{{"placedAt", &orderv1.OrderPaid{}, DueTime}},
			},
		},
		`needs cqrsflow.DueTime or cqrsflow.FiringTime`: {
			{
				Type:      order,
				Options:   listing.Options{List: []string{}},
				Deadlines: []Deadline{{Field: "placedAt", Command: &orderv1.CancelOrder{}}},
			},
		},
		`the read model "orders" needs another name: it is the plural of order`: {
			model(func(m *projection.Spec) { m.Name = "orders" }),
		},
		`the read model "notes" needs another name: a read model of this program has this one`: {fine, fine},
		`the read model "customers" needs another name: it is the plural`: {
			model(func(m *projection.Spec) { m.Name = "customers" }),
		},
		`the read model "claims" needs another name: a read model of cqrsflow`: {
			model(func(m *projection.Spec) { m.Name = "claims" }),
		},
		`cannot both have the view "daily_sales"`: {
			model(func(m *projection.Spec) { m.SQLViews = map[string]string{"daily_sales": "notes"} }),
		},
		`schema version is 0; it must be 1 or more`: {
			model(func(m *projection.Spec) { m.SchemaVersion = 0 }),
		},
		`it has no migrations`: {model(func(m *projection.Spec) { m.Migrations = nil })},
		`use fs.Sub to select a subdirectory`: {
			model(func(m *projection.Spec) { m.Migrations = fstest.MapFS{"sql/1.sql": {}} }),
		},
		`rename the migration 00001.sql`:    {model(withMigrations("00001.sql"))},
		`rename the migration 2-more.sql`:   {model(withMigrations("1_notes.sql", "2-more.sql"))},
		`rename the migration 0_first.sql`:  {model(withMigrations("0_first.sql", "1_notes.sql"))},
		`rename the migration 2_more.SQL`:   {model(withMigrations("1_notes.sql", "2_more.SQL"))},
		`rename the migration V2__more.sql`: {model(withMigrations("1_notes.sql", "V2__more.sql"))},
		`shorten the name of the index`: {
			model(func(m *projection.Spec) { m.Indexes = map[string]string{strings.Repeat("i", 64): "notes (id)"} }),
		},
		`reads no events`: {model(func(m *projection.Spec) { m.On = nil })},
		`events of the type cqrsflow.bench.v1.Deposited, which no aggregate registers`: {
			model(func(m *projection.Spec) { m.On[0].Event = "cqrsflow.bench.v1.Deposited" }),
		},
		`reads the aggregate type "tikcet", which is not registered; registered are order, customer`: {{Projection: &misspelled}},
		`the reactor "shipping" needs another name: a reactor of this program`: {
			react(func(*reactor.Spec) {}),
			react(func(*reactor.Spec) {}),
		},
		`the reactor "notes" needs another name: a read model of this program has this one`: {
			fine,
			react(func(r *reactor.Spec) { r.Name = "notes" }),
		},
		`the reactor "purchases" needs another name: cqrsflow`: {
			react(func(r *reactor.Spec) { r.Name = "purchases" }),
		},
		`reactor "Ship": Name is "Ship"; it must be lower case`: {react(func(r *reactor.Spec) {
			r.Name = "Ship"
		})},
		`sends order.v1.OrderPaid, a command that no aggregate registers`: {
			react(func(r *reactor.Spec) { r.On[0].Command = "order.v1.OrderPaid" }),
		},
		`an old type that functions receive as order.v2.OrderAnnotated`: {
			model(func(m *projection.Spec) { m.On[0].Event = "order.v1.OrderAnnotated" }),
		},
		`reacts to events of the type order.v1.PayOrder, which no aggregate registers`: {
			react(func(r *reactor.Spec) { r.On[0].Event = "order.v1.PayOrder" }),
		},
		`Wants is empty`: {react(func(r *reactor.Spec) { r.On = nil })},
		`reads the read model "nots", which this program does not add; it adds notes`: {
			fine,
			queryPart("/v1/notes", "nots"),
		},
		`which this program does not add; it adds none`:     {queryPart("/v1/notes", "notes")},
		`the path "/notes" of a query must begin with /v1/`: {fine, queryPart("/notes", "notes")},
		`needs another first word: cqrsflow already uses /v1/orders`: {
			fine,
			queryPart("/v1/orders/notes", "notes"),
		},
		`needs another first word: cqrsflow already uses /v1/users`: {
			fine,
			queryPart("/v1/users", "notes"),
		},
		`has the segment "{Order}"`: {
			fine,
			queryPart("/v1/notes/{Order}", "notes"),
		},
		`/v1/notes/{id} and /v1/notes/{order} could both match the same request`: {
			fine,
			queryPart("/v1/notes/{id}", "notes"),
			queryPart("/v1/notes/{order}", "notes"),
		},
		`/v1/notes/{id} and /v1/notes/late could both match the same request`: {
			fine,
			queryPart("/v1/notes/{id}", "notes"),
			queryPart("/v1/notes/late", "notes"),
		},
		`the query /v1/notes has no Handle`:                                              {fine, {Query: &empty}},
		`"driver" must contain $user`:                                                    {withCondition("notes", "driver = $1")},
		`for the view "note", but its views are notes`:                                   {withCondition("note", "driver = $user")},
		`the read model "nots", which this program does not add; it adds notes, history`: {fine, joining("nots")},
		`names the read model notes twice`:                                               {fine, joining("notes")},
		`the relation "driver", which none of its read models has`: {
			withList(order, "status"),
			related("orders", "driver"),
		},
	} {
		_, err := resolve(Builtins{
			Projections: []readmodel.Projection{
				{Model: consumerserver.CustomModel(sales.Daily)},
				{Model: claims{consumerserver.CustomModel(sales.Daily)}},
			},
			ReservedNames: []string{"purchases"},
			Paths:         []string{"/v1/users/{id}"},
		}, shoptest.Types(), parts)
		if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v\nwant ErrConfig with %s", err, want)
		}
	}
}

// Without a check at the start, these mistakes would appear only when a command is sent or an event arrives.
func TestPartsThatCannotWorkFailAtTheStart(t *testing.T) {
	order, _ := shoptest.Lookup("order")
	withDeadlines := func(commands ...proto.Message) Entry {
		part := withList(order, "placedAt")
		for _, command := range commands {
			part.Deadlines = append(part.Deadlines, Deadline{Field: "placedAt", Command: command, Time: DueTime})
		}

		return part
	}
	twin := *order
	twin.Name = "twin"
	twin.Plural = "twins"

	nilReactor := shipping()
	nilReactor.On[0] = reactor.Handle[*orderv1.OrderPaid, *orderv1.ShipOrder](nil)
	nilModel := notes()
	nilModel.On[0] = projection.On[*orderv1.OrderPaid](nil)
	nilSubscriber := subscriber.Spec{
		Name: "mails", BeginAt: consumers.End, On: []subscriber.Handler{subscriber.On[*orderv1.OrderPaid](nil)},
	}

	for want, parts := range map[string][]Entry{
		"reactor shipping has no function": {{Type: order}, {Reactor: &nilReactor}},
		"read model notes has no function": {{Type: order}, {Projection: &nilModel}},
		"subscriber mails has no function": {{Type: order}, {Subscriber: &nilSubscriber}},
		"has no command":                   {withDeadlines(nil)},
		"violates the rules":               {withDeadlines(&orderv1.PlaceOrder{})},
		"is defined twice":                 {withDeadlines(&orderv1.PayOrder{}, &orderv1.ShipOrder{})},
		"both order and twin handle":       {{Type: order}, {Type: &twin}, {Reactor: new(shipping())}},
	} {
		t.Run(want, func(t *testing.T) {
			_, err := NewCatalog(Builtins{}, parts...)
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Errorf("got the error %v, want one that contains %q", err, want)
			}
		})
	}
}

// claims is a read model with that name.
type claims struct{ readmodel.ReadModel }

func (claims) Name() string { return "claims" }

func (claims) Views() map[string]string { return map[string]string{"claims": "claims"} }

// named returns the type of orders with other names.
func named(name, plural string) *aggregates.Type {
	order, _ := shoptest.Lookup("order")
	t := *order
	t.Name, t.Plural = name, plural
	return &t
}

// Added types behave like built-in types, and their names must be unused.
func TestTypesAreAdded(t *testing.T) {
	b := Builtins{Types: shoptest.Types(), Paths: []string{"/v1/{aggregates}/{id}", "/v1/events"}}
	for _, types := range [][]*aggregates.Type{
		{named("order", "bookings")},
		{named("booking", "orders")},
		{named("orders", "bookings")},
		{named("ticket", "tickets"), named("voucher", "tickets")},
		{named("event", "events")},
	} {
		var parts []Entry
		for _, typ := range types {
			parts = append(parts, Entry{Type: typ})
		}

		if _, err := NewCatalog(b, parts...); !errors.Is(err, event.ErrConfig) {
			t.Errorf("%v: %v, want ErrConfig", types, err)
		}
	}

	if err := checkFields((&benchv1.Deposited{}).ProtoReflect().Descriptor()); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), `cqrsflow.bench.v1.Deposited has a field "version"`) {
		t.Errorf("a state with a field named version: %v, want ErrConfig", err)
	}

	ticket := named("ticket", "tickets")
	s, err := NewCatalog(b, Entry{Type: ticket}, Entry{Type: named("fish", "fish")})
	if err != nil {
		t.Fatal(err)
	}

	if got, _ := s.Lookup("tickets"); got != ticket ||
		!slices.Equal(s.Names(), []string{"order", "customer", "ticket", "fish"}) {
		t.Errorf("got the types %v, want order, customer, ticket and fish", s.Names())
	}

	if open := s.Open(); len(open) != 4 {
		t.Errorf("got %d types are open, want 4", len(open))
	}
}

// applyProjection returns a projection that applies the events of an aggregate type with a Go function.
func applyProjection(name, aggregate string) *projection.Spec {
	return &projection.Spec{
		Name:          name,
		SchemaVersion: 1,
		Migrations:    tables,
		Aggregates:    []string{aggregate},
		Apply:         func(context.Context, pgx.Tx, *projection.Batch) error { return nil },
	}
}

// withMigrations gives a projection empty migrations with these names.
func withMigrations(names ...string) func(*projection.Spec) {
	files := fstest.MapFS{}
	for _, name := range names {
		files[name] = &fstest.MapFile{}
	}

	return func(m *projection.Spec) { m.Migrations = files }
}
