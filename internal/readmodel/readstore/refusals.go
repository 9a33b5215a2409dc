package readstore

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// UnverifiedMark precedes the tenant in the history of a command with wire.Outcome.TenantUnverified. No tenant's name
// can contain it, so no tenant sees that command.
const UnverifiedMark = "?"

// maxRefusalGroups limits Refusals.Groups.
const maxRefusalGroups = 50

// RefusalFilter selects commands that were refused. Empty texts and zero times select everything.
type RefusalFilter struct {
	// Aggregates are the names of the aggregate types, and Shared are those of them that have no tenants.
	Aggregates, Shared []string
	// Tenant selects among the streams of the other types, unless AllTenants is set.
	Tenant     string
	AllTenants bool
	// Sender is a principal, "reactor:<name>" or "anonymous". An ID without its kind selects all kinds.
	Sender, Code, Stream string
	// From is inclusive, and To is exclusive.
	From, To time.Time
	// Limit must be positive. Cursor comes from the previous page.
	Limit  int
	Cursor string
}

// Refusal is a command that was refused.
type Refusal struct {
	RefusalKey
	// Tenant can begin with UnverifiedMark.
	Tenant, Stream, CommandID, Command, Sender, Code, Message string
	Kind                                                      event.Kind
	Fields                                                    []event.FieldError
}

// RefusalKey identifies a refusal, and determines the order.
type RefusalKey struct {
	Time      time.Time
	Aggregate string
	Partition int32
	Offset    int64
}

// RefusalGroup counts the refusals of one sender with one code.
type RefusalGroup struct {
	Sender, Code string
	Count        int64
	Last         time.Time
}

// Refusals is a page of refusals, the latest first.
type Refusals struct {
	Page[Refusal]
	// Groups contains the largest groups among the latest MaxCounted matches. Only the first page has them.
	Groups []RefusalGroup
}

// senders returns the stored senders that the filter's Sender can stand for.
func (f RefusalFilter) senders() []string {
	kind, _, _ := strings.Cut(f.Sender, ":")
	if slices.Contains([]string{"user", "service", "reactor", "anonymous"}, kind) {
		return []string{f.Sender}
	}

	return []string{f.Sender, "user:" + f.Sender, "service:" + f.Sender, "reactor:" + f.Sender}
}

func (f RefusalFilter) conditions() *where {
	clause := &where{}
	clause.add("aggregate = ANY (?)", f.Aggregates)
	addIf := func(isSet bool, condition string, args ...any) {
		if isSet {
			clause.add(condition, args...)
		}
	}
	addIf(!f.AllTenants, "(tenant = ? OR aggregate = ANY (?))", f.Tenant, f.Shared)
	addIf(f.Sender != "", "sender = ANY (?)", f.senders())
	addIf(f.Code != "", "code = ?", f.Code)
	addIf(f.Stream != "", "stream = ?", f.Stream)
	addIf(!f.From.IsZero(), "recorded_time >= ?", f.From)
	addIf(!f.To.IsZero(), "recorded_time < ?", f.To)
	return clause
}

// Refusals returns a page of the commands that were refused. It returns ErrBadCursor for an invalid cursor.
func (h *History) Refusals(ctx context.Context, filter RefusalFilter) (result Refusals, err error) {
	clause := filter.conditions()
	if filter.Cursor == "" {
		result.Groups, err = h.groupRefusals(ctx, clause)
	} else {
		err = addRefusalCursor(clause, filter.Cursor)
	}
	if err != nil {
		return Refusals{}, err
	}

	sql := fmt.Sprintf(`SELECT recorded_time, aggregate, partition, outcome_offset,
			tenant, stream, command_id, coalesce(command, ''), sender, code, coalesce(message, ''), kind, fields
		FROM {views}.all_history_refusals %s ORDER BY 1 DESC, 2 DESC, 3 DESC, 4 DESC LIMIT %d`, clause, filter.Limit+1)
	rows, _ := h.pool.Query(ctx, sql, clause.args...)
	if result.Items, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Refusal]); err != nil {
		return Refusals{}, StoreError(ctx, "list the refused commands", err)
	}

	if len(result.Items) > filter.Limit {
		result.Items = result.Items[:filter.Limit]
		key, _ := json.Marshal(result.Items[filter.Limit-1].RefusalKey) // JSON can represent all recorded times
		result.Cursor = base64.RawURLEncoding.EncodeToString(key)
	}

	return result, nil
}

func addRefusalCursor(clause *where, text string) error {
	var key RefusalKey
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || json.Unmarshal(data, &key) != nil || key.Time.IsZero() || strings.ContainsRune(key.Aggregate, 0) {
		return ErrBadCursor
	}

	clause.add("(recorded_time, aggregate, partition, outcome_offset) < (?, ?, ?, ?)",
		key.Time, key.Aggregate, key.Partition, key.Offset)
	return nil
}

func (h *History) groupRefusals(ctx context.Context, clause *where) ([]RefusalGroup, error) {
	sql := fmt.Sprintf(`SELECT sender, code, count(*), max(recorded_time)
		FROM (SELECT sender, code, recorded_time FROM {views}.all_history_refusals %s
			ORDER BY recorded_time DESC LIMIT %d) AS latest
		GROUP BY 1, 2 ORDER BY 3 DESC, 1, 2 LIMIT %d`, clause, MaxCounted, maxRefusalGroups)
	rows, _ := h.pool.Query(ctx, sql, clause.args...)
	groups, err := pgx.CollectRows(rows, pgx.RowToStructByPos[RefusalGroup])
	return groups, StoreError(ctx, "count the refused commands", err)
}

// CountReactorRefusals returns how many commands of a reactor were refused since a time, up to MaxCounted. It leaves
// out the commands that have become dead letters.
func CountReactorRefusals(ctx context.Context, db pg.DB, reactor string, since time.Time) (count int, err error) {
	err = db.QueryRow(ctx, `SELECT count(*) FROM (SELECT FROM {views}.all_history_refusals
		WHERE reactor = $1 AND recorded_time >= $2 AND kind <> $3 AND NOT dead_lettered LIMIT $4) AS limited`,
		reactor, since, int(event.Rejected), MaxCounted).Scan(&count)
	return count, StoreError(ctx, "count the refused commands of "+reactor, err)
}

// ReactorRejections returns the commands of a reactor that their aggregates have rejected since a time, and have not
// accepted later. It returns the first rejection of each command, in order, without its message.
func ReactorRejections(ctx context.Context, db pg.DB, reactor string, since time.Time) ([]Refusal, error) {
	rows, _ := db.Query(ctx, `SELECT * FROM (
			SELECT DISTINCT ON (aggregate, stream, tenant, command_id) recorded_time, aggregate, partition, outcome_offset,
				tenant, stream, command_id, coalesce(command, ''), sender, code, '' AS message, kind,
				NULL::jsonb AS fields
			FROM {views}.all_history_refusals
			WHERE reactor = $1 AND recorded_time >= $2 AND kind = $3 AND NOT dead_lettered
			ORDER BY aggregate, stream, tenant, command_id, recorded_time
		) AS r WHERE NOT EXISTS (SELECT FROM {views}.all_history_events_with_deleted e
			WHERE (e.aggregate, e.stream, e.tenant, e.causation_id) = (r.aggregate, r.stream, r.tenant, r.command_id))
		ORDER BY 1, 2, 3, 4`, reactor, since, int(event.Rejected))
	rejections, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Refusal])
	return rejections, StoreError(ctx, "list the rejected commands of "+reactor, err)
}

// RejectionsInChains returns the commands with some origins that their aggregates have rejected, and have not accepted
// later.
func RejectionsInChains(ctx context.Context, db pg.DB, origins []string) ([]wire.Outcome, error) {
	rows, _ := db.Query(ctx, outcomeSelect+`{views}.all_history_outcomes_with_deleted r
		WHERE origin = ANY ($1) AND kind > 1 AND kind = $2 AND NOT dead_lettered
			AND NOT EXISTS (SELECT FROM {views}.all_history_events_with_deleted e
				WHERE (e.aggregate, e.stream, e.tenant, e.causation_id) =
					(r.aggregate, r.stream, r.tenant, r.command_id))`,
		origins, int(event.Rejected)) // "kind > 1" is the condition of the index
	rejections, err := pgx.CollectRows(rows, scanOutcome)
	return rejections, StoreError(ctx, "list the rejected commands of events", err)
}

// MaxCounted limits the refusals that are counted, so that a request does not read millions of rows.
const MaxCounted = 100_000
