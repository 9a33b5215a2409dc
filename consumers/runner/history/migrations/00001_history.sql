-- +goose Up

-- One row per event, as it is in the log. variant and origin are the headers cqrs-variant and cqrs-origin.
CREATE TABLE events (
    aggregate       text COLLATE "C" NOT NULL,
    stream          text COLLATE "C" NOT NULL,
    version         bigint      NOT NULL,
    type            text COLLATE "C" NOT NULL,
    time            timestamptz NOT NULL,
    recorded_time   timestamptz NOT NULL,
    content_type    text        NOT NULL,
    data            bytea       NOT NULL,
    causation_id    text COLLATE "C",
    correlation_id  text COLLATE "C",
    traceparent     text,
    principal       text,
    command_offset  bigint      NOT NULL,
    last_of_command boolean     NOT NULL,
    partition       integer     NOT NULL,
    event_offset    bigint      NOT NULL,
    variant         text,
    origin          text COLLATE "C",
    PRIMARY KEY (aggregate, stream, version)
);

-- One row per outcome of a command that appended no events: it was refused, had nothing to do, or repeated an accepted
-- one. fields is [{"field", "message"}], events is [{"type", "sequence"}]; they are null if there are none. command is
-- the command's type if it appended no events, also before.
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
    parked         boolean     NOT NULL,
    PRIMARY KEY (aggregate, partition, outcome_offset)
);

-- One row per outcome. The events of an accepted command say all that its outcome says. kind: 1 accepted, 2 rejected,
-- 3 conflict, 4 denied, 5 invalid.
CREATE VIEW outcomes AS
SELECT aggregate, stream, command_id, kind, code, message, fields, version, events, position, replayed, correlation_id,
       principal, recorded_time, partition, command_offset, variant, command, origin, parked
FROM eventless
UNION ALL
SELECT aggregate, stream, causation_id, 1::smallint, NULL, NULL, NULL, max(version),
       jsonb_agg(jsonb_build_object('type', type, 'sequence', version) ORDER BY version),
       aggregate || '/' || partition || '@' || command_offset, false, min(correlation_id),
       min(principal), max(recorded_time), partition, command_offset, min(variant), NULL, min(origin), false
FROM events
WHERE causation_id IS NOT NULL
GROUP BY aggregate, stream, causation_id, partition, command_offset
HAVING bool_or(last_of_command); -- its events can be applied in several steps
