-- +goose Up

-- The read models from whose rows the version of a search index is built.
ALTER TABLE versions ADD sources text[] NOT NULL DEFAULT '{}';
