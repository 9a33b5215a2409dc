-- +goose Up
-- The table has no key, so that an event that is applied twice leaves two rows.
CREATE TABLE visits (
    booking text NOT NULL,
    name    text NOT NULL
);
