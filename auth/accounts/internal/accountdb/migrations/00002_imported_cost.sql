-- +goose Up
-- The algorithm and the parameters of an imported password hash, without its salt. It is NULL for other hashes.
ALTER TABLE users ADD imported_cost text GENERATED ALWAYS AS (
	substring(state->>'credential' FROM '^imported:([$]2.[$][0-9]+|[$]argon2[^$]*[$][^$]*[$][^$]*)')
) STORED;
CREATE INDEX ON users (imported_cost) WHERE imported_cost IS NOT NULL;
