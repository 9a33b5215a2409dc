-- +goose Up

CREATE TABLE address (parcel text PRIMARY KEY, address text NOT NULL);

CREATE VIEW addresses AS SELECT parcel, address FROM address;
