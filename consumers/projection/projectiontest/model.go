// Package projectiontest tests custom projections and tables. Each test has its own PostgreSQL server, and needs no
// Kafka.
//
//	projectiontest.Given(t, desk.OpenTickets).
//		When("t-1", &ticketv1.Opened{Customer: "ada"}).
//		Then("SELECT customer, tickets FROM open_tickets", "ada, 1")
package projectiontest

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/internal/tables"
	"github.com/cqrsflow/cqrsflow/consumers/internal/tenancy"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/table"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// Epoch is the time of the first event, and also its recorded time. Each further event is one second later.
var Epoch = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// Model is a projection under test, with its read model. It is not safe for concurrent use.
type Model struct {
	t          testing.TB
	readers    *pgxpool.Pool
	session    runner.Session
	checkpoint readmodel.Checkpoint
	versions   map[event.StreamKey]event.Version
	tenant     string
}

// setupTimeout is long because the PostgreSQL binaries may have to be downloaded.
const setupTimeout = 5 * time.Minute

var partition = readmodel.Partition{Aggregate: "test", Source: readmodel.Events, TopicID: [16]byte{1}}

// Given starts a PostgreSQL server, as `cqrsflow dev` does, and creates the read model's tables. The server stops at
// the end of the test.
func Given(t testing.TB, spec projection.Spec) *Model {
	t.Helper()
	return start(t, modelOf(t, spec))
}

// GivenTable is like [Given], but for a table. [Model.Then] reads it from the view with its name.
func GivenTable[R proto.Message](t testing.TB, of table.Table[R]) *Model {
	t.Helper()
	_, model, err := tables.New(hidden.Get(of), nil)
	if err != nil {
		t.Fatal(err)
	}

	return start(t, model)
}

func modelOf(t testing.TB, spec projection.Spec) readmodel.ReadModel {
	t.Helper()
	if err := custom.CheckSpec(spec); err != nil {
		t.Fatal(err)
	}

	return custom.FromSpec(spec)
}

func start(t testing.TB, m readmodel.ReadModel) *Model {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	quiet := slog.New(slog.DiscardHandler)
	server, err := pgserver.Start(ctx, pgserver.Config{DataDir: t.TempDir(), Logger: quiet})
	if err != nil {
		t.Fatalf("cannot start PostgreSQL for the test: %v", err)
	}
	t.Cleanup(func() { _ = server.Close() })
	if err := postgres.Migrate(ctx, postgres.Config{URL: server.URL()}, m); err != nil {
		t.Fatal(err)
	}

	store, err := postgres.Open(ctx, postgres.Config{URL: server.URL(), Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	sink, err := store.Sink(m, 1)
	if err != nil {
		t.Fatal(err)
	}

	session, err := sink.Open(ctx, partition)
	if err != nil {
		t.Fatal(err)
	}

	cfg := store.Pool().Config()
	cfg.ConnConfig.RuntimeParams["search_path"] = store.Views()
	readers, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(readers.Close)
	return &Model{t: t, readers: readers, session: session, versions: map[event.StreamKey]event.Version{}}
}

// GivenTenants is like [Given], but for an application with cqrsflow.Tenants. It starts in the tenant "test". Use
// [Model.In] to change the tenant.
func GivenTenants(t testing.TB, spec projection.Spec) *Model {
	t.Helper()
	return start(t, tenancy.Model(modelOf(t, spec))).In("test")
}

// In sets the tenant for later calls of [Model.When] and [Model.Then]. It requires [GivenTenants].
func (m *Model) In(tenant string) *Model {
	m.tenant = tenant
	return m
}

// When applies events of a stream in one batch, as the "project" role would. If the projection rejects an event, the
// test fails immediately. To test an erasure, pass decider.Forget(subject) or decider.ForgetAll() as an event.
func (m *Model) When(stream event.StreamID, events ...proto.Message) *Model {
	m.t.Helper()
	batch := &readmodel.Batch{Partition: partition, From: m.checkpoint}
	key := event.Address{Tenant: m.tenant, Stream: stream}.Key()
	for i, body := range events {
		if forgotten, ok := body.(*decider.Forgotten); ok {
			body = personal.ForStream(forgotten, stream)
		}

		m.versions[key]++
		offset := m.checkpoint.Next + int64(i)
		now := Epoch.Add(time.Duration(offset) * time.Second)
		batch.Events = append(batch.Events, event.Recorded{
			Body: body,
			Envelope: event.Envelope{
				Tenant:       m.tenant,
				Aggregate:    partition.Aggregate,
				Stream:       stream,
				Version:      m.versions[key],
				Type:         codec.Name(body),
				Offset:       offset,
				Time:         now,
				RecordedTime: now,
			},
		})
	}

	batch.To = readmodel.Checkpoint{
		TopicID:       partition.TopicID,
		Next:          m.checkpoint.Next + int64(len(events)),
		CommandOffset: m.checkpoint.Next,
	}
	if err := m.session.Apply(m.t.Context(), batch); err != nil {
		m.t.Fatal(err)
	}

	m.checkpoint = batch.To
	return m
}

// Then checks that a query returns the wanted rows. Write each row as one string, and separate its columns with a comma
// and a space. The order of the rows only matters if the query has an ORDER BY.
func (m *Model) Then(sql string, want ...string) *Model {
	m.t.Helper()
	tx, err := m.readers.Begin(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	defer func() { _ = tx.Rollback(m.t.Context()) }()
	_, _ = tx.Exec(m.t.Context(), tenancy.Enter, m.tenant) // CollectRows returns the errors of both calls
	rows, _ := tx.Query(m.t.Context(), sql)
	got, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (string, error) {
		values, err := row.Values()
		columns := make([]string, len(values))
		for i, v := range values {
			columns[i] = fmt.Sprint(v)
		}

		return strings.Join(columns, ", "), err
	})
	if err != nil {
		m.t.Fatalf("%s: %v", sql, err)
	}

	if !strings.Contains(strings.ToUpper(sql), "ORDER BY") {
		slices.Sort(got)
		want = slices.Sorted(slices.Values(want))
	}

	if !slices.Equal(got, want) {
		m.t.Errorf("%s\ngot  %q\nwant %q", sql, got, want)
	}

	return m
}

// Pool returns a pool of connections to the database, for further checks. As in [Model.Then], queries can name
// the views without a schema.
func (m *Model) Pool() *pgxpool.Pool { return m.readers }
