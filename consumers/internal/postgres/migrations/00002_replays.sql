-- +goose Up

-- The further fields of an operator's last seek of a subscriber: the first offset of its replay, whether the replay sends
-- missing commands, and whether the seek has removed the earlier waiting events.
ALTER TABLE checkpoints
    ADD replay_first  bigint  NOT NULL DEFAULT 0,
    ADD sends_missing boolean NOT NULL DEFAULT false,
    ADD skips_waiting boolean NOT NULL DEFAULT false;

-- The replayed events of subscribers whose commands are held, and what an operator has decided about them. hold is the
-- reason why the last call was held, or 0, and command names the held command. released is the mark for all commands of the
-- next call, and applied names the single commands that are released. An event that is held for the reason dismissed is dropped.
CREATE TABLE holds (
    consumer  text     NOT NULL,
    version   integer  NOT NULL,
    aggregate text     NOT NULL,
    source    text     NOT NULL,
    partition integer  NOT NULL,
    "offset"  bigint   NOT NULL,
    hold      smallint NOT NULL DEFAULT 0,
    command   text     NOT NULL DEFAULT '',
    applied   text[]   NOT NULL DEFAULT '{}',
    released  smallint NOT NULL DEFAULT 0,
    dismissed smallint NOT NULL DEFAULT 0,
    PRIMARY KEY (consumer, version, aggregate, source, partition, "offset")
);
