-- +goose Up
-- The table is unlogged, so that a request does not wait for the disk, and so that the counters reach neither the WAL
-- archive nor a standby. After a crash or a failover, the table is empty.
CREATE UNLOGGED TABLE counters (
	key        bytea PRIMARY KEY,
	requests   bigint NOT NULL,
	expires_at timestamptz NOT NULL
);
