-- +goose Up

-- dependent marks the dead letter of a search index that only waits for a dead letter of its list.
ALTER TABLE dead_letters ADD dependent boolean NOT NULL DEFAULT false;

UPDATE dead_letters SET dependent = true WHERE reason LIKE '%its row is dead-lettered, and has to be updated first%';
