package bench

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// relayBatch is the maximum number of events that the relay publishes at once.
	relayBatch = 5000
	// relayInterval is the minimum time between the starts of two batches, unless the first batch is full. No client
	// waits for the relay, so it can save the brokers' CPU time.
	relayInterval = 50 * time.Millisecond
)

// relay publishes the outbox of the table of events at least once, and in the order of each stream. It deletes the
// published rows instead of keeping a position, because transactions do not commit in the order of their positions.
type relay struct {
	conn     *pgx.Conn
	producer *kgo.Client
	topic    string
	// backlog is the number of events that are committed, but not yet published and deleted.
	backlog atomic.Int64
	wake    chan struct{}
}

// startRelay runs a relay on a separate connection, so that it does not queue behind the commands. It modifies cfg.
func startRelay(ctx context.Context, s *setup, cfg *pgx.ConnConfig) (*relay, error) {
	topic := topology.TopicsOf(s.env.prefix, orderType.Name).Events
	if err := s.createTopics(ctx, topic); err != nil {
		return nil, err
	}

	cfg.RuntimeParams["synchronous_commit"] = "off" // A lost deletion only repeats events.
	conn, err := pgx.ConnectConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}
	s.onClose(func() { _ = conn.Close(ctx) })

	producer, err := kafkaclient.New(append(slices.Clip(s.kafka),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ManualFlushing(), kgo.MaxBufferedRecords(2*relayBatch))...)
	if err != nil {
		return nil, err
	}
	s.onClose(producer.Close)

	r := &relay{conn: conn, producer: producer, topic: topic, wake: make(chan struct{}, 1)}
	s.runInBackground(ctx, "outbox relay", r.run)
	return r, nil
}

// notify tells the relay about committed events.
func (r *relay) notify(events int) {
	r.backlog.Add(int64(events))
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// awaitEmpty waits until Kafka has all events. No command may be in progress.
func (r *relay) awaitEmpty(ctx context.Context) error {
	return waitUntil(ctx, func() bool { return r.backlog.Load() == 0 })
}

func (r *relay) run(ctx context.Context) error {
	for {
		began := time.Now()
		published, err := r.publishBatch(ctx)
		if err != nil {
			return err
		}

		r.backlog.Add(-int64(published))
		if published == relayBatch {
			continue
		}

		if err := backoff.Sleep(ctx, relayInterval-time.Since(began)); err != nil {
			return err
		}

		select {
		case <-r.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// publishBatch publishes and deletes the oldest rows of the outbox, and returns their number.
func (r *relay) publishBatch(ctx context.Context) (int, error) {
	records, positions, err := r.readBatch(ctx)
	if err != nil || len(records) == 0 {
		return 0, err
	}

	result := kgo.AbortingFirstErrPromise(r.producer)
	for _, rec := range records {
		r.producer.Produce(ctx, rec, result.Promise())
	}

	if err := r.producer.Flush(ctx); err != nil {
		return 0, err
	}

	if err := result.Err(); err != nil {
		return 0, err
	}

	_, err = r.conn.Exec(ctx, `DELETE FROM bare.outbox WHERE position = ANY($1)`, positions)
	return len(records), err
}

// readBatch returns records in cqrsflow's format, so that the sizes of the topics can be compared.
func (r *relay) readBatch(ctx context.Context) (records []*kgo.Record, positions []int64, err error) {
	rows, err := r.conn.Query(ctx, `SELECT position, stream, version, type, data, coalesce(command_id, ''), recorded_at
		FROM bare.outbox ORDER BY position LIMIT $1`, relayBatch)
	if err != nil {
		return nil, nil, err
	}
	defer rows.Close()

	var encoder record.Encoder
	for rows.Next() {
		var position int64
		e := event.Envelope{Aggregate: orderType.Name, ContentType: codec.ContentTypeProtobuf}
		if err := rows.Scan(&position, &e.Stream, &e.Version, &e.Type, &e.Data, &e.CausationID, &e.Time); err != nil {
			return nil, nil, err
		}

		e.RecordedTime = e.Time
		records = append(records, encoder.Event(&e, r.topic))
		positions = append(positions, position)
	}

	return records, positions, rows.Err()
}
