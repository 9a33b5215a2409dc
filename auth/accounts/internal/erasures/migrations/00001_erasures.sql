-- +goose Up
CREATE TABLE erasures (
	user_id     text PRIMARY KEY,
	recorded_at timestamptz NOT NULL
);
