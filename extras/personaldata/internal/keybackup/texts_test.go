//go:build integration || full

package keybackup_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// quotingGuests reject a second registration with the name of the first one. A note erases the stream.
var quotingGuests = decider.New[*hotelv1.Guest]("guest",
	decider.Handle(func(_ decider.CommandInfo, s *hotelv1.Guest, cmd *hotelv1.Register) (decider.Events, error) {
		if s.Name != "" {
			return nil, event.Reject("registered", "%s is registered", s.Name)
		}

		return decider.Events{&hotelv1.Registered{Name: cmd.Name}}, nil
	}),
	decider.Handle(func(decider.CommandInfo, *hotelv1.Guest, *hotelv1.Note) (decider.Events, error) {
		return decider.Events{decider.ForgetAll()}, nil
	}),
	decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Registered) { s.Name = e.Name }))

// quotingSubscribers quote the name in an error: "mails" in its first attempt, and "letters" in a dead job.
func quotingSubscribers() []cqrsflow.Part {
	var hasFailed sync.Map
	failOnce := func(_ context.Context, e *event.Recorded, registered *hotelv1.Registered) error {
		if _, isRetry := hasFailed.LoadOrStore(e.Stream, true); !isRetry {
			return errors.New("no mailbox for " + registered.Name)
		}

		return nil
	}
	giveUp := func(_ context.Context, _ *event.Recorded, registered *hotelv1.Registered) error {
		return consumers.DeadLetter(errors.New("no address for " + registered.Name))
	}
	return []cqrsflow.Part{
		subscriber.Part(subscriber.Spec{
			Name: "mails", BeginAt: consumers.Start, On: []subscriber.Handler{subscriber.On(failOnce)},
		}),
		subscriber.Part(subscriber.Spec{
			Name: "letters", BeginAt: consumers.Start, On: []subscriber.Handler{subscriber.On(giveUp)},
		}),
	}
}

const (
	refusals     = "hotel_views.all_history_refusals"
	finishedJobs = "hotel_meta.finished_jobs"
	queuedJobs   = "hotel_meta.job_queue"
)

// countRows returns how many rows of a table contain a text.
func (s *system) countRows(table, text string) (n int) {
	s.t.Helper()
	sql := fmt.Sprintf(`SELECT count(*) FROM %s t WHERE strpos(t::text, $1) > 0`, table)
	require.NoError(s.t, s.db.QueryRow(s.t.Context(), sql, text).Scan(&n))
	return n
}

func (s *system) awaitRows(table, text string, want int) {
	s.t.Helper()
	poll.Until(s.t, fmt.Sprintf("%s has %d rows with %s", table, want, text), func() bool {
		return s.countRows(table, text) == want
	})
}

// assertErased checks that no table or view contains one of the names.
func (s *system) assertErased(tables []string, names ...string) {
	s.t.Helper()
	for _, table := range tables {
		for _, name := range names {
			assert.Zero(s.t, s.countRows(table, name), "%s in %s", name, table)
		}
	}
}

func (s *system) dropLetter(stream string) {
	s.t.Helper()
	var id jobs.ID
	poll.Until(s.t, "the job is dead", func() bool {
		return s.db.QueryRow(s.t.Context(), `SELECT id FROM hotel_meta.jobs WHERE stream = $1 AND state = 'dead'`,
			stream).Scan(&id) == nil
	})

	request := jobs.ChangeRequest{Jobs: []jobs.Ref{{ID: id}}, Reason: "unknown"}
	result, err := s.consumers().DropJobs(asOperator(s.t.Context()), request)
	require.NoError(s.t, err)
	require.Equal(s.t, 1, result.Applied)
}

// onStoppedDatabase runs statements, in which DB stands for the database of a stopped system, from another database.
func (s *system) onStoppedDatabase(statements ...string) {
	s.t.Helper()
	s.db.Reset()
	conn, err := pgx.Connect(s.t.Context(), pgtest.URL(s.t))
	require.NoError(s.t, err)
	defer conn.Close(s.t.Context())

	for _, statement := range statements {
		pgtest.Exec(s.t, conn, strings.ReplaceAll(statement, "DB", s.db.Config().ConnConfig.Database))
	}
}

func TestAnErasureRemovesMessagesAndErrors(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := newSystem(t, "quoting")
	s.run("topology", "apply")
	s.start()

	tables := []string{refusals, "hotel_history_v1.eventless", finishedJobs, queuedJobs}
	guests, err := cqrsflow.Client(s.app, quotingGuests)
	require.NoError(t, err)
	for id, name := range map[event.StreamID]string{"g-1": "Lovelace", "g-2": "Hopper", "g-3": "Noether"} {
		_, err := guests.Do(ctx, id, &hotelv1.Register{Name: name})
		require.NoError(t, err)
		_, err = guests.Do(ctx, id, &hotelv1.Register{})
		require.ErrorContains(t, err, name)
		s.awaitRows(finishedJobs, name, 1)
		for _, table := range tables {
			s.awaitRows(table, name, 1)
		}
	}

	// A receipt.
	s.dropLetter("guest/g-1")
	s.erase(ctx, "g-1")
	s.assertErased(tables, "Lovelace")

	// A handler. The dead job keeps its error until an operator has dealt with it.
	_, err = guests.Do(ctx, "g-2", &hotelv1.Note{})
	require.NoError(t, err)
	s.awaitRows("hotel_views.all_history_events", "Forgotten", 2)
	s.assertErased(tables[:3], "Hopper")
	dir, keyFile := newPaths(t)
	s.run("backup", dir, "--key-file", keyFile)
	s.dropLetter("guest/g-2")
	s.assertErased(tables, "Hopper")

	// A rebuild reads the messages from Kafka again.
	_, err = s.consumers().RebuildUnrecorded(ctx, operator.VersionRequest{Projection: "history"})
	require.NoError(t, err)
	s.awaitRows("(SELECT state FROM hotel_meta.versions WHERE consumer = 'history' AND version = 2)", "active", 1)
	s.awaitRows(refusals, "hotel.v1.Register", 3)
	tables[1] = "hotel_history_v2.eventless"
	s.assertErased(tables, "Lovelace", "Hopper")
	for _, table := range tables {
		assert.Equal(t, 1, s.countRows(table, "Noether"), "%s must keep the texts of other streams", table)
	}

	// The restored system gets the dead jobs of the backup again.
	restored := newSystem(t, "quoting")
	restored.run("restore", dir, "--key-file", keyFile)
	restored.start()
	restored.resume("letters")
	restored.awaitRows("hotel_views.all_history_events", "Forgotten", 2)
	restored.awaitRows("(SELECT stream FROM hotel_meta.jobs WHERE state = 'dead')", "guest/", 2)
	tables[1] = "hotel_history_v1.eventless"
	restored.assertErased(tables, "Lovelace", "Hopper")
}

func TestARestoredDatabaseLosesTheErasedTextsAgain(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := newSystem(t, "quoting")
	s.run("topology", "apply")
	s.start()

	tables := []string{finishedJobs, queuedJobs, "hotel_history_v1.eventless"}
	guests, err := cqrsflow.Client(s.app, quotingGuests)
	require.NoError(t, err)
	_, err = guests.Do(ctx, "g-4", &hotelv1.Register{Name: "Germain"})
	require.NoError(t, err)
	_, err = guests.Do(ctx, "g-4", &hotelv1.Register{})
	require.ErrorContains(t, err, "Germain")
	for _, table := range tables {
		s.awaitRows(table, "Germain", 1)
	}

	s.dropLetter("guest/g-4")
	s.stop()
	s.onStoppedDatabase("CREATE DATABASE DB_snapshot TEMPLATE DB")
	s.start()
	s.erase(ctx, "g-4")
	s.stop()

	s.onStoppedDatabase("DROP DATABASE DB WITH (FORCE)", "ALTER DATABASE DB_snapshot RENAME TO DB")
	for _, table := range tables {
		require.Equal(t, 1, s.countRows(table, "Germain"), "the snapshot has the text in %s", table)
	}

	s.start()
	s.awaitRows("hotel_views.all_history_events", "Forgotten", 1)
	s.assertErased(tables, "Germain")
}
