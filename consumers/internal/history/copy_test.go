//go:build integration || full

package history_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

func TestCopyAndInsertStoreUsualAndUnusualValues(t *testing.T) {
	recorded := time.Date(2026, 1, 2, 3, 4, 5, 6000, time.UTC)
	usual := event.Envelope{Version: 1, Time: recorded, RecordedTime: recorded, ContentType: "application/protobuf"}
	unusual := event.Envelope{
		Version:      2,
		Time:         time.Date(1, 1, 2, 0, 0, 0, 1000, time.UTC),
		RecordedTime: recorded,
		Reactions:    3,
		Metadata:     event.Metadata{"city": "Köln"},
	}
	batch := &readmodel.Batch{Events: []event.Recorded{{Envelope: usual}, {Envelope: unusual}}}

	store := openMigratedStore(t)
	for name, write := range map[string]func(pgx.Tx) error{
		"COPY": func(tx pgx.Tx) error { return history.Model{}.Apply(t.Context(), tx, batch) },
		"INSERT": func(tx pgx.Tx) error {
			var statements pgx.Batch
			require.NoError(t, history.Model{}.Queue(t.Context(), &statements, batch, readmodel.Tables{}))
			return tx.SendBatch(t.Context(), &statements).Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			tx, err := store.Pool().Begin(t.Context())
			require.NoError(t, err)
			defer func() { require.NoError(t, tx.Rollback(t.Context())) }()
			_, err = tx.Exec(t.Context(), "SET LOCAL search_path = cqrsflow_history_v1")
			require.NoError(t, err)
			require.NoError(t, write(tx))

			rows, _ := tx.Query(t.Context(), `SELECT version, time AT TIME ZONE 'UTC', recorded_time AT TIME ZONE 'UTC',
				content_type, reactions, metadata FROM cqrsflow_views.all_history_events_with_deleted ORDER BY version`)
			got, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (e event.Envelope, err error) {
				err = row.Scan(&e.Version, &e.Time, &e.RecordedTime, &e.ContentType, &e.Reactions, &e.Metadata)
				return e, err
			})
			require.NoError(t, err)
			require.Equal(t, []event.Envelope{usual, unusual}, got)
		})
	}
}
