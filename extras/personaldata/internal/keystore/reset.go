package keystore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// DeleteAggregates deletes the keys and the lost erasures of aggregate types whose events have been deleted. They would
// otherwise apply to new streams with the same IDs. It creates the tables if necessary, and can be repeated.
func DeleteAggregates(ctx context.Context, database pg.Database, names pg.Names, types []string) error {
	if err := Migrate(ctx, database, names); err != nil {
		return err
	}

	conn, err := database.Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	var batch pgx.Batch // A batch is one transaction.
	batch.Queue(pg.LiftTimeouts)
	batch.Queue(Durable)
	batch.Queue(`DELETE FROM `+KeysTable(names)+` WHERE aggregate = ANY($1)`, types)
	batch.Queue(`DELETE FROM `+lostErasuresTable(names)+` WHERE aggregate = ANY($1)`, types)
	if err := conn.SendBatch(ctx, &batch).Close(); err != nil {
		return fmt.Errorf("delete the keys of personal data: %w", err)
	}

	return nil
}
