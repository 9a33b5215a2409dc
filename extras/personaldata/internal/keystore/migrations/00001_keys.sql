-- +goose Up
-- One row for each event and subject. docs/format/personal-data.md describes the columns.
CREATE TABLE keys (
    id            uuid PRIMARY KEY,
    version       bigint NOT NULL,
    recorded_time timestamptz NOT NULL,
    erased_at     timestamptz,
    tenant        text COLLATE "C" NOT NULL,
    aggregate     text COLLATE "C" NOT NULL,
    stream        text COLLATE "C" NOT NULL,
    subject       text COLLATE "C" NOT NULL,
    wrapping_key  text COLLATE "C",
    wrapped       bytea,
    CHECK ((wrapping_key IS NULL) = (wrapped IS NULL)),
    CHECK (erased_at IS NULL OR wrapped IS NULL)
);

CREATE INDEX keys_subject ON keys (subject, tenant);
CREATE INDEX keys_stream ON keys (stream, aggregate, tenant);

-- One row for each wrapping key that a process has had.
CREATE TABLE wrapping_keys (
    id          text COLLATE "C" PRIMARY KEY,
    fingerprint bytea NOT NULL
);
