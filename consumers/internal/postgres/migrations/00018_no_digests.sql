-- +goose Up

DROP TABLE digests;
