package erasure

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Target selects personal data of one tenant: that of a subject in all streams, or that of all subjects in one stream.
type Target struct {
	// Tenant is empty for the streams that belong to no tenant.
	Tenant string
	// Either Subject is set, or Aggregate and Stream are.
	Subject   string
	Aggregate string
	Stream    event.StreamID
	// Types restricts a Subject to the streams of some aggregate types. If it is empty, all types count.
	Types []string
}

// Stream describes the personal data of a Target in one stream.
type Stream struct {
	Aggregate string
	ID        event.StreamID
	// Keys are the keys that are not erased. ErasedKeys counts the others.
	Keys       []encryption.KeyID
	ErasedKeys int
	// LacksForgotten is true if keys are erased, but the read model has no Forgotten event for them. A restore or a
	// recovery has then lost that event, or the stream does not exist.
	LacksForgotten bool
	// RetainedKeys are the erased keys that have not been destroyed yet. RetainedUntil is when the last of them
	// expires, or nil.
	RetainedKeys  []encryption.KeyID
	RetainedUntil *time.Time
	// ServesEffects is true if consumers with effects can use a retained key. AwaitsSearch is true if the values of
	// such a key have not been searched for yet, and MissedSearch if a key is gone without that search.
	ServesEffects, AwaitsSearch, MissedSearch bool
	// ReadableIn contains the names of the fields in which the values of erased keys are still readable.
	ReadableIn []string
	// Unencrypted counts the events whose personal fields are clear text in the log. MissingKeys counts the keys that
	// events refer to, but that have no row. Unforgotten counts the events of both kinds that no Forgotten event
	// follows.
	Unencrypted, MissingKeys, Unforgotten int
	// ErasedAt is the recorded time of the last Forgotten event that has erased any of this data, or nil.
	ErasedAt *time.Time
	// Version, Partition and Offset locate the stream's last Forgotten event for the target. Version is 0 if the read
	// model has no such event.
	Version   event.Version
	Partition int32
	Offset    int64
}

// HasData reports whether the stream has data that is not erased.
func (s Stream) HasData() bool { return len(s.Keys) > 0 || s.Unforgotten > 0 }

// Store queries the read model and the table of keys. It is safe for concurrent use.
type Store struct{ DB pg.DB }

// Identify returns a text that changes when the server restarts, crashes or fails over, or when the database is created
// again.
func (s Store) Identify(ctx context.Context) (identity string, err error) {
	identity, err = pg.Incarnation(ctx, s.DB)
	return identity, readstore.StoreError(ctx, "identify the database", err)
}

// Streams returns the streams that have or had personal data of a target, ordered by aggregate type and ID.
func (s Store) Streams(ctx context.Context, target Target) ([]Stream, error) {
	selected := `tenant = $1 AND subject = $2`
	forTarget := `(f.subject IS NULL OR f.subject = $2)`
	wholeStream := `false`
	args := []any{target.Tenant, target.Subject}
	if target.Subject == "" {
		selected = `tenant = $1 AND aggregate = $2 AND stream = $3`
		forTarget = `true`
		wholeStream = selected
		args = []any{target.Tenant, target.Aggregate, string(target.Stream)}
	}

	// hasForgotten is keystore.IsCovered for a key that is erased. Its last term is for the keys that Store.Erase has
	// erased, whose versions and times can be wrong.
	const hasForgotten = `EXISTS (
		SELECT FROM {views}.all_personal_data_forgotten f
		WHERE (f.stream, f.aggregate, f.tenant) = (k.stream, k.aggregate, k.tenant)
			AND (f.subject IS NULL OR f.subject = k.subject)
			AND (k.version < f.version OR k.recorded_time < f.recorded_time OR k.erased_at = f.recorded_time))`

	rows, _ := s.DB.Query(ctx, `
		WITH keys AS (
			SELECT aggregate, stream, array_agg(id) FILTER (WHERE erased_at IS NULL) AS ids,
				count(erased_at) AS erased, max(erased_at) AS erased_at,
				bool_or(erased_at IS NOT NULL AND NOT `+hasForgotten+`) AS lacks_forgotten,
				array_agg(id) FILTER (WHERE `+keystore.IsRetained+`) AS retained,
				max(`+keystore.RetainedUntil+`) FILTER (WHERE `+keystore.IsRetained+`) AS retained_until,
				bool_or(`+keystore.IsRetained+` AND `+keystore.ServesEffects+`) AS serves_effects,
				bool_or(`+keystore.AwaitsSearch+`) AS awaits_search,
				bool_or(erased_at IS NOT NULL AND wrapped IS NULL AND readable_in IS NULL) AS missed_search,
				string_agg(DISTINCT nullif(array_to_string(readable_in, ' '), ''), ' ') AS readable_in
			FROM `+keystore.KeysTable(s.DB.Names)+` k WHERE `+selected+`
			GROUP BY aggregate, stream
		), keyless AS (
			SELECT aggregate, stream, version, subject, false AS is_encrypted
			FROM {views}.all_personal_data_unencrypted WHERE `+selected+`
			UNION ALL
			SELECT aggregate, stream, version, subject, true
			FROM {views}.all_personal_data_missing m WHERE `+selected+`
				AND NOT EXISTS (SELECT FROM `+keystore.KeysTable(s.DB.Names)+` k WHERE k.id = m.key_id)
		), keyless_events AS (
			SELECT e.*, (
				SELECT min(f.recorded_time) FROM {views}.all_personal_data_forgotten f
				WHERE (f.stream, f.aggregate, f.tenant) = (e.stream, e.aggregate, $1)
					AND f.version > e.version AND (f.subject IS NULL OR f.subject = e.subject)) AS forgotten_at
			FROM keyless e
		), keyless_streams AS (
			SELECT aggregate, stream, max(forgotten_at) AS forgotten_at,
				count(DISTINCT version) FILTER (WHERE NOT is_encrypted) AS unencrypted,
				count(*) FILTER (WHERE is_encrypted) AS missing,
				count(DISTINCT version) FILTER (WHERE forgotten_at IS NULL) AS unforgotten
			FROM keyless_events GROUP BY aggregate, stream
		), erased_streams AS (
			SELECT aggregate, stream, max(recorded_time) AS stream_erased_at
			FROM {views}.all_personal_data_forgotten WHERE `+wholeStream+` AND subject IS NULL
			GROUP BY aggregate, stream
		), streams AS (
			SELECT * FROM keys FULL JOIN keyless_streams USING (aggregate, stream)
				FULL JOIN erased_streams USING (aggregate, stream)
		)
		SELECT s.aggregate, s.stream, s.ids, coalesce(s.erased, 0), coalesce(s.lacks_forgotten, false),
			s.retained, s.retained_until, coalesce(s.serves_effects, false), coalesce(s.awaits_search, false),
			coalesce(s.missed_search, false), string_to_array(s.readable_in, ' '),
			coalesce(s.unencrypted, 0), coalesce(s.missing, 0), coalesce(s.unforgotten, 0),
			greatest(s.erased_at, s.forgotten_at, s.stream_erased_at),
			coalesce(latest.version, 0), coalesce(latest.partition, 0), coalesce(latest.event_offset, 0)
		FROM streams s LEFT JOIN LATERAL (
			SELECT * FROM {views}.all_personal_data_forgotten f
			WHERE (f.stream, f.aggregate, f.tenant) = (s.stream, s.aggregate, $1) AND `+forTarget+`
			ORDER BY f.version DESC LIMIT 1) latest ON true
		ORDER BY s.aggregate, s.stream`, args...)
	streams, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Stream])
	streams = slices.DeleteFunc(streams, func(stream Stream) bool {
		return len(target.Types) > 0 && !slices.Contains(target.Types, stream.Aggregate)
	})
	return streams, readstore.StoreError(ctx, "find the streams with personal data", err)
}

// Erase erases the given keys, unless they are erased already.
func (s Store) Erase(ctx context.Context, keys []encryption.KeyID, erasedAt time.Time) error {
	var batch pgx.Batch
	batch.Queue(keystore.Durable)
	batch.Queue(`UPDATE `+keystore.KeysTable(s.DB.Names)+` k SET `+keystore.SetErased("$2::timestamptz")+`
		WHERE id = ANY ($1::uuid[]) AND erased_at IS NULL`, keys, erasedAt)
	return readstore.StoreError(ctx, "erase keys of personal data", s.DB.SendBatch(ctx, &batch).Close())
}

// DestroyRetained destroys the retained keys among the given keys, if their values have been searched for.
func (s Store) DestroyRetained(ctx context.Context, keys []encryption.KeyID) error {
	var batch pgx.Batch
	batch.Queue(keystore.Durable)
	const selected = `id = ANY ($1::uuid[]) AND readable_in IS NOT NULL`
	batch.Queue(keystore.DestroyRetainedSQL(keystore.KeysTable(s.DB.Names), selected), keys)
	return readstore.StoreError(ctx, "destroy keys of personal data", s.DB.SendBatch(ctx, &batch).Close())
}

// HasOutdatedMarks reports whether the active version of the read model has applied events without looking for a field
// that is now marked as personal. Its index of unencrypted events is then incomplete, until it has been rebuilt.
func (s Store) HasOutdatedMarks(ctx context.Context, types []*aggregates.Type) (outdated bool, err error) {
	current := schemaOf(types)
	var typ eventType
	var indexed []string
	isNew := func(mark string) bool { return !slices.Contains(indexed, mark) }
	rows, _ := s.DB.Query(ctx, `SELECT aggregate, type, marks FROM {views}.all_personal_data_marks`)
	_, err = pgx.ForEachRow(rows, []any{&typ.aggregate, &typ.name, &indexed}, func() error {
		outdated = outdated || slices.ContainsFunc(current[typ].marks, isNew)
		return nil
	})
	return outdated, readstore.StoreError(ctx, "compare the personal fields with those of the read model", err)
}

// LostMarks returns the sorted names of the fields that another release has marked as personal, and that this release
// has without a mark. That happens after a rollback. This release neither encrypts nor clears these fields.
func (s Store) LostMarks(ctx context.Context) (fields []string, err error) {
	var mark string
	rows, _ := s.DB.Query(ctx, `SELECT DISTINCT unnest(marks) FROM {views}.all_personal_data_marks ORDER BY 1`)
	_, err = pgx.ForEachRow(rows, []any{&mark}, func() error {
		if field, lost := lostItsMark(mark); lost {
			fields = append(fields, field)
		}

		return nil
	})
	return fields, readstore.StoreError(ctx, "compare the personal fields with those of other releases", err)
}
