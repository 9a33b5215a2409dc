-- +goose Up

-- This reads all events, so it is separate from the creation of the triggers, which blocks writers. The sort makes it finish reading
-- before erase_texts takes its lock.
SELECT erase_texts((aggregate, stream, tenant, max(recorded_time))) FROM events WHERE type = 'cqrsflow.v1.Forgotten'
GROUP BY aggregate, stream, tenant ORDER BY max(recorded_time);

-- The table has no erased messages that the view would have to leave out.
CREATE OR REPLACE VIEW served_eventless AS
SELECT aggregate, stream, command_id, kind, code, message, fields, version, events, position, replayed, correlation_id, principal,
       recorded_time, partition, command_offset, outcome_offset, variant, command, origin, dead_lettered, tenant, boundary, reactor
FROM eventless;
