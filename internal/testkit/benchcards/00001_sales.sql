-- +goose Up

CREATE TABLE sales (shop text PRIMARY KEY, cents bigint NOT NULL);
