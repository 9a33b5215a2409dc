-- +goose Up

-- The table has no key, so an event that is applied twice has two rows.
CREATE TABLE statements (
    tenant         text    NOT NULL,
    account        text    NOT NULL,
    version        bigint  NOT NULL,
    ref            text    NOT NULL,
    amount         integer NOT NULL,
    person         text    NOT NULL,
    name           text    NOT NULL,
    schema_version integer NOT NULL
);
