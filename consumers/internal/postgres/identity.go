package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// renewalInterval is the time between two renewals of the Identity. A failover that loses less is no loss of the
// database.
const renewalInterval = 10 * time.Minute

// Identity distinguishes a database and its standbys from an empty or a restored one. It is the zero value if the
// database has no tables.
type Identity struct {
	// ID includes the OID of a table, which changes when a dump is restored.
	ID string
	// RenewedAt is the time of the last renewal, and SettledAt that of the renewal before it.
	RenewedAt, SettledAt time.Time

	isDue bool
}

// Identity returns the current identity.
func (s *Store) Identity(ctx context.Context) (identity Identity, err error) {
	err = s.pool.QueryRow(ctx, `SELECT id || '/' || tableoid, renewed_at, settled_at,
		extract(epoch FROM now() - renewed_at) > $1 FROM {meta}.identity`, renewalInterval.Seconds()).
		Scan(&identity.ID, &identity.RenewedAt, &identity.SettledAt, &identity.isDue)
	if errors.Is(err, pgx.ErrNoRows) || pg.IsMissing(pg.SQLState(err)) {
		return Identity{}, nil
	}

	return identity, s.wrapError("read the identity of the database", err)
}

// RenewIdentity renews the identity if that is due. Call it only after the identity has been compared with its copy.
func (s *Store) RenewIdentity(ctx context.Context, compared Identity) error {
	if !compared.isDue {
		return nil
	}

	_, err := s.pool.Exec(ctx, `UPDATE {meta}.identity SET settled_at = renewed_at, renewed_at = now()
		WHERE renewed_at = $1`, compared.RenewedAt)
	return s.wrapError("renew the identity of the database", err)
}
