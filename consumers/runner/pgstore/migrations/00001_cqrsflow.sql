-- +goose Up

-- How far each projection has processed each partition. next_offset is the offset to read next.
-- command_offset is that of the last command whose events have all been applied; -1 before the first.
CREATE TABLE checkpoints (
    projection     text        NOT NULL,
    version        integer     NOT NULL,
    aggregate      text        NOT NULL,
    source         text        NOT NULL,
    partition      integer     NOT NULL,
    topic_id       uuid        NOT NULL,
    next_offset    bigint      NOT NULL,
    command_offset bigint      NOT NULL,
    updated_at     timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (projection, version, aggregate, source, partition)
) WITH (fillfactor = 50);

-- Pointers to parked events, including the later events of their streams.
CREATE TABLE parked (
    projection text        NOT NULL,
    version    integer     NOT NULL,
    aggregate  text        NOT NULL,
    source     text        NOT NULL,
    partition  integer     NOT NULL,
    "offset"   bigint      NOT NULL,
    stream     text        NOT NULL,
    reason     text        NOT NULL,
    attempts   integer     NOT NULL,
    retry      boolean     NOT NULL DEFAULT false,
    parked_at  timestamptz NOT NULL,
    PRIMARY KEY (projection, version, aggregate, source, partition, "offset")
);
CREATE INDEX parked_stream ON parked (projection, aggregate, stream);

-- Events that an operator dropped. Each allows its stream one gap, and is removed once the gap has been passed.
CREATE TABLE dropped (
    projection text        NOT NULL,
    version    integer     NOT NULL,
    aggregate  text        NOT NULL,
    source     text        NOT NULL,
    partition  integer     NOT NULL,
    "offset"   bigint      NOT NULL,
    stream     text        NOT NULL,
    reason     text        NOT NULL,
    attempts   integer     NOT NULL,
    dropped_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (projection, version, aggregate, source, partition, "offset")
);

-- Which version of each projection its views show. Numbers of versions are never reused, so that a process that still works
-- on a dropped one cannot write to a new one. withdrawn is set while the views refuse to be read, because no program has the
-- projection. id tells it from one with the same name in another database.
CREATE TABLE projections (
    projection     text    PRIMARY KEY,
    id             uuid    NOT NULL DEFAULT gen_random_uuid(),
    active_version integer NOT NULL,
    last_version   integer NOT NULL,
    withdrawn      boolean NOT NULL DEFAULT false
);

-- The versions of each projection, with the layout of their tables (schema version) and their state.
CREATE TABLE versions (
    projection     text        NOT NULL,
    version        integer     NOT NULL,
    schema_version integer     NOT NULL,
    state          text        NOT NULL CHECK (state IN ('building', 'active', 'retired', 'verifying')),
    began_at       timestamptz NOT NULL DEFAULT now(),
    switched_at    timestamptz,
    PRIMARY KEY (projection, version)
);
CREATE UNIQUE INDEX versions_state ON versions (projection, state) WHERE state <> 'retired';

-- The condition of withdrawn views. It is STABLE, so that it is evaluated before any row is read.
-- +goose StatementBegin
CREATE FUNCTION withdrawn(projection text) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    RAISE undefined_table USING MESSAGE = format('the read model %s was removed from the program, so its rows are stale', projection),
        HINT = format('Add it to the program again, or run: cqrsflow projection drop %s', projection);
END $$;
-- +goose StatementEnd

-- Compares and sets the checkpoints of some partitions. offsets has four numbers for each: next_offset and command_offset as they must be,
-- and as they become. The first is -1 if there must be no checkpoint. A failure is an error, so that it aborts a transaction that is sent
-- in one piece. The shared lock delays a switch or a drop of the version until the transaction ends.
-- +goose StatementBegin
CREATE FUNCTION advance(lock_name text, model text, number integer, aggregates text[], sources text[], partitions integer[], topics uuid[], offsets bigint[])
RETURNS void LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    IF NOT pg_try_advisory_xact_lock_shared(hashtext(lock_name), number) THEN
        RAISE SQLSTATE 'CQ001' USING MESSAGE = format('version %s of %s is being switched or dropped; its batch will be repeated', number, model);
    END IF;
    IF NOT EXISTS (SELECT FROM versions v WHERE v.projection = model AND v.version = number AND v.state <> 'retired') THEN
        RAISE SQLSTATE 'CQ002' USING MESSAGE = format('version %s of %s is retired or dropped', number, model);
    END IF;
    FOR i IN 1 .. cardinality(partitions) LOOP
        IF offsets[4*i - 3] < 0 THEN
            INSERT INTO checkpoints (projection, version, aggregate, source, partition, topic_id, next_offset, command_offset)
            VALUES (model, number, aggregates[i], sources[i], partitions[i], topics[i], offsets[4*i - 1], offsets[4*i]) ON CONFLICT DO NOTHING;
        ELSE
            UPDATE checkpoints c SET topic_id = topics[i], next_offset = offsets[4*i - 1], command_offset = offsets[4*i], updated_at = now()
            WHERE c.projection = model AND c.version = number AND c.aggregate = aggregates[i] AND c.source = sources[i] AND c.partition = partitions[i]
                AND c.next_offset = offsets[4*i - 3] AND c.command_offset = offsets[4*i - 2];
        END IF;
        IF NOT FOUND THEN
            RAISE SQLSTATE 'CQ002' USING MESSAGE = format('the checkpoint of %s.%s/%s in %s has been moved', aggregates[i], sources[i], partitions[i], model);
        END IF;
    END LOOP;
END $$;
-- +goose StatementEnd
