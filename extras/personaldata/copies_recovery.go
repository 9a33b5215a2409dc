package personaldata

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keyfile"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

const (
	// checkInterval is the time between two checks for missing keys.
	checkInterval = 2 * time.Second
	// searchAgainAfter is when the topic is searched again for keys that it did not have.
	searchAgainAfter = 10 * time.Minute
	// awaitTimeout limits one wait for the read model.
	awaitTimeout = time.Minute
	// firstSpanRecords is the number of records at the end of the topic that are searched first.
	firstSpanRecords = 10_000
	// rowsPerImport limits the keys in memory.
	rowsPerImport = 50_000
)

// keyRecovery copies missing keys from the topic to PostgreSQL. Several processes may run it at the same time. All
// fields are required.
//
// The read model of package erasure notices the missing keys. Its checkpoint is written after the keys of the events
// that it has passed. So a database that has lost a key has also lost that checkpoint, and the event is applied again.
type keyRecovery struct {
	Client *kgo.Client
	Topic  string
	Keys   *keystore.Store
	Index  erasure.Store
	// AwaitIndex returns when the read model has applied the events that the log contains now.
	AwaitIndex func(context.Context) error
	Log        *slog.Logger
}

// Run recovers keys until ctx ends, and then returns nil.
func (r keyRecovery) Run(ctx context.Context) error {
	var notFound int64 // the number of keys that the last search has not found
	var searchedAt time.Time
	for backoff.Sleep(ctx, checkInterval) == nil {
		missing, err := r.Index.CountMissing(ctx)
		isNew := missing != notFound || time.Since(searchedAt) > searchAgainAfter
		if err != nil || missing == 0 || !isNew { // Other components report that PostgreSQL is unavailable.
			continue
		}

		remaining, err := r.recoverMissing(ctx)
		if err != nil {
			if ctx.Err() == nil {
				r.Log.Warn("cannot recover the missing keys of personal data; trying again", "error", err)
			}

			continue
		}

		notFound = remaining
		searchedAt = time.Now()
		if remaining > 0 {
			r.Log.Error("keys of personal data are missing, and Kafka has no usable copies: see "+
				"docs/runbook/missing-keys.md", "keys", remaining)
		}
	}

	return nil
}

// recoverMissing searches the topic from its end, in growing spans, and returns the number of keys that remain missing.
func (r keyRecovery) recoverMissing(ctx context.Context) (remaining int64, err error) {
	incarnation, err := pg.Incarnation(ctx, r.Index.DB)
	if err != nil {
		return 0, err
	}

	// The read model must know all erasures first. A recovered key would otherwise reveal erased data for a while.
	awaitCtx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	if err := r.AwaitIndex(awaitCtx); err != nil {
		return 0, err
	}

	starts, err := partitionlog.Starts(ctx, kadm.NewClient(r.Client), 0, r.Topic)
	if err != nil {
		return 0, err
	}

	ends, err := partitionlog.Ends(ctx, kadm.NewClient(r.Client), 0, r.Topic)
	if err != nil {
		return 0, err
	}

	span := partitionlog.Span{Topic: r.Topic, From: ends[r.Topic]}
	for size := int64(firstSpanRecords); ; size *= 2 {
		remaining, err := r.Index.PruneMissing(ctx)
		if err != nil || remaining == 0 || span.From <= starts[r.Topic] {
			return remaining, err
		}

		span.To = span.From
		span.From = max(span.To-size, starts[r.Topic])
		if err := r.recoverFrom(ctx, span, incarnation); err != nil {
			return 0, err
		}
	}
}

// recoverFrom imports the missing keys in a span of the topic. It ignores the copies that it cannot use, such as those
// under a wrapping key that has been removed. Their keys remain missing, and are reported.
func (r keyRecovery) recoverFrom(ctx context.Context, span partitionlog.Span, incarnation string) error {
	rows := map[encryption.KeyID]keystore.Row{}
	err := partitionlog.Read(ctx, r.Client, span, nil, func(record *kgo.Record) error {
		if row, err := keyfile.UnmarshalRow(record.Value); err == nil && r.canUnwrap(&row) {
			rows[row.ID] = row
		}

		if len(rows) < rowsPerImport {
			return nil
		}

		defer clear(rows)
		return r.importMissing(ctx, rows, incarnation)
	})
	if err != nil {
		return err
	}

	return r.importMissing(ctx, rows, incarnation)
}

func (r keyRecovery) canUnwrap(row *keystore.Row) bool {
	if !row.IsLive() {
		return true
	}

	_, err := r.Keys.Wrapper().Unwrap(row.ID, row.WrappingKey, row.Wrapped)
	return err == nil
}

// importMissing imports those of the copies that events need and that PostgreSQL lacks. It applies the recorded
// erasures to them in the same transaction. incarnation identifies the database in which the read model knew all
// erasures.
func (r keyRecovery) importMissing(
	ctx context.Context, copies map[encryption.KeyID]keystore.Row, incarnation string,
) error {
	ids, err := r.Index.SelectMissing(ctx, slices.Collect(maps.Keys(copies)))
	if err != nil || len(ids) == 0 {
		return err
	}

	rows := make([]keystore.Row, len(ids))
	for i, id := range ids {
		rows[i] = copies[id]
	}

	err = r.Keys.InTransaction(ctx, func(tx pgx.Tx) error {
		current, err := pg.Incarnation(ctx, tx)
		if err != nil {
			return err
		}
		if current != incarnation {
			return errors.New("PostgreSQL has restarted or failed over, and may have lost erasures")
		}

		return r.Index.AddWithErasures(ctx, tx, ids, func() error {
			_, err := r.Keys.Import(ctx, tx, rows)
			return err
		})
	})
	if err == nil {
		r.Log.Warn("PostgreSQL had lost keys of personal data; recovered them from their copies in Kafka",
			"keys", len(rows))
	}

	return err
}
