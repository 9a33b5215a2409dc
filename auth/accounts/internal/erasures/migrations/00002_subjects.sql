-- +goose Up
-- subject_due_at is when the user's personal data in the application's streams is erased next. It is null once that is
-- done, and has no meaning in a program without personal fields.
ALTER TABLE erasures ADD COLUMN subject_due_at timestamptz DEFAULT now();
CREATE INDEX erasures_subject_due ON erasures (subject_due_at) WHERE subject_due_at IS NOT NULL;
