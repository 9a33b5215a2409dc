package accountdb

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// staleRowRetention is how long sessions and sources are kept after their last change. No session lives longer
	// without a refresh, and no failure of a source counts longer.
	staleRowRetention = 24 * time.Hour
	// sessionAuditRetention is how long the audit has the beginning and end of a session. Users cause any number of
	// them.
	sessionAuditRetention = 90 * 24 * time.Hour
	// maxUnknownAddresses is the number of unknown addresses whose attempts are remembered. They are not forgotten with
	// time, because those of users are not either.
	maxUnknownAddresses = 100_000
)

// Prune deletes sessions and sources that no longer matter, what the audit has about old sessions, and the unknown
// addresses that were tried longest ago if there are too many.
func (s *Store) Prune(ctx context.Context) error {
	now := s.decisionTime(time.Now(), time.Time{})
	for _, table := range []string{"sessions", "sources"} {
		if _, err := s.exec(ctx, "DELETE FROM {accounts}."+table+" WHERE changed_at < $1",
			now.Add(-staleRowRetention)); err != nil {
			return classifyError(err)
		}
	}

	if _, err := s.exec(ctx, "DELETE FROM {accounts}.audit WHERE session_id IS NOT NULL AND at < $1",
		now.Add(-sessionAuditRetention)); err != nil {
		return classifyError(err)
	}

	_, err := s.exec(ctx,
		`DELETE FROM {accounts}.unknown WHERE id IN (SELECT id FROM {accounts}.unknown ORDER BY changed_at DESC OFFSET $1)`, maxUnknownAddresses)
	return classifyError(err)
}

// ReencryptSeeds replaces the encrypted seeds of second factors that were not encrypted with the current key. It
// returns how many. Afterwards, no user needs another key. reseal gets a user's ID and seed; an empty result leaves it
// as it is.
func (s *Store) ReencryptSeeds(
	ctx context.Context,
	current string,
	reseal func(id, seed string) string,
) (replaced int, err error) {
	type seed struct{ ID, Seed string }
	// CollectRows returns its error
	rows, _ := s.pool.Query(ctx,
		`SELECT id, state#>>'{totp,seed}' FROM {accounts}.users WHERE NOT starts_with(state#>>'{totp,seed}', $1)`,
		current+".")
	old, err := pgx.CollectRows(rows, pgx.RowToStructByPos[seed])
	if err != nil {
		return 0, classifyError(err)
	}

	for _, o := range old {
		next := reseal(o.ID, o.Seed)
		if next == "" {
			continue
		}

		// If the factor has been replaced since, nothing is updated.
		n, err := s.exec(ctx,
			`UPDATE {accounts}.users SET state = jsonb_set(state, '{totp,seed}', to_jsonb($3::text)) WHERE id = $1 AND state#>>'{totp,seed}' = $2`, o.ID, o.Seed, next)
		if err != nil {
			return replaced, classifyError(err)
		}

		replaced += int(n)
	}

	return replaced, nil
}
