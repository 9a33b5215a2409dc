-- +goose Up

-- The read models from whose rows the version of a search index is built, and the part of its schema version that does
-- not come from them.
ALTER TABLE versions ADD sources text[] NOT NULL DEFAULT '{}', ADD own_schema_version bigint;
