-- +goose Up
-- The table audit needs a primary key, because PostgreSQL otherwise refuses to delete its rows if it is in a publication.
--
-- ADD COLUMN with the default would rewrite the table, which then looks empty to a backup whose snapshot is older. So
-- the next migration fills the column, in its own transaction, during which users can log in. It needs a replica
-- identity, too. The key is random, because logical replication does not copy sequences.
ALTER TABLE audit ADD id uuid;
ALTER TABLE audit ALTER id SET DEFAULT gen_random_uuid(), REPLICA IDENTITY FULL;
