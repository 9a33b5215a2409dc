-- +goose Up

-- The index of this version in Elasticsearch: the end of its name, and its identity, which is empty until it has been created.
-- If the index is deleted, replaced or restored, this table is deleted, and the version is filled again.
CREATE TABLE documents (
    suffix text NOT NULL,
    uuid   text NOT NULL DEFAULT '',
    filled bool NOT NULL DEFAULT false, -- whether it has once had everything, so that searches can use it
    one    bool PRIMARY KEY DEFAULT true CHECK (one),
    refused jsonb -- the last batch that it has refused: the time, the log, the partition, and the batch's first offset
);
