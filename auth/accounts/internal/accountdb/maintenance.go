package accountdb

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// staleRowRetention is how long sources and ended sessions are kept after their last change. After this time, the
	// failed logins from a source (a network address) no longer count.
	staleRowRetention = 24 * time.Hour
	// maxUnknownAddresses is the number of e-mail addresses without an account whose login attempts are kept. The limit
	// is a count and not an age: the failures of real users never expire, so failures that expired would reveal that an
	// address has no account.
	maxUnknownAddresses = 100_000
)

// Prune deletes obsolete sessions (see pruneSessions), stale sources, and expired notices and responses. If there are
// too many unknown addresses, it also deletes the least recently tried addresses.
func (s *Store) Prune(ctx context.Context) error {
	now := s.decisionTime(time.Now(), time.Time{})
	if err := s.pruneSessions(ctx, now); err != nil {
		return classifyError(err)
	}

	_, err := s.exec(ctx, "DELETE FROM {accounts}.sources WHERE changed_at < $1", now.Add(-staleRowRetention))
	if err != nil {
		return classifyError(err)
	}

	_, err = s.exec(ctx, "DELETE FROM {accounts}.notices WHERE created_at < $1", now.Add(-noticeRetention))
	if err != nil {
		return classifyError(err)
	}

	_, err = s.exec(ctx, "DELETE FROM {accounts}.responses WHERE expires_at < $1", now)
	if err != nil {
		return classifyError(err)
	}

	_, err = s.exec(ctx,
		`DELETE FROM {accounts}.unknown
		WHERE id IN (SELECT id FROM {accounts}.unknown ORDER BY changed_at DESC OFFSET $1)`,
		maxUnknownAddresses)
	return classifyError(err)
}

// ReencryptSeeds replaces every second-factor seed that is not encrypted with the current key, and returns the number
// of replaced seeds. Afterwards, the replaced seeds no longer need an older key. The reencrypt callback receives a
// user's ID and encrypted seed, and returns the new value, or "" to leave the seed unchanged.
func (s *Store) ReencryptSeeds(
	ctx context.Context,
	currentKeyID string,
	reencrypt func(id, seed string) string,
) (replaced int, err error) {
	type seed struct{ ID, Seed string }
	// CollectRows returns the error of Query.
	rows, _ := s.pool.Query(ctx,
		`SELECT id, state#>>'{totp,seed}' FROM {accounts}.users WHERE NOT starts_with(state#>>'{totp,seed}', $1)`,
		currentKeyID+".")
	outdated, err := pgx.CollectRows(rows, pgx.RowToStructByPos[seed])
	if err != nil {
		return 0, classifyError(err)
	}

	for _, stored := range outdated {
		reencrypted := reencrypt(stored.ID, stored.Seed)
		if reencrypted == "" {
			continue
		}

		// If the factor has been replaced since, nothing is updated.
		updated, err := s.exec(ctx,
			`UPDATE {accounts}.users SET state = jsonb_set(state, '{totp,seed}', to_jsonb($3::text))
			WHERE id = $1 AND state#>>'{totp,seed}' = $2`,
			stored.ID, stored.Seed, reencrypted)
		if err != nil {
			return replaced, classifyError(err)
		}

		replaced += int(updated)
	}

	return replaced, nil
}
