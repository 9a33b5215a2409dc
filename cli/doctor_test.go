//go:build integration || full

package cli

import (
	"log/slog"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestDoctorReportsChangedDefinitions(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)
	db, err := pgserver.Start(t.Context(), pgserver.Config{DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer func() { _ = db.Close() }()

	system := newTestSystem(t, shop())
	run := func(wantCode int, subcommand string) string {
		return system.run(wantCode, subcommand, "--roles", "command,project", "--postgres-url", db.URL())
	}
	deploy := func(parts ...cqrsflow.Part) {
		system.program, err = program.New(append(parts, cqrsflow.Removed("user", "experiment"))...)
		require.NoError(t, err)
	}
	system.run(0, "topology", "apply")
	run(0, "doctor") // before any table exists
	system.servePurchaseOn(db.URL())
	run(0, "doctor")

	otherSQL := sales.Daily
	otherSQL.Migrations = fstest.MapFS{
		"00001_daily_sales.sql": {Data: []byte("-- +goose Up\nCREATE TABLE daily_sales (day date, region text);")},
	}
	otherSearch := cqrsflow.Aggregate(order.Aggregate, cqrsflow.Search("customer"))
	ofReadModels := []string{"the list orders .*raise cqrsflow.ListVersion", "daily_sales .*raise its SchemaVersion"}

	deploy(otherSearch, cqrsflow.Aggregate(customer.Aggregate), projection.Part(otherSQL))
	for _, printed := range []string{run(1, "doctor"), run(1, "serve")} {
		for _, want := range ofReadModels {
			assert.Regexp(t, want, printed)
		}
	}

	// The topics of a new aggregate type do not exist yet, which must not hide the other problems.
	ship := func(decider.CommandInfo, *order.State, *orderv1.ShipOrder) (decider.Events, error) { return nil, nil }
	shipped := func(*order.State, *orderv1.OrderShipped) {}
	parcels := decider.New[*order.State]("parcel", decider.Handle(ship), decider.Apply(shipped))
	deploy(otherSearch, cqrsflow.Aggregate(parcels), projection.Part(otherSQL))
	printed := run(1, "doctor")
	for _, want := range append(ofReadModels, "topics do not exist", "the aggregate type customer has events") {
		assert.Regexp(t, want, printed)
	}

	deploy(cqrsflow.Aggregate(order.Aggregate), cqrsflow.Aggregate(customer.Aggregate), cqrsflow.Tenants())
	assert.Contains(t, run(1, "doctor"), "the streams in the topics of order have no tenants")
}

func TestDoctorTriesATransaction(t *testing.T) {
	t.Parallel()
	system := newTestSystem(t, shop())
	system.run(0, "topology", "apply")
	system.run(0, "doctor", "--roles", "command")

	system.cluster.ControlKey(kmsg.DescribeTransactions.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		system.cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
		for _, id := range req.(*kmsg.DescribeTransactionsRequest).TransactionalIDs {
			resp.TransactionStates = append(resp.TransactionStates,
				kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, State: "PrepareAbort"})
		}

		return resp, nil, true
	})
	require.Contains(t, system.run(1, "doctor", "--roles", "command"), "inter-broker listener")
}
