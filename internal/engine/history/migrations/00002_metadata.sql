-- +goose Up

-- This locks the view and then its table. Readers lock them in the same order, so they cannot deadlock with the migration.
LOCK TABLE tenant_events;

-- metadata is an object of strings, or null if the event has none. reactions is the header cqrs-reactions; it is 0 in
-- rows that are older than this migration, until the history is rebuilt.
ALTER TABLE events ADD COLUMN metadata jsonb, ADD COLUMN reactions bigint NOT NULL DEFAULT 0;

CREATE OR REPLACE VIEW tenant_events AS SELECT * FROM events WHERE tenant = coalesce(current_setting('cqrsflow.tenant', true), '');
