package readstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// StreamPrefix stands for the events of a stream up to a version.
type StreamPrefix struct {
	Address event.Address
	Version event.Version
}

// VisitPrefixes calls visit with the events of some streams as the history has stored them, each stream's in order. It
// also reads deleted streams. An event has only the fields that a fold needs, and is valid only during its visit.
func VisitPrefixes(ctx context.Context, db pg.DB, prefixes []StreamPrefix, visit func(*event.Envelope) error) error {
	var aggregates, streams, tenants []string
	var versions []int64
	for _, prefix := range prefixes {
		aggregates = append(aggregates, prefix.Address.Aggregate)
		streams = append(streams, string(prefix.Address.Stream))
		tenants = append(tenants, prefix.Address.Tenant)
		versions = append(versions, int64(prefix.Version))
	}

	rows, _ := db.Query(ctx, `SELECT i, version, type, time, recorded_time, content_type, data
		FROM unnest($1::text[], $2::text[], $3::text[], $4::bigint[]) WITH ORDINALITY AS p (a, s, t, v, i),
		LATERAL (SELECT * FROM `+recordedEvents+`
			WHERE aggregate = a AND stream = s AND tenant = t AND version <= v ORDER BY version) AS e`,
		aggregates, streams, tenants, versions)
	var e event.Envelope
	var position int64
	columns := []any{&position, (*int64)(&e.Version), &e.Type, &e.Time, &e.RecordedTime, &e.ContentType, &e.Data}
	_, err := pgx.ForEachRow(rows, columns, func() error {
		own := prefixes[position-1].Address
		e.Tenant, e.Boundary = own.Tenant, own.Boundary
		e.Aggregate, e.Stream = own.Aggregate, own.Stream
		e.Time, e.RecordedTime = e.Time.UTC(), e.RecordedTime.UTC()
		return visit(&e)
	})
	return err
}
