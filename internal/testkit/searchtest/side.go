// Package searchtest contains the search tests that must give the same results on PostgreSQL and on Elasticsearch, and
// the lists that they search.
package searchtest

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/engine/lists"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/mirror"
	"github.com/cqrsflow/cqrsflow/internal/reads"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// Side is a list in PostgreSQL and, if there is an Elasticsearch client, its search index. The aggregate type must use
// its states as events, as enginetest.Latest does.
type Side struct {
	t     testing.TB
	List  *listing.List
	Store *pgstore.Store
	// Index is the read model of the search index. Versions is nil without a client.
	Index    mirror.Index
	Versions *mirror.Versions
	// States runs the searches.
	States reads.States
	// Rows and Mirror apply events. Mirror is nil without a client.
	Rows, Mirror runner.Session
	// offset is the offset of the next event.
	offset int64
	// tenant is the tenant that runs the searches.
	tenant string
}

// New creates the tables in an empty database. If client is nil, full-text search uses PostgreSQL.
func New(t testing.TB, url string, client *elastic.Client, typ *aggregates.Type, options listing.Options) *Side {
	t.Helper()
	definition, err := listing.New(typ, options)
	if err != nil {
		t.Fatal(err)
	}

	side := &Side{t: t, List: definition, Index: mirror.Index{List: definition, Client: client}}
	models := []pgmodel.ReadModel{lists.Model{List: definition}}
	if client != nil {
		models = append(models, side.Index)
	}

	if err := pgstore.Migrate(t.Context(), pgstore.Config{URL: url}, models...); err != nil {
		t.Fatal(err)
	}

	if side.Store, err = pgstore.Open(t.Context(), pgstore.Config{URL: url}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(side.Store.Close)
	list := readstore.NewStates(side.Store.Pool(), definition)
	side.States = list
	rows, err := side.Store.Versions(models[0])
	if err != nil {
		t.Fatal(err)
	}

	side.Rows = side.Open(rows)
	if err := rows.Index(t.Context(), 1); err != nil {
		t.Fatal(err)
	}

	if client != nil {
		recorded, err := side.Store.Versions(side.Index)
		if err != nil {
			t.Fatal(err)
		}

		side.Versions = mirror.NewVersions(side.Store, recorded, side.Index, slog.New(slog.DiscardHandler))
		side.States = mirror.NewStates(list, client)
		side.Mirror = side.Open(side.Versions)
	}

	return side
}

// Open prepares the first version of a read model, and opens a session for it.
func (s *Side) Open(versions rebuild.Store) runner.Session {
	s.t.Helper()
	sink, err := versions.Prepare(s.t.Context(), 1)
	if err != nil {
		s.t.Fatal(err)
	}

	session, err := sink.Open(s.t.Context(), pgmodel.Partition{
		Aggregate: s.List.Type.Name,
		Source:    pgmodel.Events,
		TopicID:   [16]byte{7},
	})
	if err != nil {
		s.t.Fatal(err)
	}

	return session
}

// began is when the first event was recorded. Each further event is recorded a second later.
var began = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// Event returns the next event of the log.
func (s *Side) Event(stream string, version event.Version, state proto.Message) event.Recorded {
	at := began.Add(time.Duration(s.offset) * time.Second)
	s.offset++
	return event.Recorded{
		Body: state,
		Envelope: event.Envelope{
			Aggregate: s.List.Type.Name, Stream: event.StreamID(stream), Version: version,
			Offset: s.offset - 1, CommandOffset: s.offset - 1, RecordedTime: at, Time: at,
		},
	}
}

// Batch returns events as the next batch of a session.
func Batch(session runner.Session, events ...event.Recorded) *pgmodel.Batch {
	last := events[len(events)-1]
	from, _ := session.Checkpoint()
	return &pgmodel.Batch{
		Partition: pgmodel.Partition{Aggregate: last.Aggregate, Source: pgmodel.Events, TopicID: [16]byte{7}},
		From:      from,
		To:        pgmodel.Checkpoint{TopicID: [16]byte{7}, Next: last.Offset + 1, CommandOffset: last.CommandOffset},
		Events:    events,
	}
}

// Apply applies events to the rows and to the index.
func (s *Side) Apply(events ...event.Recorded) {
	s.t.Helper()
	for _, session := range []runner.Session{s.Rows, s.Mirror} {
		if session == nil {
			continue
		}

		if err := session.Apply(s.t.Context(), Batch(session, events...)); err != nil {
			s.t.Fatal(err)
		}
	}
}

// Refresh makes the documents visible, and lets searches use the index.
func (s *Side) Refresh() {
	s.t.Helper()
	names, err := s.Index.Client.List(s.t.Context(), s.Index.Name()+"-")
	err = errors.Join(err, s.Versions.Index(s.t.Context(), 1))
	for _, name := range names {
		err = errors.Join(err, s.Index.Client.Refresh(s.t.Context(), name))
	}

	if err != nil {
		s.t.Fatal(err)
	}
}

// Put applies the first event of a stream.
func (s *Side) Put(stream string, state proto.Message) {
	s.t.Helper()
	s.Apply(s.Event(stream, 1, state))
}
