-- +goose Up

-- filled_version equals active_version once that version has caught up with the log for the first time.
ALTER TABLE consumers ADD filled_version integer NOT NULL DEFAULT 0;

UPDATE consumers SET filled_version = active_version;
