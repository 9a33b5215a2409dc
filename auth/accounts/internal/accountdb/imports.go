package accountdb

import "context"

// UserOfImport returns the ID of the user for whom a line of an import stands. That is the line's own ID, unless
// SkipImport has recorded another.
func (s *Store) UserOfImport(ctx context.Context, lineID string) (userID string, err error) {
	err = s.pool.QueryRow(ctx,
		"SELECT coalesce((SELECT user_id FROM {accounts}.skipped_imports WHERE id = $1), $1)", lineID).Scan(&userID)
	return userID, classifyError(err)
}

const skipImportSQL = "INSERT INTO {accounts}.skipped_imports (id, user_id) VALUES ($1, $2) ON CONFLICT DO NOTHING"

// SkipImport records that a line of an import stands for an existing user with another ID.
func (s *Store) SkipImport(ctx context.Context, lineID, userID string) error {
	_, err := s.exec(ctx, skipImportSQL, lineID, userID)
	return classifyError(err)
}
