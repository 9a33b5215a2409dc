-- +goose Up
-- +goose StatementBegin
DO $$ BEGIN
    IF EXISTS (TABLE records) OR EXISTS (TABLE dropped) THEN
        RAISE 'inbound topics have records of an earlier build: finish them with that build, and then empty the table %.dropped, whose drops cannot be converted', current_schema();
    END IF;
END $$;
-- +goose StatementEnd

DROP TABLE records, waiting_keys, dropped;

-- The ID of the schema that has the jobs before the offsets. That schema can be lost without this one.
ALTER TABLE inbounds ADD jobs_identity uuid;
