-- The tables of all peers. The indexes serve the same filters, sorts and searches as cqrsflow's list of orders.
CREATE SCHEMA peer;

CREATE TABLE peer.events (
    stream  text COLLATE "C",
    version bigint,
    type    text,
    time    timestamptz,
    data    bytea,
    command text COLLATE "C",
    PRIMARY KEY (stream, version)
);
CREATE INDEX ON peer.events (command);

CREATE TABLE peer.orders (
    id         text COLLATE "C" PRIMARY KEY,
    version    bigint,
    customer   text COLLATE "C",
    status     text COLLATE "C",
    total      numeric,
    placed_at  timestamptz,
    paid_at    timestamptz,
    created_at timestamptz,
    updated_at timestamptz,
    state      jsonb,
    words      tsvector
);
CREATE INDEX ON peer.orders (customer, id);
CREATE INDEX ON peer.orders (status, id);
CREATE INDEX ON peer.orders (total, id);
CREATE INDEX ON peer.orders (placed_at, id);
CREATE INDEX ON peer.orders (paid_at, id);
CREATE INDEX ON peer.orders (created_at, id);
CREATE INDEX ON peer.orders (updated_at, id);
CREATE INDEX ON peer.orders USING gin (words);

-- Only Watermill uses this table. Without it, a rejected command could be accepted when it is delivered again, after
-- later commands have changed the order.
CREATE TABLE peer.rejections (
    stream  text COLLATE "C",
    command text COLLATE "C",
    version bigint,
    code    text,
    PRIMARY KEY (stream, command)
);
