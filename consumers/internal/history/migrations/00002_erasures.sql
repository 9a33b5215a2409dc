-- +goose Up

-- The message and the field errors of a refusal can quote personal data, so an erasure removes those of its stream. Events and
-- outcomes are stored independently, in either order, so each table has a trigger. Both take the same lock, because two concurrent
-- transactions would otherwise each miss the row of the other. Triggers also cover Inherit.

-- One row per stream that has a Forgotten event, with the time of the latest one.
CREATE TABLE forgotten (
    aggregate     text COLLATE "C" NOT NULL,
    stream        text COLLATE "C" NOT NULL,
    tenant        text COLLATE "C" NOT NULL,
    recorded_time timestamptz      NOT NULL,
    PRIMARY KEY (aggregate, stream, tenant)
);

-- The other indexes are created when the version has caught up, but apply_erasure needs this one from the start.
CREATE INDEX eventless_command ON eventless (aggregate, stream, tenant, command_id);

-- apply_erasure keeps its plans, which can be from a time when all indexes seemed equally good. Only eventless_command has the order
-- that it asks for.
-- +goose StatementBegin
CREATE FUNCTION apply_erasure() RETURNS trigger LANGUAGE plpgsql
SET search_path FROM CURRENT SET enable_seqscan = off SET enable_sort = off SET jit = off AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(hashtextextended(current_schema() || ' erasures', 0));
    INSERT INTO forgotten VALUES (NEW.aggregate, NEW.stream, NEW.tenant, NEW.recorded_time)
    ON CONFLICT (aggregate, stream, tenant) DO UPDATE SET recorded_time = greatest(forgotten.recorded_time, excluded.recorded_time);

    UPDATE eventless SET message = NULL, fields = NULL
    WHERE ctid = ANY (ARRAY(SELECT ctid FROM eventless WHERE aggregate = NEW.aggregate AND stream = NEW.stream AND tenant = NEW.tenant
                            ORDER BY command_id))
      AND (recorded_time <= NEW.recorded_time OR replayed) AND (message IS NOT NULL OR fields IS NOT NULL);

    -- The jobs are in the schema <prefix>_meta.
    EXECUTE format('SELECT %I.erase_errors($1)', regexp_replace(current_schema(), 'history_v\d+$', 'meta'))
    USING concat_ws('/', nullif(NEW.tenant, ''), NEW.aggregate, NEW.stream) COLLATE "default";
    RETURN NULL;
END $$;

-- A replayed outcome can be later than the erasure, although its message is earlier.
CREATE FUNCTION omit_erased_texts() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtextextended(current_schema() || ' erasures', 0));
    IF EXISTS (SELECT FROM forgotten WHERE aggregate = NEW.aggregate AND stream = NEW.stream AND tenant = NEW.tenant
                                       AND (NEW.recorded_time <= recorded_time OR NEW.replayed)) THEN
        NEW.message = NULL;
        NEW.fields = NULL;
    END IF;
    RETURN NEW;
END $$;
-- +goose StatementEnd

CREATE TRIGGER apply_erasure AFTER INSERT ON events
FOR EACH ROW WHEN (NEW.type = 'cqrsflow.v1.Forgotten') EXECUTE FUNCTION apply_erasure();

CREATE TRIGGER omit_erased_texts BEFORE INSERT ON eventless
FOR EACH ROW WHEN (NEW.message IS NOT NULL OR NEW.fields IS NOT NULL) EXECUTE FUNCTION omit_erased_texts();
