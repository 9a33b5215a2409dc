-- +goose Up

-- One row per event, as it is in the log. variant and origin are the headers cqrs-variant and cqrs-origin. tenant and boundary are
-- empty if the stream has none. transaction is the command's type if that is a transaction, and subject_* the stream that it was sent to.
-- metadata is an object of strings, or null if the event has none. reactions is the header cqrs-reactions. is_latest marks the last
-- events of each batch, which are the only ones in the index by time.
--
-- This is the largest table. Its columns of fixed width come first, so that they need no padding, and three columns are null
-- if they have their usual value. Readers use the view complete_events. The key begins with the stream, so that most comparisons end
-- at its first column.
CREATE TABLE events (
    version           bigint      NOT NULL,
    recorded_time     timestamptz NOT NULL,
    command_offset    bigint      NOT NULL,
    event_offset      bigint      NOT NULL,
    time              timestamptz,
    reactions         bigint,
    partition         integer     NOT NULL,
    last_of_command   boolean     NOT NULL,
    is_latest         boolean     NOT NULL DEFAULT true,
    aggregate         text COLLATE "C" NOT NULL,
    stream            text COLLATE "C" NOT NULL,
    tenant            text COLLATE "C" NOT NULL DEFAULT '',
    boundary          text COLLATE "C" NOT NULL DEFAULT '',
    type              text COLLATE "C" NOT NULL,
    causation_id      text COLLATE "C",
    correlation_id    text COLLATE "C",
    origin            text COLLATE "C",
    transaction       text,
    subject_aggregate text COLLATE "C",
    subject_stream    text COLLATE "C",
    traceparent       text,
    principal         text,
    variant           text,
    metadata          jsonb,
    content_type      text,
    data              bytea       NOT NULL,
    PRIMARY KEY (stream, aggregate, tenant, version)
);

-- No query selects events by their bodies, so ANALYZE need not sort them.
ALTER TABLE events ALTER data SET STATISTICS 0;

CREATE VIEW complete_events AS
SELECT aggregate, stream, version, type, coalesce(time, recorded_time) AS time, recorded_time,
       coalesce(content_type, 'application/protobuf') AS content_type, data, causation_id, correlation_id, traceparent, principal,
       command_offset, last_of_command, partition, event_offset, variant, origin, tenant, boundary, transaction, subject_aggregate,
       subject_stream, metadata, coalesce(reactions, 0) AS reactions
FROM events;

-- The numbers of rows in the table events. Each partition has its own counters, so that writers never wait for each other.
CREATE TABLE totals (
    aggregate text COLLATE "C" NOT NULL,
    tenant    text COLLATE "C" NOT NULL,
    partition integer NOT NULL,
    streams   bigint  NOT NULL,
    events    bigint  NOT NULL,
    commands  bigint  NOT NULL,
    PRIMARY KEY (aggregate, tenant, partition)
);

-- One row per outcome of a command that appended no events: it was refused, had nothing to do, or repeated an accepted
-- one. fields is [{"field", "message"}], events is [{"type", "sequence", "aggregate", "stream"}]; they are null if there are none. command is
-- the command's type if it appended no events, also before. reactor is the name of the reactor that has sent a refused command. If a command
-- lacks a valid signature for the tenant that it names, the column tenant begins with a question mark, which matches no tenant.
--
-- These rows are copied between the versions of different releases, so the table must keep all its columns.
CREATE TABLE eventless (
    aggregate      text COLLATE "C" NOT NULL,
    stream         text COLLATE "C" NOT NULL,
    command_id     text COLLATE "C" NOT NULL,
    kind           smallint    NOT NULL,
    code           text,
    message        text,
    fields         jsonb,
    version        bigint      NOT NULL,
    events         jsonb,
    position       text,
    replayed       boolean     NOT NULL,
    correlation_id text,
    principal      text,
    recorded_time  timestamptz NOT NULL,
    partition      integer     NOT NULL,
    command_offset bigint      NOT NULL,
    outcome_offset bigint      NOT NULL,
    variant        text,
    command        text,
    origin         text COLLATE "C",
    dead_lettered  boolean     NOT NULL,
    tenant         text COLLATE "C" NOT NULL DEFAULT '',
    boundary       text COLLATE "C" NOT NULL DEFAULT '',
    reactor        text COLLATE "C",
    PRIMARY KEY (aggregate, partition, outcome_offset)
);

-- One row per outcome. The events of an accepted command say all that its outcome says. kind: 1 accepted, 2 rejected,
-- 3 conflict, 4 denied, 5 invalid. readstore.History.Outcomes computes the same rows for a page.
CREATE VIEW outcomes AS
SELECT aggregate, stream, command_id, kind, code, message, fields, version, events, position, replayed, correlation_id,
       principal, recorded_time, partition, command_offset, variant, command, origin, dead_lettered, tenant, boundary
FROM eventless
UNION ALL
-- A command of one stream, and a transaction as each stream but its subject has it.
SELECT aggregate, stream, causation_id, 1::smallint, NULL, NULL, NULL, max(version),
       jsonb_agg(jsonb_build_object('type', type, 'sequence', version) ORDER BY version),
       coalesce(nullif(boundary, ''), aggregate) || '/' || partition || '@' || command_offset, false, min(correlation_id),
       min(principal), max(recorded_time), partition, command_offset, min(variant), min(transaction), min(origin), false, tenant, boundary
FROM events
WHERE causation_id IS NOT NULL AND (transaction IS NULL OR (aggregate, stream) <> (subject_aggregate, subject_stream))
GROUP BY aggregate, stream, tenant, boundary, causation_id, partition, command_offset
HAVING bool_or(last_of_command OR transaction IS NOT NULL) -- only the events of a transaction are sure to be applied together
UNION ALL
-- A transaction as its subject has it, with the events of all streams. The subject itself may have none.
SELECT subject_aggregate, subject_stream, causation_id, 1::smallint, NULL, NULL, NULL,
       coalesce(max(version) FILTER (WHERE (aggregate, stream) = (subject_aggregate, subject_stream)),
                (SELECT s.version FROM events s
                 WHERE (s.aggregate, s.stream, s.tenant) = (t.subject_aggregate, t.subject_stream, t.tenant) AND s.event_offset < min(t.event_offset)
                 ORDER BY s.version DESC LIMIT 1), 0),
       jsonb_agg(jsonb_build_object('type', type, 'sequence', version, 'aggregate', aggregate, 'stream', stream) ORDER BY event_offset),
       boundary || '/' || partition || '@' || command_offset, false, min(correlation_id),
       min(principal), max(recorded_time), partition, command_offset,
       -- The other streams can have their own assignments, whose units the readers of this stream must not see.
       min(variant) FILTER (WHERE (aggregate, stream) = (subject_aggregate, subject_stream)),
       min(transaction), min(origin), false, tenant, boundary
FROM events t
WHERE transaction IS NOT NULL
GROUP BY subject_aggregate, subject_stream, tenant, boundary, causation_id, partition, command_offset;

-- The rows of a deleted stream stay in the tables, because a subscriber that is behind may still need a past state. The views for
-- readers leave them out. The index has one entry for each deleted stream, so that this costs little.
CREATE INDEX events_deleted ON events (aggregate, stream, tenant) WHERE type = 'cqrsflow.v1.Deleted';

CREATE VIEW served_events AS SELECT * FROM complete_events e
WHERE NOT EXISTS (SELECT FROM events d
                  WHERE d.type = 'cqrsflow.v1.Deleted' AND d.aggregate = e.aggregate AND d.stream = e.stream AND d.tenant = e.tenant);

CREATE VIEW served_outcomes AS SELECT * FROM outcomes o
WHERE NOT EXISTS (SELECT FROM events d
                  WHERE d.type = 'cqrsflow.v1.Deleted' AND d.aggregate = o.aggregate AND d.stream = o.stream AND d.tenant = o.tenant);

-- The commands that were refused. Those of deleted streams are listed without their messages and field errors.
CREATE VIEW refusals AS
SELECT recorded_time, coalesce('reactor:' || reactor, principal, 'anonymous') AS sender, kind, coalesce(code, '') AS code,
       CASE WHEN NOT EXISTS (SELECT FROM events d
                             WHERE d.type = 'cqrsflow.v1.Deleted' AND d.aggregate = o.aggregate AND d.stream = o.stream AND d.tenant = o.tenant)
            THEN message END AS message,
       tenant, aggregate, stream, command_id, command, reactor, dead_lettered, partition, outcome_offset,
       CASE WHEN NOT EXISTS (SELECT FROM events d
                             WHERE d.type = 'cqrsflow.v1.Deleted' AND d.aggregate = o.aggregate AND d.stream = o.stream AND d.tenant = o.tenant)
            THEN fields END AS fields
FROM eventless o
WHERE kind > 1;

-- The rows of the SQL transaction's tenant (package tenancy); without one, those that have none.
CREATE VIEW tenant_events AS
SELECT * FROM served_events WHERE tenant = coalesce(current_setting('cqrsflow.tenant', true), '');

CREATE VIEW tenant_outcomes AS
SELECT * FROM served_outcomes WHERE tenant = coalesce(current_setting('cqrsflow.tenant', true), '');
