-- +goose Up

-- A subscriber has no tables: only its checkpoints are stored, beside those of the read models.
SELECT 1;
