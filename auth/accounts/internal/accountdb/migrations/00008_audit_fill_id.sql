-- +goose Up
UPDATE audit SET id = DEFAULT WHERE id IS NULL;
