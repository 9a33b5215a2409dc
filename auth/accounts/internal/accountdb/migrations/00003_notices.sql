-- +goose Up
-- The mails that report a change of an account, until they are sent. A notice has its own copy of the address, because
-- the change may have replaced the address, or deleted the user.
CREATE TABLE notices (
	id         bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	user_id    text NOT NULL,
	kind       text NOT NULL,
	address    text NOT NULL,
	language   text NOT NULL,
	created_at timestamptz NOT NULL,
	due_at     timestamptz NOT NULL DEFAULT '-infinity'
);
CREATE INDEX ON notices (due_at, id);
