//go:build integration || full

package schedule

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestBackupAndRestore(t *testing.T) {
	testmode.RequireServers(t)
	run := func(context.Context, *cqrsflow.App, time.Time) error { return nil }
	program, err := app.NewProgram(cqrsflow.Aggregate(order.Aggregate),
		Part(Spec{Name: "fees", Cron: "@daily", Location: "UTC", Run: run}))
	if err != nil {
		t.Fatal(err)
	}

	servers := cqrsflowtest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(servers.Broker))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	system := app.BackupSystem{Program: program, Settings: &config.Settings{}, Client: client}
	system.Settings.Postgres.URL = servers.PostgresURL
	system.Settings.General.Prefix = "restored-" + strings.ToLower(rand.Text()[:8])
	journal := journalOf(program, system.Settings, client)
	if _, err := journal.Admin.CreateTopics(t.Context(), 1, 1, nil, journal.Topics...); err != nil {
		t.Fatal(err)
	}

	backup := program.Feature("schedule").Backup

	expectSaved := func(t *testing.T, want ...string) {
		t.Helper()
		var got []string
		err := backup.Save(t.Context(), system, func(value any) error {
			line, err := json.Marshal(value)
			got = append(got, string(line))
			return err
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	restore := func(t *testing.T, wantNote string, lines ...string) {
		t.Helper()
		notes, err := backup.Restore(t.Context(), system, func(yield func(json.RawMessage, error) bool) {
			for _, line := range lines {
				if !yield(json.RawMessage(line), nil) {
					return
				}
			}
		})
		if err != nil || len(notes) != 1 || !strings.Contains(notes[0], wantNote) {
			t.Fatalf("got the notes %q, %v, want one with %q", notes, err, wantNote)
		}
	}

	t.Run("a system that never ran has no progress", func(t *testing.T) { expectSaved(t) })

	t.Run("the progress survives", func(t *testing.T) {
		const line = `{"name":"fees","doneUntil":"2026-03-01T12:00:00Z","requestedAt":"2026-03-01T12:00:30Z",` +
			`"lastSuccess":"2026-03-01T00:00:00Z"}`
		restore(t, "every occurrence after 2026-03-01T12:00:00Z", line)
		expectSaved(t, line)

		inKafka, err := journal.Read(t.Context(), "fees")
		if err != nil || inKafka.Format(time.RFC3339) != "2026-03-01T12:00:00Z" {
			t.Errorf("Kafka has the progress %v, %v", inKafka, err)
		}
	})

	t.Run("a backup without progress removes that of a former system", func(t *testing.T) {
		restore(t, "is not in the backup")
		expectSaved(t)
	})
}
