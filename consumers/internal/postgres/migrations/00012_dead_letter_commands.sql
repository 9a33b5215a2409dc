-- +goose Up

-- The offset of the command that has appended a dead-lettered event, or -1 if it is unknown. Queries look for the
-- commands whose positions they have waited for.
ALTER TABLE dead_letters ADD command_offset bigint NOT NULL DEFAULT -1;

CREATE INDEX dead_letters_command ON dead_letters (consumer, version, aggregate, partition, command_offset);
