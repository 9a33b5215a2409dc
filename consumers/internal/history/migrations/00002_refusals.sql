-- +goose Up

-- reactor is the name of the reactor that has sent a refused command. If a command lacks a valid signature for the tenant that it
-- names, the column tenant begins with a question mark, which matches no tenant.
ALTER TABLE eventless ADD reactor text COLLATE "C";

-- The commands that were refused. Those of deleted streams are listed without their messages.
CREATE VIEW refusals AS
SELECT recorded_time, coalesce('reactor:' || reactor, principal, 'anonymous') AS sender, kind, coalesce(code, '') AS code,
       CASE WHEN NOT EXISTS (SELECT FROM events d
                             WHERE d.type = 'cqrsflow.v1.Deleted' AND d.aggregate = o.aggregate AND d.stream = o.stream AND d.tenant = o.tenant)
            THEN message END AS message,
       tenant, aggregate, stream, command_id, command, reactor, dead_lettered, partition, outcome_offset
FROM eventless o
WHERE kind > 1;
