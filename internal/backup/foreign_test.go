//go:build integration || full

package backup

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// writeLines writes the lines to a temporary file and returns its path.
func writeLines(t *testing.T, lines ...string) string {
	path := filepath.Join(t.TempDir(), "events.jsonl")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}

	return path
}

func TestAWrongLineIsNamed(t *testing.T) {
	t.Parallel()
	l := newFixture(t, 1, saga.Parts(false))
	const good = `{"subject": "purse/a", "streamversion": 1, "type": "school.v1.Credited", "time": "2020-01-01T00:00:00Z", "data": {"amount": 1}}`
	for want, change := range map[string][2]string{
		"next version of purse/a is 2":         {": 2,", ": 3,"},
		"is 1, but":                            {": 2,", ": 1,"},
		"AGGREGATE/ID":                         {"purse/a", "a"},
		`no aggregate type "pures"`:            {"purse", "pures"},
		"a b":                                  {"purse/a", "purse/a b"},
		"does not know":                        {"Credited", "Credit"},
		`unknown field "version"`:              {"streamversion", "version"},
		"amuont":                               {"amount", "amuont"},
		`"time" is missing`:                    {`"time": "2020-01-01T00:00:00Z",`, ""},
		"in the future":                        {"2020", "2200"},
		"not a time with a zone":               {":00Z", ":00"},
		`"subject" cannot be a JSON number`:    {`"purse/a"`, "7"},
		`"data" is missing`:                    {`{"amount": 1}`, "null"},
		"unexpected EOF":                       {"}}", "}"},
		"more than one":                        {"}}", "}} {}"},
		"user:ID":                              {"{", `{"principal": "ada", `},
		"have none":                            {"{", `{"tenant": "acme", `},
		`metadata key "a b"`:                   {"{", `{"metadata": {"a b": "c"}, `},
		`"metadata.a" cannot be a JSON number`: {"{", `{"metadata": {"a": 1}, `},
	} {
		path := writeLines(t, good, "",
			strings.Replace(strings.Replace(good, ": 1,", ": 2,", 1), change[0], change[1], 1))
		if _, err := restore(t.Context(), l.System, Options{Path: path}); err == nil ||
			!strings.Contains(err.Error(), path+", line 3: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}

	l.assertRestoreFails(Options{Path: writeLines(t)}, event.ErrInvalid, "has no events")
	l.assertRestoreFails(Options{Path: writeLines(t, good), Increment: 1}, event.ErrInvalid, "no increments")
	l.assertRestoreFails(Options{
		Path: writeLines(t, strings.Replace(good, "{", `{"continued": true, `, 1)),
	}, event.ErrInvalid, "the last line")
}

// mailFixture is the saga with a subscriber, on a separate Kafka and database. The subscriber dead-letters debits of 4,
// and writes the amounts of other debits to sent.
type mailFixture struct {
	*fixture
	sent chan int32
	// queue is set by subscribe.
	queue enginetest.Queue
}

func newMailFixture(
	t *testing.T,
	server *pgserver.Server,
	name string,
	partitions int,
	settings ...string,
) *mailFixture {
	m := &mailFixture{sent: make(chan int32, 100)}
	m.fixture = newFixture(t, partitions, append(saga.Parts(false), subscriber.Part(subscriber.Spec{
		Name:    "mails",
		BeginAt: consumers.Start,
		On: []subscriber.Handler{
			subscriber.On(func(_ context.Context, _ *event.Recorded, e *schoolv1.Debited) error {
				if e.Amount == 4 {
					return consumers.DeadLetter(os.ErrInvalid)
				}

				m.sent <- e.Amount
				return nil
			}),
		},
	})), append(settings, "CQRSFLOW_POSTGRES_URL="+strings.Replace(server.URL(), "/cqrsflow?", "/"+name+"?", 1))...)
	return m
}

func (m *mailFixture) subscribe() (store *enginetest.Store, stop func()) {
	s := m.Program.Subscribers[0]
	store = enginetest.OpenStore(m.t, m.Settings.Postgres.URL, s.Projection.Model)
	base := enginetest.RunnerConfig{Client: m.kafka, Aggregates: m.Program.ByName(), Logger: m.Logger}
	runner, queue := enginetest.NewSubscriber(m.t, store, s.Projection, s.Spec, base)
	m.queue = queue
	return store, m.run(runner, nil)
}

func (m *mailFixture) expect(amounts ...int32) {
	m.t.Helper()
	poll.Until(m.t, "the mails are sent", func() bool { return len(m.sent) >= len(amounts) })
	for _, want := range amounts {
		if got := <-m.sent; got != want {
			m.t.Errorf("a mail about %d, want %d", got, want)
		}
	}
}

func TestWithPostgres(t *testing.T) {
	testmode.RequireServers(t)
	t.Parallel()
	server, err := pgserver.Start(t.Context(), pgserver.Config{
		DataDir: t.TempDir(),
		Logger:  slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	db, err := pgx.Connect(t.Context(), server.URL())
	if err == nil {
		defer db.Close(t.Context())
		_, err = db.Exec(t.Context(), "CREATE DATABASE other")
	}

	if err != nil {
		t.Fatal(err)
	}

	t.Run("the query of the documentation imports a table of events, without reactions or mails", func(t *testing.T) {
		m := newMailFixture(t, server, "other", 2)
		page := docpage.Read(t, "../../docs/guides/embedding.md#migrate-from-a-table-of-events")
		blocks := regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(page, -1)
		_, err := db.Exec(t.Context(),
			blocks[0][1]+`; INSERT INTO events (stream_type, stream_id, version, type, data, created_at)
			SELECT 'purse', 'p' || n / 4, n % 4 + 1, (ARRAY['WalletOpened', 'Debited', 'Transfer', 'Credited'])[n % 4 + 1],
				(ARRAY['{"balance": 10}', '{"amount": 3}', '{"to": "p0", "amount": 3}', '{"amount": 1}'])[n % 4 + 1]::jsonb,
				timestamptz '2020-01-01 00:00Z' + (ARRAY[0, 200, 100, 300])[n % 4 + 1] * interval '1 s' - n / 4 * interval '1 s' FROM generate_series(0, 39) n`)
		m.must(err)
		rows, _ := db.Query(t.Context(), strings.Replace(blocks[1][1], "depot.v1.", "school.v1.", 1))
		lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
		m.must(err)
		m.restore(Options{Path: filepath.Dir(writeLines(t, lines...))})
		all := m.events()
		if began := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC); len(all) != 40 ||
			all[2].Time != began.Add(100*time.Second) || all[2].RecordedTime != began.Add(200*time.Second) {
			t.Fatalf("%d events; the time that goes back: %+v", len(all), all[2])
		}

		slices.SortFunc(all, func(a, b event.Envelope) int {
			return int(int64(a.Partition-b.Partition)<<32 + a.Offset - b.Offset)
		})
		for i := 1; i < len(all); i++ {
			if all[i].Partition == all[i-1].Partition && all[i].RecordedTime.Before(all[i-1].RecordedTime) {
				t.Errorf("the recorded time goes back at %+v", all[i])
			}
		}

		m.startProcessor(t.TempDir())
		m.startReactor()
		m.subscribe()
		m.send("", "purse/p0", &schoolv1.Transfer{To: "p0", Amount: 7})
		m.expect(7)
		if credits := m.awaitEvents(11, &schoolv1.Credited{}); len(credits) != 11 ||
			fmt.Sprint(slices.Max(credits)) != "purse/p0/6" {
			t.Errorf("got the credits %q, want 11, up to purse/p0/6", credits)
		}
	})

	t.Run("events that a subscriber handles during the cut stay pending", func(t *testing.T) {
		testProgressDuringTheCut(t, server, db)
	})

	t.Run("a lost dead letter stays pending", func(t *testing.T) { testBackupAfterAFailover(t, server, db) })
	t.Run("a backup after a recovery", func(t *testing.T) { testBackupAfterARecovery(t, server, db) })

	t.Run("a drop outlasts Kafka and PostgreSQL", func(t *testing.T) { testRestoredDrop(t, server, db) })
	t.Run("merged partitions repeat no mails", func(t *testing.T) { testMergedPartitions(t, server, db) })

	t.Run("subscribers continue at their offsets after only Kafka was lost", func(t *testing.T) {
		live := newMailFixture(t, server, "cqrsflow", 2)
		dir := t.TempDir()
		live.startProcessor(t.TempDir())
		_, stop := live.subscribe()
		live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 1})
		live.send("", "purse/c", &schoolv1.Transfer{To: "a", Amount: 4})
		live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 2})
		live.expect(1, 2)
		live.awaitNoLag()
		stop()
		live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 3})
		live.take(dir)

		m := newMailFixture(t, server, "cqrsflow", 1)
		m.assertRestoreFails(Options{Path: dir}, event.ErrConfig, "--empty-read-models")
		m.restore(Options{Path: dir, EmptyReadModels: true})
		m.subscribe()
		m.expect(3)
		if letters := m.queue.List("mails", jobs.Dead); len(letters) != 1 || letters[0].Stream != "c" {
			t.Errorf("got %+v, want one dead letter of stream c", letters)
		}
	})
}
