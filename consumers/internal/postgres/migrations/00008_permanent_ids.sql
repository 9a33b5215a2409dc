-- +goose Up
DROP TABLE holds, rejections;
ALTER TABLE checkpoints DROP sends_missing;

-- The only row identifies the database. Kafka has a copy, which shows whether the database was lost or restored.
-- Processes renew renewed_at from time to time, and move its former value to settled_at.
CREATE TABLE identity (
    id         uuid PRIMARY KEY     DEFAULT gen_random_uuid(),
    renewed_at timestamptz NOT NULL DEFAULT now(),
    settled_at timestamptz NOT NULL DEFAULT now()
);
INSERT INTO identity DEFAULT VALUES;
