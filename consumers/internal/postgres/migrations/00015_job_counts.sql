-- +goose Up

-- The jobs are counted every second, so the counts are stored. Triggers maintain them, because a process of an earlier release can
-- change jobs during an update. Writers of a row do not compete, because they hold the lock of its shard.
CREATE TABLE job_counts (
    consumer text COLLATE "C" NOT NULL,
    shard    text COLLATE "C" NOT NULL,
    -- As in the view "jobs".
    state    text   NOT NULL,
    jobs     bigint NOT NULL,
    PRIMARY KEY (consumer, shard, state)
);

-- is_blocked is true for a waiting event behind a dead event of its stream.
ALTER TABLE job_queue ADD is_blocked boolean NOT NULL DEFAULT false;

UPDATE job_queue j SET is_blocked = true WHERE state = 'waiting' AND source = 'events'
    AND position > (SELECT min(d.position) FROM job_queue d WHERE d.order_key = j.order_key AND d.state = 'dead');

INSERT INTO job_counts
SELECT consumer, shard, CASE WHEN is_blocked THEN 'blocked' ELSE state END, count(*) FROM job_queue GROUP BY 1, 2, 3;

DROP INDEX job_queue_by_consumer;
CREATE INDEX job_queue_by_consumer ON job_queue (consumer, state, shard, "offset");
CREATE INDEX job_queue_running ON job_queue (running_until) WHERE running_until IS NOT NULL;

-- The functions avoid sequential scans, because they keep their plans, which can be from a time when the table was empty.
-- +goose StatementBegin
CREATE FUNCTION mark_blocked_job() RETURNS trigger LANGUAGE plpgsql
SET search_path FROM CURRENT SET enable_seqscan = off SET jit = off AS $$
BEGIN
    NEW.is_blocked = NEW.state = 'waiting' AND coalesce(NEW.position >
        (SELECT position FROM job_queue WHERE order_key = NEW.order_key AND state = 'dead' ORDER BY position LIMIT 1), false);
    RETURN NEW;
END $$;

CREATE FUNCTION count_jobs() RETURNS trigger LANGUAGE plpgsql
SET search_path FROM CURRENT SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    added job_counts[];
    removed job_counts[];
    -- The order keys of the dead events after and before the statement.
    dead_after text[];
    dead_before text[];
BEGIN
    IF TG_OP <> 'DELETE' THEN
        SELECT array_agg((consumer, shard, CASE WHEN is_blocked THEN 'blocked' ELSE state END, 1)::job_counts),
            array_agg(order_key) FILTER (WHERE state = 'dead' AND source = 'events')
        INTO added, dead_after FROM new_jobs;

        IF added IS NULL THEN
            RETURN NULL;
        END IF;
    END IF;

    IF TG_OP <> 'INSERT' THEN
        SELECT array_agg((consumer, shard, CASE WHEN is_blocked THEN 'blocked' ELSE state END, -1)::job_counts),
            array_agg(order_key) FILTER (WHERE state = 'dead' AND source = 'events')
        INTO removed, dead_before FROM old_jobs;
    END IF;

    INSERT INTO job_counts AS counts
    SELECT consumer, shard, state, sum(jobs) FROM unnest(added || removed) GROUP BY 1, 2, 3 HAVING sum(jobs) <> 0
    ON CONFLICT (consumer, shard, state) DO UPDATE SET jobs = counts.jobs + excluded.jobs;

    IF dead_after || dead_before IS NOT NULL THEN -- This update calls the function once more, but changes no dead job.
        UPDATE job_queue j SET is_blocked = NOT is_blocked
        WHERE order_key = ANY (dead_after || dead_before) AND state = 'waiting' AND is_blocked <> coalesce(position >
            (SELECT d.position FROM job_queue d WHERE d.order_key = j.order_key AND d.state = 'dead' ORDER BY d.position LIMIT 1), false);
    END IF;

    RETURN NULL;
END $$;
-- +goose StatementEnd

CREATE TRIGGER mark_blocked_job BEFORE INSERT OR UPDATE OF state ON job_queue FOR EACH ROW
WHEN (NEW.is_blocked OR (NEW.state = 'waiting' AND NEW.source = 'events' AND NOT NEW.is_next)) EXECUTE FUNCTION mark_blocked_job();

CREATE TRIGGER count_inserted_jobs AFTER INSERT ON job_queue REFERENCING NEW TABLE AS new_jobs EXECUTE FUNCTION count_jobs();
CREATE TRIGGER count_deleted_jobs AFTER DELETE ON job_queue REFERENCING OLD TABLE AS old_jobs EXECUTE FUNCTION count_jobs();
CREATE TRIGGER count_updated_jobs AFTER UPDATE ON job_queue REFERENCING OLD TABLE AS old_jobs NEW TABLE AS new_jobs
EXECUTE FUNCTION count_jobs();
