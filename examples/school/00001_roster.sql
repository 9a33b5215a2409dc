-- +goose Up

-- Each table has the column tenant, and each key includes it. No statement has to mention it again.
CREATE TABLE person (tenant text NOT NULL, id text NOT NULL, name text NOT NULL, PRIMARY KEY (tenant, id));
CREATE TABLE offer (tenant text NOT NULL, id text NOT NULL, title text NOT NULL, teachers text[] NOT NULL DEFAULT '{}', PRIMARY KEY (tenant, id));
CREATE TABLE seat (tenant text NOT NULL, course text NOT NULL, student text NOT NULL, since timestamptz NOT NULL, PRIMARY KEY (tenant, course, student));

CREATE VIEW roster AS
SELECT seat.course, offer.title, offer.teachers, seat.student, person.name, seat.since
FROM seat JOIN offer ON offer.id = seat.course JOIN person ON person.id = seat.student;
