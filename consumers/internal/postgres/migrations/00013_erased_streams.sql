-- +goose Up

-- The error of a job can quote personal data, so the finished and dropped jobs of an erased stream keep none. The history calls
-- erase_errors in the transaction that stores an erasure, and the triggers cover the jobs that end later. Both take the same lock,
-- because two concurrent transactions would otherwise each miss the row of the other.
CREATE TABLE erased_streams (stream text COLLATE "C" PRIMARY KEY);

CREATE INDEX job_queue_dropped_errors ON job_queue (stream) WHERE state = 'dropped' AND error <> '';

-- erase_errors keeps its plans, which can be from a time when all indexes seemed equally good. Only job_queue_dropped_errors has the
-- order that it asks for. With an equality, the planner would ignore that order.
-- +goose StatementBegin
CREATE FUNCTION erase_errors(erased text) RETURNS void LANGUAGE plpgsql
SET search_path FROM CURRENT SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
BEGIN
    IF EXISTS (SELECT FROM erased_streams WHERE stream = erased) THEN -- A rebuild of the history needs no lock.
        RETURN;
    END IF;

    PERFORM pg_advisory_xact_lock(hashtextextended(current_schema() || ' erasures', 0));
    INSERT INTO erased_streams VALUES (erased) ON CONFLICT DO NOTHING;
    UPDATE finished_jobs SET error = '' WHERE stream = erased AND error <> '';
    UPDATE job_queue SET error = '' WHERE id = ANY (ARRAY(
        SELECT id FROM job_queue WHERE stream BETWEEN erased AND erased AND state = 'dropped' AND error <> '' ORDER BY stream));
END $$;

CREATE FUNCTION omit_erased_error() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtextextended(current_schema() || ' erasures', 0));
    IF EXISTS (SELECT FROM erased_streams WHERE stream = NEW.stream COLLATE "C") THEN
        NEW.error = '';
    END IF;
    RETURN NEW;
END $$;
-- +goose StatementEnd

CREATE TRIGGER omit_erased_error BEFORE UPDATE OF dropped_by ON job_queue
FOR EACH ROW WHEN (NEW.state = 'dropped' AND NEW.error <> '') EXECUTE FUNCTION omit_erased_error();

CREATE TRIGGER omit_erased_error BEFORE INSERT ON finished_jobs
FOR EACH ROW WHEN (NEW.error <> '') EXECUTE FUNCTION omit_erased_error();
