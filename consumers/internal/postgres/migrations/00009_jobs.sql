-- +goose Up

-- The former tables name events by their offsets, so their rows cannot become jobs. A subscriber has no tables of its own.
-- +goose StatementBegin
DO $$ BEGIN
    IF EXISTS (
        SELECT FROM (SELECT consumer, version FROM waiting UNION SELECT consumer, version FROM dead_letters UNION SELECT consumer, version FROM dropped) work
        WHERE NOT EXISTS (SELECT FROM pg_tables WHERE tablename <> 'migrations'
            AND schemaname = format('%s%s_v%s', regexp_replace(current_schema(), 'meta$', ''), consumer, version))
    ) THEN
        RAISE 'subscribers have waiting, dead or dropped events of an earlier build: take a backup with that build, and restore it into an empty database';
    END IF;
END $$;
-- +goose StatementEnd

DROP TABLE waiting, key_failures;

-- The jobs of subscribers and inbound topics. Package jobqueue has the invariants, and jobs.Row describes most columns.
CREATE TABLE job_queue (
    id            text COLLATE "C" PRIMARY KEY,
    revision      uuid        NOT NULL DEFAULT gen_random_uuid(),
    consumer      text COLLATE "C" NOT NULL,
    shard         text COLLATE "C" NOT NULL,
    order_key     text COLLATE "C" NOT NULL,
    -- The order within order_key: the offset of an event, or the number of a record from job_positions.
    position      bigint      NOT NULL,
    input         text        NOT NULL,
    source        text        NOT NULL,
    log           text        NOT NULL,
    stream_key    text        NOT NULL,
    tenant        text        NOT NULL,
    stream        text        NOT NULL,
    type          text        NOT NULL,
    command_id    text        NOT NULL,
    partition     integer     NOT NULL,
    "offset"      bigint      NOT NULL,
    key           text COLLATE "C" NOT NULL,
    record        bytea,
    read_again    boolean     NOT NULL,
    state         text        NOT NULL CHECK (state IN ('waiting', 'dead', 'dropped')),
    needs_review  boolean     NOT NULL,
    attempts      integer     NOT NULL,
    error         text        NOT NULL,
    since         timestamptz NOT NULL,
    created_at    timestamptz NOT NULL,
    -- due_at is -infinity for a job that is due at once.
    due_at        timestamptz NOT NULL,
    is_next       boolean     NOT NULL DEFAULT false,
    throttled     boolean     NOT NULL DEFAULT false,
    -- running_until is set only while a call outlasts the beginning of a pause.
    running_until timestamptz,
    dropped_by    text,
    drop_reason   text
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 2000);
CREATE SEQUENCE job_positions;

-- Foreign records can contain personal data, which must not outlive them in the planner's statistics.
ALTER TABLE job_queue ALTER key SET STATISTICS 0, ALTER record SET STATISTICS 0, ALTER error SET STATISTICS 0;

CREATE INDEX job_queue_by_consumer ON job_queue (consumer, state, shard);
CREATE INDEX job_queue_waiting ON job_queue (order_key, position) WHERE state = 'waiting';
CREATE INDEX job_queue_dead ON job_queue (order_key, position) WHERE state = 'dead';
CREATE INDEX job_queue_due ON job_queue (shard, due_at, position) WHERE is_next AND NOT throttled;
CREATE INDEX job_queue_continued ON job_queue (shard, due_at) WHERE is_next AND NOT throttled AND attempts = 0 AND due_at > '-infinity';
CREATE INDEX job_queue_by_key ON job_queue (key, shard, throttled, due_at, position) WHERE is_next AND key <> '' AND source = 'events';

-- opened_at is when the key has last got first attempts, and probed_at when it has last got a retry.
CREATE TABLE failing_keys (
    shard     text COLLATE "C" NOT NULL,
    key       text COLLATE "C" NOT NULL,
    consumer  text        NOT NULL,
    since     timestamptz NOT NULL,
    opened_at timestamptz NOT NULL,
    probed_at timestamptz NOT NULL,
    probes    integer     NOT NULL DEFAULT 0,
    PRIMARY KEY (shard, key)
);

-- The only row has the ID of the last operation that has been applied to job_queue. Unlike an offset, the ID is also valid in a copy of the topic.
CREATE TABLE applied_operation (id text PRIMARY KEY);
INSERT INTO applied_operation VALUES ('');

-- docs/format/sql.md describes this view. The join keeps PostgreSQL from making it updatable, because changes must be recorded.
CREATE VIEW jobs AS
SELECT id, consumer,
    CASE WHEN state = 'waiting' AND NOT is_next AND source = 'events'
        AND position > (SELECT min(d.position) FROM job_queue d WHERE d.order_key = j.order_key AND d.state = 'dead')
    THEN 'blocked' ELSE state END AS state,
    tenant, stream, type, input, key, attempts, error, created_at, since,
    CASE WHEN is_next AND isfinite(due_at) THEN due_at END AS due_at,
    needs_review, dropped_by, drop_reason
FROM job_queue j, (SELECT) AS read_only;
