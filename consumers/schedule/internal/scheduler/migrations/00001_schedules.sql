-- +goose Up
-- One row per schedule. docs/format/schedules.md describes the columns.
CREATE TABLE schedules (
    name         text COLLATE "C" PRIMARY KEY,
    revision     text NOT NULL,
    done_until   timestamptz NOT NULL,
    requested_at timestamptz,
    last_success timestamptz,
    attempts     integer NOT NULL DEFAULT 0,
    last_error   text NOT NULL DEFAULT '',
    retry_at     timestamptz,
    lease        text NOT NULL DEFAULT '',
    lease_owner  text NOT NULL DEFAULT '',
    lease_until  timestamptz,
    running_at   timestamptz
);
