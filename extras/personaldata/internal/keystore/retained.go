package keystore

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

const (
	// IsRetained is the SQL condition for retained keys. It is also the condition of the index keys_retained.
	IsRetained = `erased_at IS NOT NULL AND wrapped IS NOT NULL`
	// AwaitsSearch is the SQL condition for retained keys whose values have not been searched for. It is also the
	// condition of the index keys_unsearched.
	AwaitsSearch = IsRetained + ` AND readable_in IS NULL`
)

var retentionSQL = fmt.Sprintf(`interval '%d seconds'`, personal.KeyRetention/time.Second)

var (
	// ServesEffects is the SQL condition that the event of an erased key was younger than personal.KeyRetention at the
	// erasure. The time of the erasure comes from a processor, whose clock can be ahead.
	ServesEffects = `recorded_time > least(erased_at, now()) - ` + retentionSQL
	// RetainedUntil is the SQL expression for the time at which a retained key expires.
	RetainedUntil = `greatest(recorded_time + ` + retentionSQL + `, search_until)`
)

// SetErased returns the SQL assignments that erase and retain a key at the time that an SQL expression gives. The
// search has a day from now, not from that time, because a restored database applies old erasures again.
func SetErased(at string) string {
	return `erased_at = ` + at + `, search_until = now() + interval '1 day'`
}

// SetDestroyed is like SetErased, but never retains the key.
func SetDestroyed(at string) string {
	return `erased_at = ` + at + `, wrapped = NULL, wrapping_key = NULL`
}

// DestroyRetainedSQL returns the statement that destroys the retained keys that satisfy an SQL condition. table is the
// quoted name of the table of keys.
func DestroyRetainedSQL(table, condition string) string {
	// The locks have the same order as those of Findings.Queue.
	return `UPDATE ` + table + ` SET wrapped = NULL, wrapping_key = NULL WHERE id = ANY (ARRAY(
		SELECT id FROM ` + table + ` WHERE ` + IsRetained + ` AND ` + condition + ` ORDER BY id FOR UPDATE))`
}

// DestroyExpired destroys the retained keys whose events are at least personal.KeyRetention old at a time, unless the
// search still needs them.
func (s *Store) DestroyExpired(ctx context.Context, now time.Time) error {
	const hasExpired = `recorded_time <= $1 AND (search_until IS NULL OR search_until <= now())`
	_, err := s.execDurably(ctx, DestroyRetainedSQL(s.keys, hasExpired), now.Add(-personal.KeyRetention))
	return readstore.StoreError(ctx, "destroy expired keys of personal data", err)
}

// Findings contains the names of the fields in which the values of each key are still readable. A key with no names
// has been searched for, too.
type Findings map[encryption.KeyID][]string

// Queue adds the statement that adds the findings to those of the keys that satisfy an SQL condition. Findings are
// never removed, so concurrent searches cannot undo each other. table is the quoted name of the table of keys.
func (f Findings) Queue(batch *pgx.Batch, table, condition string) {
	var ids []encryption.KeyID
	var fields []string
	for id, names := range f {
		ids = append(ids, id)
		fields = append(fields, strings.Join(names, " ")) // PostgreSQL has no arrays of arrays with different lengths
	}

	// With a fixed order of the locks, concurrent searches cannot deadlock.
	batch.Queue(`SELECT FROM `+table+` WHERE id = ANY ($1::uuid[]) ORDER BY id FOR UPDATE`, ids)
	batch.Queue(`UPDATE `+table+` k SET search_until = NULL,
			readable_in = ARRAY(SELECT DISTINCT unnest(k.readable_in || string_to_array(found.fields, ' ')) ORDER BY 1)
		FROM unnest($1::uuid[], $2::text[]) AS found (id, fields) WHERE k.id = found.id AND `+condition, ids, fields)
}
