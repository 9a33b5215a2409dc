package admin

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

func TestADropOfAReadModelSurvivesAFailover(t *testing.T) {
	ctx := jobs.WithAuthor(t.Context(), jobs.Author{Claimed: "operator"})
	database := postgres.Config{URL: pgtest.URL(t)}
	require.NoError(t, postgres.Migrate(ctx, database, history.Model{}))
	store, err := postgres.Open(ctx, database)
	require.NoError(t, err)
	defer store.Close()
	log := logtest.New(t, 1, "order")
	_, err = kadm.NewClient(log.Admin).CreateTopic(ctx, 1, 1, nil, topology.OperationsTopic("shop"))
	require.NoError(t, err)
	admin := &Admin{Store: store, Operations: operations.New(log.Admin, log.Client(), "shop")}
	stored := admin.NewVersioned(consumerinfo.Projection, nil, runner.Config{Name: "history"})
	_, err = store.Pool().Exec(ctx,
		`INSERT INTO {meta}.dead_letters VALUES ('history', 1, 'order', 'events', 0, 3, 'o-1', 'no', 1, false, now())`)
	require.NoError(t, err)
	dead, err := stored.readJobs(ctx)
	require.NoError(t, err)

	// After a failover, only Kafka has the drop.
	drop := jobs.Action{Verb: jobs.Drop, Reason: "undecodable"}
	_, err = admin.Operations.Append(ctx, jobs.Operation{Action: drop, Targets: []jobs.Target{{Ref: dead[0].Ref}}})
	require.NoError(t, err)

	states := map[jobs.ID]jobs.State{}
	require.NoError(t, stored.EachJob(ctx, jobs.Filter{}, func(job jobs.Job) { states[job.ID] = job.State }))
	assert.Equal(t, map[jobs.ID]jobs.State{dead[0].ID: jobs.Dropped}, states)
	counts, err := store.CountJobs(ctx)
	require.NoError(t, err)
	assert.Empty(t, counts, "the stream must no longer be blocked")
}
