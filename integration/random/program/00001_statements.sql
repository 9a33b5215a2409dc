-- +goose Up

-- The table has no key, so an event that is applied twice has two rows. The column applied has the order of the rows.
CREATE TABLE statements (
    tenant         text    NOT NULL,
    account        text    NOT NULL,
    version        bigint  NOT NULL,
    ref            text    NOT NULL,
    amount         integer NOT NULL,
    person         text    NOT NULL,
    name           text    NOT NULL,
    schema_version integer NOT NULL,
    applied        bigint  GENERATED ALWAYS AS IDENTITY (SEQUENCE NAME all_statements_applied)
);
