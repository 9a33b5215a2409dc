package main

import (
	"context"
	"slices"
	"strconv"

	"github.com/IBM/sarama"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/setup"
	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/shop"
)

const batchRecords = 5000

// sink writes the records that have arrived as one batch. It never waits for more.
func sink(db *pgxpool.Pool, queue func(*pgx.Batch, []*sarama.ConsumerMessage)) handler {
	return func(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) {
		in := claim.Messages()
		for first := range in {
			records := []*sarama.ConsumerMessage{first}
			for len(in) > 0 && len(records) < batchRecords {
				records = append(records, <-in)
			}

			var b pgx.Batch
			queue(&b, records)
			setup.Check(db.SendBatch(context.Background(), &b).Close())
			session.MarkMessage(records[len(records)-1], "")
		}
	}
}

// history writes a row for each event. An event can arrive twice.
func history(b *pgx.Batch, records []*sarama.ConsumerMessage) {
	var h shop.History
	for _, m := range records {
		version := setup.Must(strconv.ParseInt(header(m, "ce_streamversion"), 10, 64))
		h.Add(string(m.Key), version, header(m, "ce_type"), m.Timestamp, m.Value, header(m, "ce_causationid"))
	}
	h.QueueUnlessPresent(b)
}

// list writes the row of each order once, from its last record.
func list(b *pgx.Batch, records []*sarama.ConsumerMessage) {
	var l shop.List
	seen := make(map[string]bool, len(records))
	for _, m := range slices.Backward(records) {
		id := string(m.Key)
		if seen[id] {
			continue
		}
		seen[id] = true
		if order := decode(id, m.Value); order.Version > 0 {
			setup.Check(l.Add(order))
		}
	}
	l.Queue(b)
}
