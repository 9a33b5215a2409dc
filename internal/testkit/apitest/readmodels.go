package apitest

import (
	"context"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	"github.com/cqrsflow/cqrsflow/query"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// ReadModel is a read model whose progress a test sets.
type ReadModel struct {
	Through   []event.Position
	Err       error
	Requested []event.Position
	Within    time.Duration
}

// Wait records the positions and the time until the deadline, and returns Through and Err at once.
func (m *ReadModel) Wait(ctx context.Context, after []event.Position) ([]event.Position, error) {
	m.Requested = after
	if deadline, ok := ctx.Deadline(); ok {
		m.Within = time.Until(deadline)
	}

	return m.Through, m.Err
}

// Rows is a list that a test fills.
type Rows struct {
	model readstore.Model
	// indexed is set if another read model finds words.
	indexed bool
	ByID    map[event.StreamID]readstore.State
	Owner   string // of all of them
	Found   readstore.Found
	Err     error
	// Filter is the latest request.
	Filter readstore.StateFilter
}

// Model returns the read model of the list.
func (r *Rows) Model() readstore.Model { return r.model }

// SearchModel returns the read model that finds words.
func (r *Rows) SearchModel() readstore.Model {
	m := r.model
	if r.indexed {
		m.Name += "_search"
	}

	return m
}

// SearchProgress returns nil, because the fixture provides the progress.
func (*Rows) SearchProgress(*readstore.Waiter) readstore.Progress { return nil }

// Get returns a row of ByID if Owner is in the scope.
func (r *Rows) Get(_ context.Context, id event.StreamID, scope policy.Scope) (readstore.State, error) {
	if s, ok := r.ByID[id]; ok && scope.Contains(aggregates.Members{"owner": {r.Owner}}) || r.Err != nil {
		return s, r.Err
	}

	return readstore.State{}, event.ErrNotFound
}

// List records the filter, and returns Found and Err.
func (r *Rows) List(_ context.Context, f readstore.StateFilter) (readstore.Found, error) {
	r.Filter = f
	return r.Found, r.Err
}

// Each records the filter, and visits the items of Found.
func (r *Rows) Each(_ context.Context, f readstore.StateFilter, visit func(readstore.State) error) error {
	r.Filter = f
	for _, row := range r.Found.Items {
		if err := visit(row); err != nil {
			return err
		}
	}

	return r.Err
}

// StaleRows finds none.
func (*Rows) StaleRows(context.Context, readstore.StateFilter) ([]readstore.StaleRow, error) {
	return nil, nil
}

// ListOf returns the list of a type.
func ListOf(t testing.TB, typ *aggregates.Type, o listing.Options, r *Rows) queryserver.List {
	t.Helper()
	c, err := listing.New(typ, o)
	if err != nil {
		t.Fatal(err)
	}

	r.model = readstore.Model{Name: c.Name(), Aggregates: []string{typ.Name}}
	r.ByID = map[event.StreamID]readstore.State{}
	return queryserver.List{List: c, States: r}
}

// NoSales returns the query of the shop's sales, which finds none.
func NoSales() queryserver.CustomQuery {
	return queryserver.CustomQuery{
		Operation: queryserver.OperationOf(sales.ByDay),
		Reads:     SalesModel,
		Action:    "daily_sales.read",
		Handle: func(context.Context, sqlviews.Caller, *query.Request) (any, error) {
			return sales.Days{Items: []sales.Day{}}, nil
		},
	}
}

// SalesModel is the read model of the shop's sales.
var SalesModel = readstore.Model{Name: "daily_sales", Aggregates: []string{"order"}}

// DeadLetters is the set of the streams that are dead-lettered.
type DeadLetters map[event.StreamID]bool

// IsDeadLettered reports whether the stream is in the set.
func (p DeadLetters) IsDeadLettered(_ context.Context, _, _ string, stream event.StreamID) (bool, error) {
	return p[stream], nil
}

// Stalled is the Progress of a read model that never reaches a position.
type Stalled struct{}

// Wait blocks until the context ends, unless there are no positions.
func (Stalled) Wait(ctx context.Context, after []event.Position) ([]event.Position, error) {
	if len(after) == 0 {
		return nil, nil
	}

	<-ctx.Done()
	return nil, query.ErrBehind
}
