package main

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/setup"
)

const (
	// relayBatch is the maximum number of events that the relay publishes at once.
	relayBatch = 5000
	// relayInterval is the time between the starts of two batches, unless the first batch is full. No client waits for
	// the relay, so it can save the brokers' CPU time.
	relayInterval = 50 * time.Millisecond
)

// relay publishes the outbox at least once, and in the order of each stream. It deletes the published rows instead of
// keeping a position, because transactions do not commit in the order of their positions.
type relay struct {
	conn     *pgx.Conn
	producer *kgo.Client
}

// newRelay opens a separate connection, so that the relay does not queue behind the commands. It modifies config.
func newRelay(s setup.Settings, config *pgx.ConnConfig) relay {
	config.RuntimeParams["synchronous_commit"] = "off" // A lost deletion only repeats events.

	return relay{
		conn: setup.Must(pgx.ConnectConfig(context.Background(), config)),
		producer: setup.Must(kgo.NewClient(kgo.SeedBrokers(s.Brokers...), kgo.DefaultProduceTopic(s.Name("events")),
			kgo.RequiredAcks(kgo.AllISRAcks()))),
	}
}

// run never returns.
func (r relay) run(ctx context.Context) {
	for ticks := time.Tick(relayInterval); ; {
		if setup.Must(r.publishBatch(ctx)) < relayBatch {
			<-ticks
		}
	}
}

// publishBatch publishes and deletes the oldest rows of the outbox, and returns their number.
func (r relay) publishBatch(ctx context.Context) (int, error) {
	rows, _ := r.conn.Query(ctx, `SELECT position, stream, data, time, type, command, version::text
		FROM peer.outbox ORDER BY position LIMIT $1`, relayBatch)

	var positions []int64
	records, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (*kgo.Record, error) {
		var position int64
		headers := []kgo.RecordHeader{{Key: "ce_type"}, {Key: "ce_causationid"}, {Key: "ce_streamversion"}}
		record := &kgo.Record{Headers: headers}
		err := row.Scan(&position, &record.Key, &record.Value, &record.Timestamp,
			&headers[0].Value, &headers[1].Value, &headers[2].Value)
		positions = append(positions, position)

		return record, err
	})
	if err != nil || len(records) == 0 {
		return 0, err
	}

	if err := r.producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return 0, err
	}

	_, err = r.conn.Exec(ctx, `DELETE FROM peer.outbox WHERE position = ANY ($1)`, positions)

	return len(records), err
}
