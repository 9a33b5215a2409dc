-- +goose Up

-- The jobs that subscribers have finished. jobs.Finished describes the columns.
CREATE TABLE finished_jobs (
    -- The table is a ring buffer: when the sequence has wrapped around, each new row replaces the oldest one.
    slot        integer PRIMARY KEY,
    id          text COLLATE "C" NOT NULL,
    consumer    text COLLATE "C" NOT NULL,
    input       text        NOT NULL,
    log         text        NOT NULL,
    stream_key  text        NOT NULL,
    tenant      text        NOT NULL,
    stream      text COLLATE "C" NOT NULL,
    type        text        NOT NULL,
    partition   integer     NOT NULL,
    "offset"    bigint      NOT NULL,
    read_again  boolean     NOT NULL,
    skipped     boolean     NOT NULL,
    attempts    integer     NOT NULL,
    error       text        NOT NULL,
    finished_at timestamptz NOT NULL
);
CREATE SEQUENCE finished_job_slots AS integer MAXVALUE 1000000 CYCLE OWNED BY finished_jobs.slot;

-- An error must not outlive its row in the planner's statistics.
ALTER TABLE finished_jobs ALTER error SET STATISTICS 0;

CREATE INDEX finished_jobs_by_time ON finished_jobs (finished_at);
CREATE INDEX finished_jobs_by_consumer ON finished_jobs (consumer, finished_at);
CREATE INDEX finished_jobs_by_stream ON finished_jobs (stream, finished_at);
CREATE INDEX finished_jobs_by_id ON finished_jobs (id);
