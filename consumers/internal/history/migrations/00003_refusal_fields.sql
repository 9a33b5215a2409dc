-- +goose Up

-- Adds the field errors. Like the message, they are left out if the stream has been deleted.
CREATE OR REPLACE VIEW refusals AS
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
