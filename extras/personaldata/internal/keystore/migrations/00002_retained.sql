-- +goose Up
-- An erased key can be retained for a while. docs/format/personal-data.md describes the states.
ALTER TABLE keys DROP CONSTRAINT keys_check1;

CREATE INDEX keys_retained ON keys (recorded_time) WHERE erased_at IS NOT NULL AND wrapped IS NOT NULL;
