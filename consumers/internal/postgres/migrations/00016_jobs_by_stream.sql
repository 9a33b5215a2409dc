-- +goose Up

-- The order in which jobs are listed.
CREATE INDEX job_queue_by_stream ON job_queue (consumer, stream COLLATE "C", "offset", id);
