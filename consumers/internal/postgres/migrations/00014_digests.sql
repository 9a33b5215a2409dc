-- +goose Up

-- What each of the latest executables has computed from a sample of events (package versioncheck).
CREATE TABLE digests (
    executable  text        PRIMARY KEY,
    recorded_at timestamptz NOT NULL DEFAULT now(),
    recording   jsonb       NOT NULL
);
