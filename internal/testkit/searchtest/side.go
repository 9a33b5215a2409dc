// Package searchtest contains the search tests that must give the same results on PostgreSQL and on Elasticsearch, and
// the lists that they search.
package searchtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Side is a list in PostgreSQL. The aggregate type must use its states as events, as enginetest.Latest does. The tests
// of the search engine add an index, by setting States, Mirror and Refresh.
type Side struct {
	t     testing.TB
	List  *listing.List
	Store *enginetest.Store
	// States runs the searches.
	States reads.States
	// Rows applies events to the list, and Mirror to the index. Mirror is nil without an index.
	Rows, Mirror enginetest.Session
	// Refresh makes the applied events visible to searches.
	Refresh func()
	// offset is the offset of the next event.
	offset int64
	// tenant is the tenant that runs the searches.
	tenant string
}

// New creates the tables in an empty database. Full-text search uses PostgreSQL.
func New(t testing.TB, url string, typ *aggregates.Type, options listing.Options) *Side {
	t.Helper()
	list, err := listing.New(typ, options)
	require.NoError(t, err)

	model := enginetest.ListProjection(list).Model
	store := enginetest.OpenStore(t, url, model)
	versions, err := store.Versions(model)
	require.NoError(t, err)

	rows := enginetest.OpenSession(t, versions, Partition(typ.Name))
	require.NoError(t, versions.Index(t.Context(), 1))

	states := readstore.NewStates(store.Pool(), list)
	return &Side{t: t, List: list, Store: store, States: states, Rows: rows, Refresh: func() {}}
}

// Partition returns the partition of all events of an aggregate type.
func Partition(aggregate string) readmodel.Partition {
	return readmodel.Partition{Aggregate: aggregate, Source: readmodel.Events, TopicID: [16]byte{7}}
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
func Batch(session enginetest.Session, events ...event.Recorded) *readmodel.Batch {
	last := events[len(events)-1]
	from, _ := session.Checkpoint()
	return &readmodel.Batch{
		Partition: Partition(last.Aggregate),
		From:      from,
		To:        readmodel.Checkpoint{TopicID: [16]byte{7}, Next: last.Offset + 1, CommandOffset: last.CommandOffset},
		Events:    events,
	}
}

// Apply applies events to the rows and to the index.
func (s *Side) Apply(events ...event.Recorded) {
	s.t.Helper()
	for _, session := range []enginetest.Session{s.Rows, s.Mirror} {
		if session == nil {
			continue
		}

		if err := session.Apply(s.t.Context(), Batch(session, events...)); err != nil {
			s.t.Fatal(err)
		}
	}
}

// Put applies the first event of a stream.
func (s *Side) Put(stream string, state proto.Message) {
	s.t.Helper()
	s.Apply(s.Event(stream, 1, state))
}
