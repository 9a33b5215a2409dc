-- +goose Up

-- How far each consumer has processed each partition. next_offset is the offset to read next.
-- command_offset is that of the last command whose events have all been applied; -1 before the first.
-- seek is an operator's last seek of a subscriber: its number, and the offsets from and to which it moved the checkpoint.
CREATE TABLE checkpoints (
    consumer       text        NOT NULL,
    version        integer     NOT NULL,
    aggregate      text        NOT NULL,
    source         text        NOT NULL,
    partition      integer     NOT NULL,
    topic_id       uuid        NOT NULL,
    next_offset    bigint      NOT NULL,
    command_offset bigint      NOT NULL,
    seek           bigint[]    NOT NULL DEFAULT '{0,0,0}',
    updated_at     timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (consumer, version, aggregate, source, partition)
) WITH (fillfactor = 50);

-- Pointers to dead-lettered events, including the later events of their streams.
CREATE TABLE dead_letters (
    consumer         text        NOT NULL,
    version          integer     NOT NULL,
    aggregate        text        NOT NULL,
    source           text        NOT NULL,
    partition        integer     NOT NULL,
    "offset"         bigint      NOT NULL,
    stream           text        NOT NULL,
    reason           text        NOT NULL,
    attempts         integer     NOT NULL,
    retry            boolean     NOT NULL DEFAULT false,
    dead_lettered_at timestamptz NOT NULL,
    PRIMARY KEY (consumer, version, aggregate, source, partition, "offset")
);
CREATE INDEX dead_letters_stream ON dead_letters (consumer, aggregate, stream);

-- The events that subscribers with RetryFor have read, but not handled yet. record is a copy of the Kafka record, in
-- which personal fields are encrypted. due_at is NULL behind an earlier event of the stream, and 'infinity' while the key is failing.
CREATE TABLE waiting (
    consumer      text        NOT NULL,
    version       integer     NOT NULL,
    aggregate     text        NOT NULL,
    source        text        NOT NULL,
    partition     integer     NOT NULL,
    "offset"      bigint      NOT NULL,
    stream        text        NOT NULL,
    key           text        NOT NULL,
    record        bytea       NOT NULL,
    waiting_since timestamptz NOT NULL,
    attempts      integer     NOT NULL DEFAULT 0,
    reason        text        NOT NULL DEFAULT '',
    due_at        timestamptz,
    PRIMARY KEY (consumer, aggregate, partition, "offset")
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 2000);
CREATE INDEX waiting_stream ON waiting (consumer, aggregate, stream, "offset");
CREATE INDEX waiting_due ON waiting (consumer, aggregate, partition, due_at, "offset") WHERE due_at IS NOT NULL;
CREATE INDEX waiting_failing ON waiting (consumer, aggregate, partition, key) WHERE attempts > 0;

-- Events that an operator dropped. A row stays as long as its version, because the version lacks the event's effects.
-- It allows its stream one gap. passed is true once a later event of the stream has been applied.
CREATE TABLE dropped (
    consumer   text        NOT NULL,
    version    integer     NOT NULL,
    aggregate  text        NOT NULL,
    source     text        NOT NULL,
    partition  integer     NOT NULL,
    "offset"   bigint      NOT NULL,
    stream     text        NOT NULL,
    reason     text        NOT NULL,
    attempts   integer     NOT NULL,
    dropped_at timestamptz NOT NULL DEFAULT now(),
    passed     boolean     NOT NULL DEFAULT false,
    PRIMARY KEY (consumer, version, aggregate, source, partition, "offset")
);

-- Which version of each consumer its views show. Numbers of versions are never reused, so that a process that still works
-- on a dropped one cannot write to a new one. withdrawn is set while the views refuse to be read, because no program has the
-- consumer. id tells it from one with the same name in another database.
CREATE TABLE consumers (
    consumer       text    PRIMARY KEY,
    id             uuid    NOT NULL DEFAULT gen_random_uuid(),
    active_version integer NOT NULL,
    last_version   integer NOT NULL,
    withdrawn      boolean NOT NULL DEFAULT false
);

-- The versions of each consumer, with the layout of their tables (schema version) and their state.
CREATE TABLE versions (
    consumer       text        NOT NULL,
    version        integer     NOT NULL,
    schema_version bigint      NOT NULL,
    state          text        NOT NULL CHECK (state IN ('building', 'active', 'retired', 'verifying')),
    began_at       timestamptz NOT NULL DEFAULT now(),
    switched_at    timestamptz,
    PRIMARY KEY (consumer, version)
);
CREATE UNIQUE INDEX versions_state ON versions (consumer, state) WHERE state <> 'retired';

-- The condition of withdrawn views. It is STABLE, so that it is evaluated before any row is read.
-- +goose StatementBegin
CREATE FUNCTION withdrawn(consumer text) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    RAISE undefined_table USING MESSAGE = format('the read model %s was removed from the program, so its rows are stale', consumer),
        HINT = format('Add it to the program again, or run: cqrsflow consumer forget %s', consumer);
END $$;
-- +goose StatementEnd

-- Compares and sets the checkpoints of some partitions. offsets has eight numbers for each: next_offset, command_offset and the number of
-- the seek as they must be, and then next_offset, command_offset and seek as they become. The first is -1 if there must be no checkpoint.
-- A failure is an error, so that it aborts a transaction that is sent in one piece.
-- The shared lock delays a switch or a drop of the version until the transaction ends.
-- +goose StatementBegin
CREATE FUNCTION advance(lock_name text, model text, number integer, aggregates text[], sources text[], partitions integer[], topics uuid[], offsets bigint[])
RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    IF NOT pg_try_advisory_xact_lock_shared(hashtext(lock_name), number) THEN
        RAISE SQLSTATE 'CQ001' USING MESSAGE = format('version %s of %s is being switched or dropped; its batch will be repeated', number, model);
    END IF;
    IF NOT EXISTS (SELECT FROM versions v WHERE v.consumer = model AND v.version = number AND v.state <> 'retired') THEN
        RAISE SQLSTATE 'CQ002' USING MESSAGE = format('version %s of %s is retired or dropped', number, model);
    END IF;
    FOR i IN 1 .. cardinality(partitions) LOOP
        IF offsets[8*i - 7] < 0 THEN
            INSERT INTO checkpoints (consumer, version, aggregate, source, partition, topic_id, next_offset, command_offset, seek)
            VALUES (model, number, aggregates[i], sources[i], partitions[i], topics[i], offsets[8*i - 4], offsets[8*i - 3], offsets[8*i - 2 : 8*i])
            ON CONFLICT DO NOTHING;
        ELSE
            UPDATE checkpoints c SET topic_id = topics[i], next_offset = offsets[8*i - 4], command_offset = offsets[8*i - 3],
                seek = offsets[8*i - 2 : 8*i], updated_at = now()
            WHERE c.consumer = model AND c.version = number AND c.aggregate = aggregates[i] AND c.source = sources[i] AND c.partition = partitions[i]
                AND c.next_offset = offsets[8*i - 7] AND c.command_offset = offsets[8*i - 6] AND c.seek[1] = offsets[8*i - 5];
        END IF;
        IF NOT FOUND THEN
            RAISE SQLSTATE 'CQ002' USING MESSAGE = format('the checkpoint of %s.%s/%s in %s has been moved', aggregates[i], sources[i], partitions[i], model);
        END IF;
    END LOOP;
END $$;
-- +goose StatementEnd

-- Every process that reaches both Kafka and PostgreSQL advances this sequence. See internal/app/isolation.
CREATE SEQUENCE heartbeat;
