package keystore

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// IsRetained is the SQL condition for retained keys. It is also the condition of the index keys_retained.
const IsRetained = `erased_at IS NOT NULL AND wrapped IS NOT NULL`

// SetErased returns the SQL assignments that erase the key k at the time that an SQL expression gives. The key is
// retained if its event is younger than personal.KeyRetention, and is destroyed otherwise.
func SetErased(at string) string {
	// The time of the erasure comes from a processor, whose clock can be ahead.
	isRecent := fmt.Sprintf("k.recorded_time > least(%s, now()) - interval '%d seconds'",
		at, personal.KeyRetention/time.Second)
	return `erased_at = ` + at + `,
		wrapped = CASE WHEN ` + isRecent + ` THEN k.wrapped END,
		wrapping_key = CASE WHEN ` + isRecent + ` THEN k.wrapping_key END`
}

// SetDestroyed is like SetErased, but never retains the key.
func SetDestroyed(at string) string {
	return `erased_at = ` + at + `, wrapped = NULL, wrapping_key = NULL`
}

// DestroyRetainedSQL returns the statement that destroys the retained keys that satisfy an SQL condition. table is the
// quoted name of the table of keys.
func DestroyRetainedSQL(table, condition string) string {
	return `UPDATE ` + table + ` SET wrapped = NULL, wrapping_key = NULL WHERE ` + IsRetained + ` AND ` + condition
}

// DestroyExpired destroys the retained keys whose events are at least personal.KeyRetention old at a time.
func (s *Store) DestroyExpired(ctx context.Context, now time.Time) error {
	_, err := s.execDurably(ctx, DestroyRetainedSQL(s.keys, `recorded_time <= $1`), now.Add(-personal.KeyRetention))
	return readstore.StoreError(ctx, "destroy expired keys of personal data", err)
}
