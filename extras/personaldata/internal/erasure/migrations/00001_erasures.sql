-- +goose Up
-- One row for each Forgotten event. subject is null if the event covers all subjects.
CREATE TABLE forgotten (
    tenant        text COLLATE "C" NOT NULL,
    aggregate     text COLLATE "C" NOT NULL,
    stream        text COLLATE "C" NOT NULL,
    version       bigint NOT NULL,
    subject       text COLLATE "C",
    recorded_time timestamptz NOT NULL,
    partition     integer NOT NULL,
    event_offset  bigint NOT NULL,
    PRIMARY KEY (stream, aggregate, tenant, version)
);

-- One row for each event and subject whose personal fields are clear text in the log.
CREATE TABLE unencrypted (
    tenant    text COLLATE "C" NOT NULL,
    aggregate text COLLATE "C" NOT NULL,
    stream    text COLLATE "C" NOT NULL,
    version   bigint NOT NULL,
    subject   text COLLATE "C" NOT NULL,
    PRIMARY KEY (stream, aggregate, tenant, version, subject)
);

CREATE INDEX unencrypted_subject ON unencrypted (subject, tenant);

-- One row for each key that had no row in the table of keys when its event was applied. The key may have one by now.
CREATE TABLE missing (
    key_id    uuid PRIMARY KEY,
    tenant    text COLLATE "C" NOT NULL,
    aggregate text COLLATE "C" NOT NULL,
    stream    text COLLATE "C" NOT NULL,
    version   bigint NOT NULL,
    subject   text COLLATE "C" NOT NULL
);

CREATE INDEX missing_subject ON missing (subject, tenant);
CREATE INDEX missing_stream ON missing (stream, aggregate, tenant);

-- The personal fields that were looked for in the events of each type. A type has several rows if releases with
-- different marks have applied its events. digest is a hash of marks, which may be too long for an index.
CREATE TABLE marks (
    aggregate text COLLATE "C" NOT NULL,
    type      text COLLATE "C" NOT NULL,
    digest    bytea NOT NULL,
    marks     text[] NOT NULL,
    PRIMARY KEY (aggregate, type, digest)
);
