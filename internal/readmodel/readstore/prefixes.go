package readstore

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// StreamPrefix stands for the events of a stream up to a version.
type StreamPrefix struct {
	Address event.Address
	Version event.Version
}

// VisitPrefixes calls visit with the events of some streams as the history has stored them, each stream's in order. It
// also reads deleted streams.
func VisitPrefixes(ctx context.Context, db pg.DB, prefixes []StreamPrefix, visit func(*event.Envelope) error) error {
	var aggregates, streams, tenants []string
	var versions []int64
	for _, prefix := range prefixes {
		aggregates = append(aggregates, prefix.Address.Aggregate)
		streams = append(streams, string(prefix.Address.Stream))
		tenants = append(tenants, prefix.Address.Tenant)
		versions = append(versions, int64(prefix.Version))
	}

	rows, _ := db.Query(ctx, eventSelect+`unnest($1::text[], $2::text[], $3::text[], $4::bigint[]) AS p (a, s, t, v),
		LATERAL (SELECT * FROM `+recordedEvents+`
			WHERE aggregate = a AND stream = s AND tenant = t AND version <= v ORDER BY version) AS e`,
		aggregates, streams, tenants, versions)
	defer rows.Close()
	for rows.Next() {
		var stored event.Envelope
		if err := scanEnvelope(rows, &stored); err != nil {
			return err
		}

		if err := visit(&stored); err != nil {
			return err
		}
	}

	return rows.Err()
}
