-- +goose Up
-- The search for copies of erased values. docs/format/personal-data.md describes the columns.
ALTER TABLE keys ADD COLUMN readable_in text[], ADD COLUMN search_until timestamptz;

CREATE INDEX keys_unsearched ON keys (subject, tenant)
    WHERE erased_at IS NOT NULL AND wrapped IS NOT NULL AND readable_in IS NULL;
