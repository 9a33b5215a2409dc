-- +goose Up
ALTER TABLE inbounds DROP sends_missing;
ALTER TABLE records DROP replay, DROP hold, ADD read_again boolean NOT NULL DEFAULT false;
