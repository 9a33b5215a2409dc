package enginetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// Partition is the partition of all streams.
const Partition = 3

// Side is the read side of one test: a database with the read models, and the streams that fill them. A package
// whose tests use it calls pgtest.Main from TestMain.
type Side struct {
	t        testing.TB
	store    *postgres.Store
	sessions map[string]runner.Session      // by projection, aggregate and source
	next     map[string]int64               // the next offset, with the same keys as sessions
	streams  map[string]aggregates.Snapshot // the current states, by aggregate and stream
	commands int64                          // the number of commands so far
	appended map[string]int64               // offset of the last command that appended events, by aggregate
}

// Projections are the names of the read models that a Side fills.
var Projections = []string{"orders", "customers", "daily_sales", "history"}

// List returns the definition of the shop's list of orders or customers.
func List(t testing.TB, aggregate string) *listing.List {
	t.Helper()
	typ, ok := shoptest.Lookup(aggregate)
	if !ok {
		t.Fatalf("there is no aggregate type %s", aggregate)
	}

	list, err := listing.New(typ, map[string]listing.Options{
		"order":    Orders,
		"customer": Customers,
	}[aggregate])
	if err != nil {
		t.Fatal(err)
	}

	return list
}

// migrated has the tables that the tests begin with.
var migrated pgtest.Template

// New creates a database with empty read models.
func New(t testing.TB) *Side {
	t.Helper()
	return open(t, migrated.URL(t, func(url string) error { return migrate(t, url) }))
}

// NewAt is like New, but uses the empty database at the URL.
func NewAt(t testing.TB, url string) *Side {
	t.Helper()
	if err := migrate(t, url); err != nil {
		t.Fatal(err)
	}

	return open(t, url)
}

func projections(t testing.TB) []readmodel.Projection {
	return []readmodel.Projection{
		lists.Projection(List(t, "order")),
		lists.Projection(List(t, "customer")),
		Sales,
		history.Projection(),
	}
}

func migrate(t testing.TB, url string) error {
	return postgres.Migrate(t.Context(), postgres.Config{URL: url}, Models(projections(t)...)...)
}

// open connects to a database that has the read models.
func open(t testing.TB, url string) *Side {
	t.Helper()
	side := &Side{
		t:        t,
		sessions: map[string]runner.Session{},
		next:     map[string]int64{},
		streams:  map[string]aggregates.Snapshot{},
		appended: map[string]int64{},
	}
	store, err := postgres.Open(t.Context(), postgres.Config{URL: url, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	side.store = store
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- store.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("notifier: %v", err)
		}

		store.Close()
	})
	for _, projection := range projections(t) {
		versions, err := store.Versions(projection.Model)
		if err != nil {
			t.Fatal(err)
		}

		if err := versions.Index(t.Context(), 1); err != nil {
			t.Fatal(err)
		}

		sink, err := store.Sink(projection.Model, 1)
		if err != nil {
			t.Fatal(err)
		}

		for _, aggregate := range shoptest.Names() {
			for _, source := range []readmodel.Source{readmodel.Events, readmodel.Outcomes} {
				session, err := sink.Open(t.Context(), readmodel.Partition{
					Aggregate: aggregate,
					Source:    source,
					Topic:     "cqrsflow." + aggregate + "." + string(source),
					TopicID:   [16]byte{7},
					Number:    Partition,
				})
				if err != nil {
					t.Fatal(err)
				}

				side.sessions[key(projection.Model.Name(), aggregate, source)] = session
			}
		}
	}

	return side
}

// Pool returns the connection pool of the database.
func (s *Side) Pool() pg.DB { return s.store.Pool() }

// key returns the key of a session in Side.sessions.
func key(projection, aggregate string, source readmodel.Source) string {
	return projection + "/" + aggregate + "/" + string(source)
}

// Exec runs an SQL statement directly, bypassing the sinks.
func (s *Side) Exec(sql string, args ...any) {
	s.t.Helper()
	if _, err := s.store.Pool().Exec(s.t.Context(), sql, args...); err != nil {
		s.t.Fatal(err)
	}
}

// Command decides a command and applies its events and its outcome to the read models. The command happens and is
// recorded at the given time. The returned outcome includes the state.
func (s *Side) Command(aggregate, stream string, body proto.Message, at time.Time) wire.Outcome {
	s.t.Helper()
	events, o := s.Decide(aggregate, stream, body, at, at)
	for _, p := range Projections {
		s.Apply(p, events...)
	}

	s.ApplyOutcome(o)
	return o
}

// Decide decides a command without applying its events. The command can be recorded later than it happened.
func (s *Side) Decide(
	aggregate, stream string,
	body proto.Message,
	happened, recorded time.Time,
) ([]event.Recorded, wire.Outcome) {
	s.t.Helper()
	t, ok := shoptest.Lookup(aggregate)
	if !ok {
		s.t.Fatalf("no aggregate type %s", aggregate)
	}

	before, ok := s.streams[aggregate+"/"+stream]
	if !ok {
		before = t.EmptySnapshot()
	}

	s.commands++
	offset := s.commands
	command := wire.Command{
		ID:           fmt.Sprintf("command-%d", offset),
		Type:         string(proto.MessageName(body)),
		Stream:       event.StreamID(stream),
		Time:         happened,
		RecordedTime: recorded,
		Version:      before.Version,
	}
	outcome := wire.Outcome{
		Aggregate:     aggregate,
		Stream:        command.Stream,
		CommandID:     command.ID,
		Kind:          event.Accepted,
		RecordedTime:  recorded,
		Partition:     Partition,
		CommandOffset: offset,
		Offset:        offset,
		Digest:        []byte{1},
	}
	bodies, err := t.Decide(command, body, before.State)
	if rejection, ok := errors.AsType[*event.Rejection](err); ok {
		outcome.Kind = event.Rejected
		outcome.Code = rejection.Code
		outcome.Message = rejection.Message
	} else if err != nil {
		s.t.Fatal(err)
	}

	var events []event.Recorded
	after := before
	for i, eventBody := range bodies {
		recordedEvent := event.Recorded{
			Body: eventBody,
			Envelope: event.Envelope{
				Aggregate:     aggregate,
				Stream:        command.Stream,
				Version:       after.Version + 1,
				Time:          happened,
				RecordedTime:  recorded,
				CausationID:   command.ID,
				CommandOffset: offset,
				LastOfCommand: i == len(bodies)-1,
				Partition:     Partition,
				Offset:        10*offset + int64(i),
			},
		}
		if recordedEvent.Type, recordedEvent.ContentType, recordedEvent.Data, err = t.Codec.EncodeEvent(nil,
			eventBody); err != nil {
			s.t.Fatal(err)
		}

		after.State = t.Evolve(after.State, eventBody)
		after.Version = recordedEvent.Version
		outcome.Events = append(outcome.Events, event.Ref{Type: recordedEvent.Type, Version: recordedEvent.Version})
		events = append(events, recordedEvent)
	}

	s.streams[aggregate+"/"+stream] = after
	outcome.Version = after.Version
	if outcome.Version > 0 {
		if outcome.State, err = t.Codec.EncodeState(nil, after.State); err != nil {
			s.t.Fatal(err)
		}
	}

	if len(events) > 0 {
		s.appended[aggregate] = offset
	}

	if at, ok := s.appended[aggregate]; ok {
		outcome.Position = event.Position{Aggregate: aggregate, Partition: Partition, Offset: at}
	}

	return events, outcome
}

// Apply applies events of one aggregate type to a read model, in one batch. Like a runner, it leaves out events that
// the read model does not read.
func (s *Side) Apply(projection string, events ...event.Recorded) {
	s.t.Helper()
	if len(events) == 0 || !reads(projection, events[0].Aggregate) {
		return
	}

	last := events[len(events)-1]
	b := s.batch(projection, last.Aggregate, readmodel.Events, last.Offset+1)
	b.To.CommandOffset = last.CommandOffset
	for _, e := range events {
		if projection != "daily_sales" || e.Type == "order.v1.OrderPaid" {
			b.Events = append(b.Events, e)
		}
	}

	s.apply(projection, b)
}

// ApplyOutcome adds an outcome to the history. Like the runner, it skips an outcome that the history can derive from
// the events.
func (s *Side) ApplyOutcome(o wire.Outcome) {
	s.t.Helper()
	b := s.batch("history", o.Aggregate, readmodel.Outcomes, o.Offset+1)
	o.State = nil
	if len(o.Events) == 0 || o.Replayed {
		b.Outcomes = []wire.Outcome{o}
	}

	s.apply("history", b)
}

// DeadLetter adds a dead letter for an event of a stream to a projection. It belongs to the projection's last command.
func (s *Side) DeadLetter(projection, aggregate, stream string) {
	s.t.Helper()
	b := s.batch(projection, aggregate, readmodel.Events, s.next[key(projection, aggregate, readmodel.Events)]+1)
	b.AddDeadLetters = []readmodel.DeadLetter{
		{
			Stream:         event.StreamKey(stream),
			Offset:         b.From.Next,
			CommandOffset:  b.To.CommandOffset,
			Reason:         "poison",
			Attempts:       1,
			DeadLetteredAt: time.Now(),
		},
	}
	s.apply(projection, b)
}

// Size returns the numbers of rows in the tables of a projection.
func (s *Side) Size(projection string) operator.Size {
	s.t.Helper()
	versions, err := s.store.Versions(s.model(projection))
	if err != nil {
		s.t.Fatal(err)
	}

	size, err := versions.Size(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}

	return size
}

// MarkFilled records that a read model has caught up with the log for the first time.
func (s *Side) MarkFilled(projection string) {
	s.t.Helper()
	versions, err := s.store.Versions(s.model(projection))
	require.NoError(s.t, err)

	emptyLog := []runner.End{{}}
	require.NoError(s.t, versions.MarkFilled(s.t.Context(), 1, emptyLog))
}

// Reset empties a read model, so that it has to be filled again.
func (s *Side) Reset(projection string) {
	s.t.Helper()
	require.NoError(s.t, s.store.Reset(s.t.Context(), s.model(projection), 1))
}

func (s *Side) model(projection string) readmodel.ReadModel {
	return projections(s.t)[slices.Index(Projections, projection)].Model
}

// reads reports whether a projection reads the events of an aggregate type.
func reads(projection, aggregate string) bool {
	switch projection {
	case "customers":
		return aggregate == "customer"
	case "history":
		return true
	}

	return aggregate == "order"
}

// batch returns an empty batch that moves a projection from its current checkpoint to the offset "next".
func (s *Side) batch(projection, aggregate string, source readmodel.Source, next int64) *readmodel.Batch {
	k := key(projection, aggregate, source)
	from, found := s.sessions[k].Checkpoint()
	if !found {
		from.CommandOffset = -1
	}

	to := readmodel.Checkpoint{TopicID: [16]byte{7}, Next: next, CommandOffset: from.CommandOffset}
	s.next[k] = next
	return &readmodel.Batch{
		Partition: readmodel.Partition{
			Aggregate: aggregate,
			Source:    source,
			Topic:     "cqrsflow." + aggregate + "." + string(source),
			TopicID:   [16]byte{7},
			Number:    Partition,
		},
		From: from,
		To:   to,
	}
}

func (s *Side) apply(projection string, b *readmodel.Batch) {
	s.t.Helper()
	session := s.sessions[key(projection, b.Partition.Aggregate, b.Partition.Source)]
	if err := session.Apply(s.t.Context(), b); err != nil {
		s.t.Fatal(err)
	}
}
