-- +goose Up

-- One row per experiment. state is what the projection folds; document is the same state in JSON, for readers.
CREATE TABLE experiments (
    id         text COLLATE "C" PRIMARY KEY,
    version    bigint      NOT NULL,
    state      bytea       NOT NULL,
    document   json        NOT NULL,
    status     text COLLATE "C" NOT NULL,
    defined_at timestamptz NOT NULL -- when the first plan was defined
);
CREATE INDEX experiments_defined ON experiments (defined_at, id);

-- The variants that each unit was seen in. There is a row per partition, so that transactions do not wait for each other.
CREATE TABLE experiment_units (
    experiment text COLLATE "C" NOT NULL,
    unit       text COLLATE "C" NOT NULL,
    variant    text COLLATE "C" NOT NULL,
    aggregate  text COLLATE "C" NOT NULL,
    partition  integer     NOT NULL,
    PRIMARY KEY (experiment, unit, variant, aggregate, partition)
);

-- The sums of the values of each unit. source is an event type, and field the path of a number in it, or empty for the
-- number of events. For posted outcomes, source is empty, and field is the metric.
CREATE TABLE experiment_measures (
    experiment text COLLATE "C" NOT NULL,
    source     text COLLATE "C" NOT NULL,
    field      text COLLATE "C" NOT NULL,
    unit       text COLLATE "C" NOT NULL,
    aggregate  text COLLATE "C" NOT NULL,
    partition  integer NOT NULL,
    total      numeric NOT NULL,
    PRIMARY KEY (experiment, source, field, unit, aggregate, partition)
);
