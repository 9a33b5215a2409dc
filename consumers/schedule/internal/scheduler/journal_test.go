//go:build integration || full

package scheduler

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
)

// memoryJournal is a Journal for tests without Kafka.
type memoryJournal struct{ times sync.Map }

func (j *memoryJournal) Read(_ context.Context, name string) (time.Time, error) {
	value, _ := j.times.Load(name)
	doneUntil, _ := value.(time.Time)
	return doneUntil, nil
}

func (j *memoryJournal) Write(_ context.Context, name string, doneUntil time.Time) error {
	j.times.Store(name, doneUntil.Truncate(time.Second))
	return nil
}

func TestLostProgressNeitherSkipsNorRepeatsOccurrences(t *testing.T) {
	table := Table(pgschema.Names{})
	for name, loss := range map[string]string{
		"a lost database":   `DELETE FROM ` + table,
		"an older database": `UPDATE ` + table + ` SET done_until = '2026-04-01T12:00:00Z'`,
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(t)
			s.setTime("2026-04-01T12:00:00Z")
			first := s.start("first", succeed)
			s.setTime("2026-04-03T12:00:00Z")
			require.NoError(t, first.Await(t.Context(), "job"))
			first.stop()

			conn, err := pgx.Connect(t.Context(), s.url)
			require.NoError(t, err)
			defer conn.Close(t.Context())
			_, err = conn.Exec(t.Context(), loss)
			require.NoError(t, err)

			s.setTime("2026-04-05T12:00:00Z")
			second := s.start("second", succeed)
			require.NoError(t, second.Await(t.Context(), "job"))
			second.stop()
			require.Len(t, s.runs, 4, "one run on each day from April 2 to 5")
		})
	}
}

func TestKafkaJournal(t *testing.T) {
	t.Parallel()
	client, err := kgo.NewClient(logtest.New(t, 1, "order").Client()...)
	require.NoError(t, err)
	defer client.Close()
	topics := []string{"cqrsflow.order.dead-letters"}
	journal := KafkaJournal{Admin: kadm.NewClient(client), Prefix: "cqrsflow", Topics: topics}

	doneUntil, err := journal.Read(t.Context(), "job")
	require.NoError(t, err)
	require.Zero(t, doneUntil, "the progress of a new schedule")

	for _, want := range []time.Time{time.Date(2026, 4, 1, 12, 0, 0, 0, time.UTC), {}} {
		require.NoError(t, journal.Write(t.Context(), "job", want))
		doneUntil, err = journal.Read(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, want, doneUntil)
	}
}
