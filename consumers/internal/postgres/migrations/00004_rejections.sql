-- +goose Up

-- The rejections that the handlers of subscribers have got. A repeated call gets the same rejection. command is the stream and
-- the ID of the command, and final is true if a handler has continued after the rejection.
CREATE TABLE rejections (
    consumer    text        NOT NULL,
    version     integer     NOT NULL,
    aggregate   text        NOT NULL,
    source      text        NOT NULL,
    partition   integer     NOT NULL,
    "offset"    bigint      NOT NULL,
    command     text        NOT NULL,
    kind        smallint    NOT NULL,
    code        text        NOT NULL,
    final       boolean     NOT NULL,
    rejected_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (consumer, version, aggregate, source, partition, "offset", command)
);

CREATE INDEX rejections_by_age ON rejections (consumer, aggregate, partition, rejected_at);
