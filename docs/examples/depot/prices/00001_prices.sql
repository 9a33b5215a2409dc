-- +goose Up

CREATE TABLE prices (zone text PRIMARY KEY, cents integer NOT NULL);
