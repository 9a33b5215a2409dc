-- +goose Up
-- One row that reveals a restore. table_oid is the OID of this table when it was last checked, or NULL before the first
-- check. A restored dump keeps the value, but gives the table another OID. 0 records a restore that Kafka has revealed.
CREATE TABLE origin (
	only_row  boolean PRIMARY KEY DEFAULT true CHECK (only_row),
	table_oid oid
);
INSERT INTO origin DEFAULT VALUES;
