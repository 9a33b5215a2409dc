//go:build integration || full

package engine

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestOversizedBatchBecomesADeadLetter(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.cfg.Kafka = append([]kgo.Opt{kgo.MaxDecompressBatchBytes(8 << 10)}, f.Options...)
	f.write("a1")
	f.must(f.NewClient().ProduceSync(t.Context(), kgo.SliceRecord(make([]byte, 64<<10))).FirstErr())
	f.write("a2")
	f.start()

	f.awaitEffects("", "a1", "a2")
	letter := f.awaitStored(0, 1)[0]
	require.Contains(t, letter.Error, "the offsets 1 to 1 cannot be read: it has more than 8192 bytes")

	f.queue.Apply(jobs.Retry, letter)
	f.awaitStored(0, 1)
	require.Equal(t, []string{"a1", "a2"}, f.effectsOf(""), "a retry must not pass the batch to the handler")
}

func TestRecordOutlastsABrokenConnection(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	lookUp := map[string]func(context.Context) error{
		"terminated": func(ctx context.Context) error {
			_, err := f.db.Pool.Exec(ctx, `SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(10)`)
			return err
		},
		"cut":          func(context.Context) error { return io.ErrUnexpectedEOF },
		"unresponsive": func(context.Context) error { return context.DeadlineExceeded },
	}
	calls := map[string]*atomic.Int64{"terminated": {}, "cut": {}, "unresponsive": {}}
	f.cfg.Handle = func(ctx context.Context, record *kgo.Record) (Command, error) {
		if calls[string(record.Value)].Add(1) == 1 {
			return Command{}, fmt.Errorf("look up: %w", lookUp[string(record.Value)](ctx))
		}

		return echo(ctx, record)
	}
	f.write("terminated", "cut", "unresponsive")
	f.start()

	poll.Until(t, "a result for each record", func() bool {
		return len(f.effectsOf(""))+f.status().DeadLettered == 3
	})
	require.ElementsMatch(t, []string{"terminated", "cut", "unresponsive"}, f.effectsOf(""))
}

func TestTruncatedRecordBecomesADeadLetter(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.cfg.Handle = func(context.Context, *kgo.Record) (Command, error) { return Command{}, io.ErrUnexpectedEOF }
	f.write("a1")
	f.start()
	f.awaitStored(0, 1)
}

func TestLogContainsNothingFromRecords(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	logFile, err := os.Create(filepath.Join(t.TempDir(), "log"))
	f.must(err)
	defer logFile.Close()
	f.cfg.Log = slog.New(slog.NewTextHandler(logFile, &slog.HandlerOptions{Level: slog.LevelDebug}))
	f.cfg.Handle = func(_ context.Context, record *kgo.Record) (Command, error) {
		_, err := strconv.Atoi(string(record.Value))
		switch record.Offset {
		case 0:
			panic("unknown name " + string(record.Value))
		case 1:
			return Command{}, fmt.Errorf("unknown name %s", record.Value)
		default:
			return Command{}, fmt.Errorf("%w: %w", event.ErrUnavailable, err)
		}
	}
	for n := range 3 {
		f.Write(kgo.KeyStringRecord(fmt.Sprint("Lovelace-", n), "Lovelace"))
	}

	stop := f.start()
	records := f.awaitStored(1, 2)
	f.awaitProblem("strconv.Atoi")
	stop()

	logged, err := os.ReadFile(logFile.Name())
	f.must(err)
	require.NotContains(t, string(logged), "Lovelace")
	require.Contains(t, records[1].Error, "unknown name Lovelace", "the dead letter must keep the whole reason")
}
