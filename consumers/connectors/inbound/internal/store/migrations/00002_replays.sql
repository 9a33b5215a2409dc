-- +goose Up
ALTER TABLE inbounds ADD sends_missing boolean NOT NULL DEFAULT false;
ALTER TABLE records ADD hold text NOT NULL DEFAULT '';

-- The records that an operator has dropped. They stay dropped in a replay.
CREATE TABLE dropped (
    inbound      text    NOT NULL,
    topic_id     bytea   NOT NULL,
    partition    integer NOT NULL,
    "offset"     bigint  NOT NULL,
    timestamp_ms bigint  NOT NULL,
    PRIMARY KEY (inbound, topic_id, partition, "offset", timestamp_ms)
);
