//go:build integration || full

package cli

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/purchases"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/variants/compare"
)

// releaseOfShop returns a release that counts the units of each customer. The second release does not count postage,
// has control characters in its notes, lists another field of the orders, and makes v2 the default variant.
func releaseOfShop(number int) []cqrsflow.Part {
	const table = "-- +goose Up\nCREATE TABLE units (customer text PRIMARY KEY, units bigint, note text);"
	count := func(q *pgx.Batch, _ *event.Recorded, placed *orderv1.OrderPlaced) {
		units, note := 0, ""
		for _, line := range placed.GetLines() {
			if number == 1 || line.GetSku() != "post" {
				units += int(line.GetQuantity())
			} else {
				note = "\x1b[2J\t\n\u202e"
			}
		}

		q.Queue(`INSERT INTO units VALUES ($1, $2, $3)`, placed.GetCustomer()+"\x1b\n", units, note)
	}
	orders := order.Aggregate
	fields := []string{"status"}
	if number == 2 {
		orders = orders.With(decider.DefaultVariant(order.V2))
		fields = append(fields, "customer")
	}

	return []cqrsflow.Part{
		cqrsflow.Aggregate(orders, cqrsflow.List(fields...), cqrsflow.ListVersion(number)),
		projection.Part(projection.Spec{
			Name:          "units",
			SchemaVersion: number,
			Migrations:    fstest.MapFS{"00001_units.sql": {Data: []byte(table)}},
			On:            []projection.Handler{projection.On(count)},
		}),
		cqrsflow.Aggregate(customer.Aggregate),
		reactor.Part(purchases.Reactor),
		compare.Part(),
		embedded.Config{Kafka: "127.0.0.1:0"}.Part(),
	}
}

func TestTheNextReleaseShowsWhatItChanges(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	cfg := cqrsflow.Config{
		DataDir: t.TempDir(), OpsAddr: "127.0.0.1:0", Partitions: 2, Logger: slog.New(slog.DiscardHandler),
	}
	server, err := cqrsflow.New(cfg, releaseOfShop(1)...)
	require.NoError(t, err)

	ended := make(chan error, 1)
	go func() { ended <- server.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-ended) })
	require.NoError(t, server.Ready(t.Context()))

	next, err := program.New(releaseOfShop(2)...)
	require.NoError(t, err)
	run := func(wantCode int, args ...string) string {
		t.Helper()
		var stdout, stderr bytes.Buffer
		code := commandLine.Run(t.Context(), &cmdline.Env{
			Program: next,
			Args:    args,
			Environ: []string{"CQRSFLOW_DATA=" + cfg.DataDir},
			Stdout:  &stdout,
			Stderr:  &stderr,
		})
		require.Equal(t, wantCode, code, "%s: %s%s", args, &stdout, &stderr)
		if code != 0 {
			return stderr.String()
		}

		return stdout.String()
	}
	sell := func(name, sku string) {
		run(0, "publish", "order/"+name, "place", `{"customer": "`+name+`", "lines": [{"sku": "`+sku+
			`", "quantity": 2, "total": {"amount": "9.00", "currency": "USD"}}]}`)
		run(0, "publish", "order/"+name, "pay", "{}", "--time", "2010-12-03")
	}

	sell("ada", "cd")
	assert.Contains(t, run(1, "projection", "diff", "units"), "migrate` first")
	assert.Contains(t, run(2, "projection", "diff", "unit"), `unknown projection "unit"; you can compare orders, units`)
	assert.Contains(t, run(2, "projection", "diff", "history"), "history cannot be compared")
	assert.Contains(t, run(2, "projection", "diff", "units", "--examples=-1"), "it must be 0 to 1000")

	assert.Contains(t, run(1, "migrate", "--compare-timeout", "0s"), "the time limit of 0s has ended")
	partial := run(0, "migrate", "--compare-timeout", "0s", "--accept-partial")
	assert.Contains(t, partial, "NOT compared:\n")
	assert.NotContains(t, partial, "can be deployed")
	assert.Contains(t, run(0, "migrate"), "This release can be deployed.")

	sell("bob", "post")
	poll.Until(t, "the active version has both orders", func() bool {
		var diff consumerserver.Diff
		require.NoError(t, json.Unmarshal([]byte(run(0, "projection", "diff", "units", "--json")), &diff))
		return diff.Tables[0].OldRows == 2
	})
	assert.Equal(t, `units: version 1 (active) and version 2 (new), after the same events

units: 1 of 2 rows changed, 0 removed, 0 added

COLUMN  TYPE    CHANGED ROWS  OLD SUM  NEW SUM  DIFFERENCE
units   bigint  1             4        2        -2
note    text    1             -        -        -

For example:
  changed bob\x1b\n: note "" → "\u001b[2J\t\n\u202e"; units 2 → 0
`, run(0, "projection", "diff", "units"))

	var list string
	poll.Until(t, "the active list has both orders", func() bool {
		list = run(0, "projection", "diff", "orders")
		return strings.Contains(list, "of 2 rows")
	})
	assert.Contains(t, list, "orders: 0 of 2 rows changed, 0 removed, 0 added")
	assert.Regexp(t, `customer +text \(added\)`, list)

	assert.Contains(t, run(0, "compare", "order"), "v1 is deterministic: all 4 decisions")

	// The internal commands of a reactor have the effective times of their events.
	poll.Until(t, "the reactor's commands are compared", func() bool {
		report := run(0, "compare", "customer", "--candidate", "v1", "--effective-to", "2010-12-04")
		return strings.Contains(report, "v1 is deterministic: all 2 decisions")
	})
}
