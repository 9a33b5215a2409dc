-- +goose Up
CREATE TABLE visits (
    booking text NOT NULL,
    name    text NOT NULL
);
