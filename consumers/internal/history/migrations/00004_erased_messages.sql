-- +goose Up

-- A message can quote personal data, so it is left out if its stream has been erased since. The table loses these messages later
-- (ClearErased). The view does not depend on that, nor on whether the outcome or the erasure was stored first.
CREATE VIEW served_eventless AS
SELECT aggregate, stream, command_id, kind, code,
       CASE WHEN message IS NOT NULL AND NOT EXISTS (
                SELECT FROM events f
                WHERE f.type = 'cqrsflow.v1.Forgotten' AND f.aggregate = o.aggregate AND f.stream = o.stream AND f.tenant = o.tenant
                  AND f.recorded_time >= o.recorded_time)
            THEN message END AS message,
       CASE WHEN fields IS NOT NULL AND NOT EXISTS (
                SELECT FROM events f
                WHERE f.type = 'cqrsflow.v1.Forgotten' AND f.aggregate = o.aggregate AND f.stream = o.stream AND f.tenant = o.tenant
                  AND f.recorded_time >= o.recorded_time)
            THEN fields END AS fields,
       version, events, position, replayed, correlation_id, principal, recorded_time, partition, command_offset, outcome_offset, variant,
       command, origin, dead_lettered, tenant, boundary, reactor
FROM eventless o;

-- The following views only change their source to served_eventless.
CREATE OR REPLACE VIEW outcomes AS
SELECT aggregate, stream, command_id, kind, code, message, fields, version, events, position, replayed, correlation_id,
       principal, recorded_time, partition, command_offset, variant, command, origin, dead_lettered, tenant, boundary
FROM served_eventless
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
                (SELECT max(s.version) FROM events s
                 WHERE (s.aggregate, s.stream, s.tenant) = (t.subject_aggregate, t.subject_stream, t.tenant) AND s.event_offset < min(t.event_offset)), 0),
       jsonb_agg(jsonb_build_object('type', type, 'sequence', version, 'aggregate', aggregate, 'stream', stream) ORDER BY event_offset),
       boundary || '/' || partition || '@' || command_offset, false, min(correlation_id),
       min(principal), max(recorded_time), partition, command_offset,
       -- The other streams can have their own assignments, whose units the readers of this stream must not see.
       min(variant) FILTER (WHERE (aggregate, stream) = (subject_aggregate, subject_stream)),
       min(transaction), min(origin), false, tenant, boundary
FROM events t
WHERE transaction IS NOT NULL
GROUP BY subject_aggregate, subject_stream, tenant, boundary, causation_id, partition, command_offset;

CREATE OR REPLACE VIEW refusals AS
SELECT recorded_time, coalesce('reactor:' || reactor, principal, 'anonymous') AS sender, kind, coalesce(code, '') AS code,
       CASE WHEN NOT EXISTS (SELECT FROM events d
                             WHERE d.type = 'cqrsflow.v1.Deleted' AND d.aggregate = o.aggregate AND d.stream = o.stream AND d.tenant = o.tenant)
            THEN message END AS message,
       tenant, aggregate, stream, command_id, command, reactor, dead_lettered, partition, outcome_offset,
       CASE WHEN NOT EXISTS (SELECT FROM events d
                             WHERE d.type = 'cqrsflow.v1.Deleted' AND d.aggregate = o.aggregate AND d.stream = o.stream AND d.tenant = o.tenant)
            THEN fields END AS fields
FROM served_eventless o
WHERE kind > 1;
