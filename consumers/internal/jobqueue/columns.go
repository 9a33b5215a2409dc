package jobqueue

import (
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// These lists of columns belong to subjectFields and rowFields.
const (
	subjectColumns = `input, source, log, stream_key, type, command_id, partition, "offset"`
	rowColumns     = subjectColumns + `, order_key, key, record, read_again, state, needs_review, attempts, error, since,
		created_at`
)

func subjectFields(s *jobs.Subject) []any {
	return []any{&s.Input, &s.Source, &s.Log, &s.Stream, &s.Type, &s.CommandID, &s.Partition, &s.Offset}
}

func rowFields(r *jobs.Row) []any {
	return append(subjectFields(&r.Subject), &r.OrderKey, &r.Key, (*[]byte)(&r.Record), &r.ReadAgain, &r.State,
		&r.NeedsReview, &r.Attempts, &r.Error, &r.Since, &r.CreatedAt)
}

// givenRows is a table of the rows in the parameters $3 and following, which Shard.argumentsOf returns.
const (
	givenColumns = rowColumns + `, id, tenant, stream, due_at`
	givenRows    = `unnest($3::text[], $4::text[], $5::text[], $6::text[], $7::text[], $8::text[], $9::integer[],
		$10::bigint[], $11::text[], $12::text[], $13::bytea[], $14::boolean[], $15::text[], $16::boolean[],
		$17::integer[], $18::text[], $19::timestamptz[], $20::timestamptz[], $21::text[], $22::text[], $23::text[],
		$24::timestamptz[]) WITH ORDINALITY AS given (` + givenColumns + `, number)`
)

// argumentsOf returns the shard's name, its consumer, and the arrays of givenRows.
func (s Shard) argumentsOf(rows []jobs.Row) []any {
	return []any{
		s.name,
		s.consumer,
		column(rows, func(r *jobs.Row) string { return r.Input }),
		column(rows, func(r *jobs.Row) string { return r.Source }),
		column(rows, func(r *jobs.Row) string { return r.Log }),
		column(rows, func(r *jobs.Row) string { return string(r.Stream) }),
		column(rows, func(r *jobs.Row) string { return r.Type }),
		column(rows, func(r *jobs.Row) string { return r.CommandID }),
		column(rows, func(r *jobs.Row) int32 { return r.Partition }),
		column(rows, func(r *jobs.Row) int64 { return r.Offset }),
		column(rows, orderKeyOf),
		column(rows, func(r *jobs.Row) string { return r.Key }),
		column(rows, func(r *jobs.Row) []byte { return r.Record }),
		column(rows, func(r *jobs.Row) bool { return r.ReadAgain }),
		column(rows, func(r *jobs.Row) string { return string(r.State) }),
		column(rows, func(r *jobs.Row) bool { return r.NeedsReview }),
		column(rows, func(r *jobs.Row) int32 { return int32(r.Attempts) }),
		column(rows, func(r *jobs.Row) string { return r.Error }),
		column(rows, func(r *jobs.Row) time.Time { return r.Since }),
		column(rows, func(r *jobs.Row) time.Time { return r.CreatedAt }),
		column(rows, s.idOf),
		column(rows, func(r *jobs.Row) string { return r.Address().Tenant }),
		column(rows, (*jobs.Row).StreamName),
		column(rows, dueAtOf),
	}
}

func column[Row, Value any](rows []Row, valueOf func(*Row) Value) []Value {
	values := make([]Value, len(rows))
	for i := range rows {
		values[i] = valueOf(&rows[i])
	}

	return values
}

func (s Shard) idOf(r *jobs.Row) string { return string(jobs.NewID(s.consumer, r.Input)) }

func orderKeyOf(r *jobs.Row) string { return r.OrderKey }

func dueAtOf(r *jobs.Row) pgtype.Timestamptz {
	if r.RetryAt.IsZero() {
		return pgtype.Timestamptz{InfinityModifier: pgtype.NegativeInfinity, Valid: true}
	}

	return pgtype.Timestamptz{Time: r.RetryAt, Valid: true}
}
