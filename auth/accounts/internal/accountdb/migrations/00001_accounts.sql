-- +goose Up
CREATE TABLE users (
	id         text PRIMARY KEY,
	version    bigint NOT NULL,
	changed_at timestamptz NOT NULL,
	state      jsonb NOT NULL,
	email      text GENERATED ALWAYS AS (state->>'email') STORED NOT NULL UNIQUE
);

-- Attempts at accounts that do not exist, by a keyed hash of the address.
CREATE TABLE unknown (
	id         text PRIMARY KEY,
	version    bigint NOT NULL,
	changed_at timestamptz NOT NULL,
	state      jsonb NOT NULL
);

CREATE TABLE sources (
	id         text PRIMARY KEY,
	version    bigint NOT NULL,
	changed_at timestamptz NOT NULL,
	state      jsonb NOT NULL
);

CREATE TABLE sessions (
	id         text PRIMARY KEY,
	version    bigint NOT NULL,
	changed_at timestamptz NOT NULL,
	state      jsonb NOT NULL,
	user_id    text GENERATED ALWAYS AS (state->>'user') STORED NOT NULL REFERENCES users ON DELETE CASCADE
);
CREATE INDEX ON sessions (user_id);

-- What Kafka does not know yet. Only the latest version of each user counts.
CREATE TABLE outbox (
	user_id text PRIMARY KEY,
	version bigint NOT NULL,
	roles   text[] NOT NULL,
	erased  boolean NOT NULL
);

-- Who has changed what. It has no personal data, and stays when a user is erased. Rows with a session go after 90 days.
CREATE TABLE audit (
	at         timestamptz NOT NULL,
	user_id    text NOT NULL,
	session_id text,
	event      text NOT NULL,
	changed_by text NOT NULL
);
CREATE INDEX ON audit (user_id, at);
CREATE INDEX ON audit (at) WHERE session_id IS NOT NULL;
