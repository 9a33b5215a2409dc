-- docs/format/inbound.md describes these tables.

-- +goose Up
CREATE TABLE inbounds (
    name          text PRIMARY KEY,
    -- The progress is null until the topic has been found.
    topic_id      bytea,
    offsets       bigint[],
    epochs        integer[],
    replay_ends   bigint[],
    revision      bigint      NOT NULL DEFAULT 0,
    last_loss     bigint      NOT NULL DEFAULT 0,
    interventions bigint      NOT NULL DEFAULT 0,
    verified_at   timestamptz,
    doubt         text        NOT NULL DEFAULT '',
    awaited_topic text        NOT NULL DEFAULT '',
    new_since     timestamptz,
    lease         text,
    lease_until   timestamptz NOT NULL DEFAULT '-infinity',
    owner         text        NOT NULL DEFAULT '',
    problem       text        NOT NULL DEFAULT ''
);

CREATE TABLE records (
    id           bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    inbound      text        NOT NULL,
    order_key    bytea       NOT NULL,
    topic        text        NOT NULL,
    topic_id     bytea       NOT NULL,
    partition    integer     NOT NULL,
    "offset"     bigint      NOT NULL,
    leader_epoch integer     NOT NULL,
    timestamp_ms bigint      NOT NULL,
    key          bytea,
    value        bytea,
    headers      text        NOT NULL,
    tenant       text        NOT NULL,
    dead         boolean     NOT NULL,
    reason       text        NOT NULL,
    attempts     integer     NOT NULL,
    since        timestamptz NOT NULL,
    replay       text        NOT NULL,
    -- A partition that has lost records gives their offsets to new records.
    UNIQUE ("offset", partition, topic_id, inbound, leader_epoch, timestamp_ms)
);
-- Records can contain personal data, which must not outlive them in the planner's statistics. No query filters by these columns.
ALTER TABLE records ALTER key SET STATISTICS 0, ALTER value SET STATISTICS 0, ALTER headers SET STATISTICS 0;
CREATE INDEX records_waiting ON records (order_key, id) WHERE NOT dead;
CREATE INDEX records_by_inbound ON records (inbound, dead, id);

CREATE TABLE waiting_keys (
    order_key bytea PRIMARY KEY,
    inbound   text        NOT NULL,
    due_at    timestamptz NOT NULL
);
CREATE INDEX waiting_keys_due ON waiting_keys (inbound, due_at);
