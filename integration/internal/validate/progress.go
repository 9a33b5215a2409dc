package validate

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// Progress measures the progress of the roles of a system. It queries Kafka and PostgreSQL, so it also works while a
// role is dead. Some methods count offsets. Because of transaction markers and aborted records, there are at least as
// many offsets as records. A role that has processed fewer offsets than there are records has therefore not finished.
type Progress struct {
	target harness.Target
	admin  *kadm.Client
	sql    *pgxpool.Pool
}

// NewProgress connects to the servers. Close closes the connections.
func NewProgress(ctx context.Context, s *harness.System, admin *kadm.Client) (*Progress, error) {
	cfg, err := pgxpool.ParseConfig(s.Postgres)
	if err != nil {
		return nil, err
	}

	cfg.ConnConfig.RuntimeParams["search_path"] = s.SearchPath()
	sql, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}

	return &Progress{target: s.Target, admin: admin, sql: sql}, nil
}

// Close closes the connections.
func (p *Progress) Close() { p.sql.Close() }

// Ends returns the sum of the end offsets of the topics.
func (p *Progress) Ends(ctx context.Context, topics ...string) (int64, error) {
	return Ends(ctx, p.admin, p.target, topics...)
}

// Orders returns the exact number of events that the SQL read model of orders has applied.
func (p *Progress) Orders(ctx context.Context) (n int64, err error) {
	err = p.sql.QueryRow(ctx, `SELECT coalesce(sum(version), 0)::bigint FROM orders`).Scan(&n)
	return n, err
}

// Search returns the number of offsets that the search index has processed.
func (p *Progress) Search(ctx context.Context) (n int64, err error) {
	err = p.sql.QueryRow(ctx, `SELECT coalesce(sum(c.next_offset), 0)::bigint FROM checkpoints c
		JOIN consumers p ON p.consumer = c.consumer AND p.active_version = c.version
		WHERE c.consumer = 'orders_search'`).Scan(&n)
	return n, err
}

// Group returns the sum of the offsets that a consumer group has committed.
func (p *Progress) Group(ctx context.Context, group string) (n int64, err error) {
	offsets, err := p.admin.FetchOffsets(ctx, p.target.Prefix+"."+group)
	if err != nil {
		return 0, err
	}

	offsets.Each(func(o kadm.OffsetResponse) { n += max(0, o.At) })
	return n, nil
}
