-- +goose Up
-- The responses to recent requests with an idempotency key. id is a keyed hash of the request. sealed is NULL while the
-- request is being handled. It is encrypted with a key that is derived from the request, which is not stored.
CREATE TABLE responses (
	id         bytea PRIMARY KEY,
	sealed     text,
	expires_at timestamptz NOT NULL
);
