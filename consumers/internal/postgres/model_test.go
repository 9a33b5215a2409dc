package postgres_test

import (
	"context"
	"errors"
	"io/fs"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// words is a read model that stores the bodies of events in a text column, which rejects "bad".
type words struct {
	schemaVersion int
	before        func(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error
}

func (w words) Name() string { return "words" }

func (w words) SchemaVersion() int { return max(1, w.schemaVersion) }

func (w words) Migrations() fs.FS {
	return fstest.MapFS{"00001_words.sql": {Data: []byte(`-- +goose Up
CREATE TABLE words (stream text, version bigint, word text NOT NULL CHECK (word <> 'bad'), PRIMARY KEY (stream, version));
`)}}
}

func (w words) Views() map[string]string { return map[string]string{"words": "words"} }

func (w words) Forget(ctx context.Context, tx pgx.Tx, _ string, streams []string) error {
	_, err := tx.Exec(ctx, `DELETE FROM words WHERE stream = ANY($1)`, streams)
	return err
}

func (w words) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	if w.before != nil {
		if err := w.before(ctx, tx, b); err != nil {
			return err
		}
	}

	for _, e := range b.Events {
		switch string(e.Data) {
		case "panic":
			panic("an event that the read model did not think of")
		case "reject":
			return &readmodel.RejectionError{Offset: e.Offset, Stream: e.Key(), Err: errors.New("rejected")}
		}

		if _, err := tx.Exec(ctx, `INSERT INTO words VALUES ($1, $2, $3)`,
			string(e.Stream), int64(e.Version), string(e.Data)); err != nil {
			return err
		}
	}

	return nil
}

// open creates a database with the model, and returns its store and sink.
func open(t *testing.T, m words) (*postgres.Store, *postgres.Sink) {
	t.Helper()
	url := pgtest.URL(t)
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, m); err != nil {
		t.Fatal(err)
	}

	return connect(t, url, m)
}

func connect(t *testing.T, url string, m words) (*postgres.Store, *postgres.Sink) {
	t.Helper()
	store, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	sink, err := store.Sink(m, 1)
	if err != nil {
		t.Fatal(err)
	}

	return store, sink
}

var partition = readmodel.Partition{
	Aggregate: "order",
	Source:    readmodel.Events,
	Topic:     "cqrsflow.order.events",
	TopicID:   [16]byte{7},
	Number:    3,
}

func session(t *testing.T, sink *postgres.Sink) runner.Session {
	t.Helper()
	s, err := sink.Open(t.Context(), partition)
	if err != nil {
		t.Fatal(err)
	}

	return s
}

// wordEvent returns an event whose offset is 100 times its version plus the stream's first letter.
func wordEvent(stream string, version event.Version, word string) event.Recorded {
	return event.Recorded{Envelope: event.Envelope{
		Aggregate: "order", Stream: event.StreamID(stream), Version: version,
		Offset: int64(version)*100 + int64(stream[0]), Data: []byte(word),
	}}
}

// batch returns a batch that moves the checkpoint from one offset to another.
func batch(from, to int64, events ...event.Recorded) *readmodel.Batch {
	at := func(next int64) readmodel.Checkpoint {
		return readmodel.Checkpoint{TopicID: partition.TopicID, Next: next, CommandOffset: next - 1}
	}
	b := &readmodel.Batch{Partition: partition, From: at(from), To: at(to), Events: events}
	return b
}

func count(t *testing.T, store *postgres.Store, sql string, args ...any) (n int) {
	t.Helper()
	if err := store.Pool().QueryRow(t.Context(), sql, args...).Scan(&n); err != nil {
		t.Fatal(err)
	}

	return n
}
