package accountdb

import (
	"context"
	"time"
)

const claimRequestSQL = `INSERT INTO {accounts}.responses AS r (id, expires_at) VALUES ($1, $3)
	ON CONFLICT (id) DO UPDATE SET sealed = NULL, expires_at = $3 WHERE r.expires_at <= $2`

// ClaimRequest reserves the handling of a request for some time. If the request has already been claimed, it returns
// the saved response instead, or "" if there is none yet.
func (s *Store) ClaimRequest(
	ctx context.Context, id []byte, lifetime time.Duration,
) (isClaimed bool, sealed string, err error) {
	now := s.decisionTime(time.Now(), time.Time{})
	rows, err := s.exec(ctx, claimRequestSQL, id, now, now.Add(lifetime))
	if err != nil || rows > 0 {
		return err == nil, "", classifyError(err)
	}

	err = s.pool.QueryRow(ctx, "SELECT coalesce((SELECT sealed FROM {accounts}.responses WHERE id = $1), '')", id).
		Scan(&sealed)
	return false, sealed, classifyError(err)
}

// SaveResponse stores the response to a claimed request for some time.
func (s *Store) SaveResponse(ctx context.Context, id []byte, sealed string, lifetime time.Duration) error {
	expires := s.decisionTime(time.Now(), time.Time{}).Add(lifetime)
	_, err := s.exec(ctx, "UPDATE {accounts}.responses SET sealed = $2, expires_at = $3 WHERE id = $1",
		id, sealed, expires)
	return classifyError(err)
}

// ReleaseRequest ends the claim of a request that has failed, so that it can be handled again.
func (s *Store) ReleaseRequest(ctx context.Context, id []byte) error {
	_, err := s.exec(ctx, "DELETE FROM {accounts}.responses WHERE id = $1", id)
	return classifyError(err)
}
