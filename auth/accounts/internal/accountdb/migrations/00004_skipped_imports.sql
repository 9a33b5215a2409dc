-- +goose Up
-- The IDs of imported lines whose address already had an account. A row stays when the user is erased, so that a
-- repeated import recognizes the user. It has no personal data.
CREATE TABLE skipped_imports (
	id      text PRIMARY KEY,
	user_id text NOT NULL
);
