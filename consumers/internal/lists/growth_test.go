//go:build integration || full

package lists_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// BenchmarkUpdates changes random rows of 100,000 as fast as it can, with PostgreSQL's default autovacuum. Each minute,
// it prints the sizes of the table and its indexes, which must stop growing:
//
//	go test -tags integration ./consumers/internal/lists -run '^$' -bench Updates/copy -benchtime 1h -timeout 0
func BenchmarkUpdates(b *testing.B) {
	b.Run("copy", func(b *testing.B) { benchmarkUpdates(b, 5000) })
	b.Run("upsert", func(b *testing.B) { benchmarkUpdates(b, 100) })
}

func benchmarkUpdates(b *testing.B, batchSize int) {
	const rows = 100_000
	side := searchtest.New(b, pgtest.URL(b), searchtest.Sales(b), enginetest.Orders)
	versions := make([]event.Version, rows)
	updates := 0
	update := func(nextRow func() int) {
		events := make([]event.Recorded, batchSize)
		for i := range events {
			row := nextRow()
			versions[row]++
			updates++
			events[i] = side.Event(fmt.Sprint("order-", row), versions[row], changedOrder(row))
		}

		side.Apply(events...)
	}
	for updates < rows {
		update(func() int { return updates })
	}

	started := time.Now()
	var printed time.Time
	for b.Loop() {
		if time.Since(printed) >= time.Minute {
			printed = time.Now()
			fmt.Printf("%3.0f min, %9d updates: %s\n", time.Since(started).Minutes(), updates-rows, sizesOf(b, side))
		}

		update(func() int { return rand.IntN(rows) })
	}

	b.ReportMetric(float64(updates-rows)/b.Elapsed().Seconds(), "updates/s")
}

// changedOrder returns a state in which a row keeps its customer, and has other values in the other indexes.
func changedOrder(row int) *orderv1.OrderState {
	order := searchtest.Sale(fmt.Sprint("customer-", row/4), fmt.Sprint(rand.IntN(1000), ".50"), "USD",
		fmt.Sprint("product ", rand.IntN(1000)), "")
	order.Status = []orderv1.OrderStatus{
		orderv1.OrderStatus_ORDER_STATUS_PLACED, orderv1.OrderStatus_ORDER_STATUS_PAID,
	}[rand.IntN(2)]
	order.PaidAt = timestamppb.Now()
	return order
}

// sizesOf describes the sizes of a list's table, and of its indexes by access method.
func sizesOf(b *testing.B, side *searchtest.Side) (sizes string) {
	require.NoError(b, side.Store.Pool().QueryRow(b.Context(), `
		SELECT string_agg(format('%s %s MiB', amname, bytes::bigint >> 20), ', ' ORDER BY amname) FROM (
			SELECT amname, sum(pg_table_size(c.oid)) AS bytes FROM pg_class c JOIN pg_am a ON a.oid = relam
			WHERE relnamespace = 'cqrsflow_lab_tests_v1'::regnamespace AND relname LIKE 'states%' GROUP BY 1
		) AS methods`).Scan(&sizes))
	return sizes
}
