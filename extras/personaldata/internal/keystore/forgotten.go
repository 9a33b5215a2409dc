package keystore

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// IsCovered is the SQL condition that the Forgotten event f has to erase the key k. The subject of f is null if the
// event covers all subjects.
//
// The version alone would miss the keys of aborted transactions, and of events that a restored log lacks. The time
// alone would miss the events of the same command. Both are at least as high for all later events of the stream.
const IsCovered = `k.erased_at IS NULL AND (k.stream, k.aggregate, k.tenant) = (f.stream, f.aggregate, f.tenant)
	AND (f.subject IS NULL OR f.subject = k.subject)
	AND (k.version < f.version OR k.recorded_time < f.recorded_time)`

// erasuresTable is the table f of IsCovered, for the arguments that Erasures.columns returns.
const erasuresTable = `unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::timestamptz[])
	AS f (tenant, aggregate, stream, subject, version, recorded_time)`

// Erasures is a batch of Forgotten events. The zero value is empty.
type Erasures struct {
	tenants, aggregates, streams []string
	subjects                     []*string
	versions                     []int64
	times                        []time.Time
}

// Add adds a Forgotten event.
func (b *Erasures) Add(e *event.Envelope) error {
	var forgotten cqrsflowv1.Forgotten
	if err := codec.Unmarshal(e.ContentType, e.Data, &forgotten); err != nil {
		return fmt.Errorf("version %d of %s: %w", e.Version, e.Address(), err)
	}

	var subject *string
	if !forgotten.AllSubjects {
		if personal.CheckSubject(forgotten.Subject) != nil {
			return nil // no key has such a subject, and PostgreSQL may be unable to store it
		}

		subject = &forgotten.Subject
	}

	b.tenants = append(b.tenants, e.Tenant)
	b.aggregates = append(b.aggregates, e.Aggregate)
	b.streams = append(b.streams, string(e.Stream))
	b.subjects = append(b.subjects, subject)
	b.versions = append(b.versions, int64(e.Version))
	b.times = append(b.times, e.RecordedTime)
	return nil
}

// Len returns the number of events in the batch.
func (b *Erasures) Len() int { return len(b.versions) }

func (b *Erasures) columns() []any {
	return []any{b.tenants, b.aggregates, b.streams, b.subjects, b.versions, b.times}
}

// FindCovered adds the keys that erasures cover, but that have not been erased yet, to a set.
func (r *Reader) FindCovered(ctx context.Context, erasures *Erasures, set map[encryption.KeyID]bool) error {
	if !r.hasTables || erasures.Len() == 0 {
		return nil
	}

	sql := `SELECT k.id FROM ` + r.keys + ` k, ` + erasuresTable + ` WHERE ` + IsCovered
	return selectIDs(ctx, r.conn, set, sql, erasures.columns()...)
}

// DestroyCovered destroys the keys that erasures cover. Unlike the read model, it retains none of them.
func (s *Store) DestroyCovered(ctx context.Context, erasures *Erasures) error {
	if erasures.Len() == 0 {
		return nil
	}

	var batch pgx.Batch
	batch.Queue(Durable)
	batch.Queue(`SELECT set_config('enable_seqscan', 'off', true)`) // see Store.fetch
	batch.Queue(`UPDATE `+s.keys+` k SET `+SetDestroyed("f.recorded_time")+`
		FROM `+erasuresTable+` WHERE `+IsCovered, erasures.columns()...)
	return readstore.StoreError(ctx, "destroy keys of personal data", s.pool.SendBatch(ctx, &batch).Close())
}
