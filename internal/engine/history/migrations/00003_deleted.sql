-- +goose Up

-- The views are locked before their tables, in the order of readers.
LOCK TABLE tenant_events, tenant_outcomes;

-- The rows of a deleted stream stay in the tables, because a subscriber that is behind may still need a past state. The views for
-- readers leave them out. The index has one entry for each deleted stream, so that this costs little.
CREATE INDEX events_deleted ON events (aggregate, stream, tenant) WHERE type = 'cqrsflow.v1.Deleted';

CREATE VIEW served_events AS SELECT * FROM events e
WHERE NOT EXISTS (SELECT FROM events d
                  WHERE d.type = 'cqrsflow.v1.Deleted' AND d.aggregate = e.aggregate AND d.stream = e.stream AND d.tenant = e.tenant);

CREATE VIEW served_outcomes AS SELECT * FROM outcomes o
WHERE NOT EXISTS (SELECT FROM events d
                  WHERE d.type = 'cqrsflow.v1.Deleted' AND d.aggregate = o.aggregate AND d.stream = o.stream AND d.tenant = o.tenant);

CREATE OR REPLACE VIEW tenant_events AS
SELECT * FROM served_events WHERE tenant = coalesce(current_setting('cqrsflow.tenant', true), '');

CREATE OR REPLACE VIEW tenant_outcomes AS
SELECT * FROM served_outcomes WHERE tenant = coalesce(current_setting('cqrsflow.tenant', true), '');
