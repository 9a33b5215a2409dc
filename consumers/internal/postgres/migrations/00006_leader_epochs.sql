-- +goose Up

-- The leader epoch of the last record that was read, or -1 if it is not known.
ALTER TABLE checkpoints ADD leader_epoch integer NOT NULL DEFAULT -1;

-- The function also sets the leader epochs. The former one must not remain, because an offset with the epoch of an earlier offset looks like a loss.
DROP FUNCTION advance;

-- +goose StatementBegin
CREATE FUNCTION advance(lock_name text, model text, number integer, aggregates text[], sources text[], partitions integer[], topics uuid[], offsets bigint[],
    epochs integer[])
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
            INSERT INTO checkpoints (consumer, version, aggregate, source, partition, topic_id, next_offset, command_offset, seek, leader_epoch)
            VALUES (model, number, aggregates[i], sources[i], partitions[i], topics[i], offsets[8*i - 4], offsets[8*i - 3], offsets[8*i - 2 : 8*i], epochs[i])
            ON CONFLICT DO NOTHING;
        ELSE
            UPDATE checkpoints c SET topic_id = topics[i], next_offset = offsets[8*i - 4], command_offset = offsets[8*i - 3],
                seek = offsets[8*i - 2 : 8*i], leader_epoch = epochs[i], updated_at = now()
            WHERE c.consumer = model AND c.version = number AND c.aggregate = aggregates[i] AND c.source = sources[i] AND c.partition = partitions[i]
                AND c.next_offset = offsets[8*i - 7] AND c.command_offset = offsets[8*i - 6] AND c.seek[1] = offsets[8*i - 5];
        END IF;
        IF NOT FOUND THEN
            RAISE SQLSTATE 'CQ002' USING MESSAGE = format('the checkpoint of %s.%s/%s in %s has been moved', aggregates[i], sources[i], partitions[i], model);
        END IF;
    END LOOP;
END $$;
-- +goose StatementEnd
