-- +goose Up
-- The erasures that the log may lack after a restore or a recovery. subject is empty for all subjects of the stream.
CREATE TABLE lost_erasures (
    tenant    text COLLATE "C" NOT NULL,
    aggregate text COLLATE "C" NOT NULL,
    stream    text COLLATE "C" NOT NULL,
    subject   text COLLATE "C" NOT NULL,
    erased_at timestamptz NOT NULL,
    PRIMARY KEY (stream, aggregate, tenant, subject)
);
