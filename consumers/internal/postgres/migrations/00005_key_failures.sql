-- +goose Up

-- failed_at is when the last call for the event has failed, or NULL if the event is untried. continuations counts the
-- calls that have returned consumers.Continue.
ALTER TABLE waiting
    ADD failed_at     timestamptz,
    ADD continuations bigint NOT NULL DEFAULT 0;

-- The events of each key, in the order in which they are probed.
CREATE INDEX waiting_probes ON waiting (consumer, aggregate, partition, key, failed_at, "offset" DESC)
    WHERE due_at IS NOT NULL;

-- The failures of a key since its last success. streams contains the first three streams whose untried events have
-- failed, and since is when the last of them was added. failed_at is the time of the last failure, and
-- untried_failed_at that of the last failure of an untried event.
CREATE TABLE key_failures (
    consumer          text        NOT NULL,
    version           integer     NOT NULL,
    aggregate         text        NOT NULL,
    source            text        NOT NULL,
    partition         integer     NOT NULL,
    key               text        NOT NULL,
    streams           text[]      NOT NULL,
    failing           boolean     NOT NULL GENERATED ALWAYS AS (cardinality(streams) >= 3) STORED,
    since             timestamptz NOT NULL,
    probes            integer     NOT NULL DEFAULT 0,
    failed_at         timestamptz NOT NULL,
    untried_failed_at timestamptz NOT NULL,
    PRIMARY KEY (consumer, aggregate, partition, key)
);
CREATE INDEX key_failures_failing ON key_failures (consumer, aggregate, partition) WHERE failing;
