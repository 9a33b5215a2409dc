package admin

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
)

func TestARetryWithoutAResultDoesNotUseUpACommand(t *testing.T) {
	dead := jobs.Job{Ref: jobs.Ref{ID: jobs.NewID("purchases", "credit"), Revision: "1"}, State: jobs.Dead}
	ledger := jobs.NewLedger()
	now := time.Now()
	listed := dead
	for _, id := range []string{"first", "second"} {
		action := jobs.Action{ID: id, Verb: jobs.Retry, Time: now}
		ledger.Add(jobs.Operation{Action: action, Targets: []jobs.Target{{Ref: listed.Ref}}})
		retried := afterRetries(dead, ledger, now)
		assert.Equal(t, jobs.Waiting, retried.State)
		assert.Equal(t, listed.Ref, retried.Ref, "a concurrent drop must lose")

		now = now.Add(retryLifetime)
		listed = afterRetries(dead, ledger, now)
		assert.Nil(t, ledger.Winner(jobs.Operation{}, jobs.Target{Ref: listed.Ref}), "the revision must be unused")
		assert.Equal(t, dead, withStoredRevisions([]jobs.Job{listed})[0])
	}
}

func TestAReadModelDropsOnlyTheFirstEventsOfAStream(t *testing.T) {
	var all []jobs.Job
	for offset, state := range []jobs.State{jobs.Dropped, jobs.Dead, jobs.Blocked, jobs.Blocked, jobs.Blocked} {
		all = append(all, jobs.Job{
			Ref:     jobs.Ref{ID: jobs.ID(strconv.Itoa(offset))},
			Subject: jobs.Subject{Source: jobs.SourceEvents, Stream: "o-1", Offset: int64(offset)},
			State:   state,
		})
	}

	assert.Equal(t, all[1:3], leadingJobs(all, func(id jobs.ID) bool { return id != "3" }))
	assert.Empty(t, leadingJobs(all, func(id jobs.ID) bool { return id == "2" }))
}

func TestAReadModelDoesNotDropAnErasure(t *testing.T) {
	log := logtest.New(t, 1, "order")
	events := log.Append(t, "order",
		logtest.Raw("o-1", "order.v1.OrderPaid", []byte{}), logtest.Raw("o-2", personal.ForgottenType, []byte{}))
	admin := &Admin{Logs: []string{"order"}, Client: log.Admin, Kafka: kadm.NewClient(log.Admin)}
	stored := admin.NewVersioned(consumerinfo.Projection, nil, runner.Config{Name: "orders"})
	deadAt := func(id jobs.ID, offset int64) jobs.Job {
		subject := jobs.Subject{Source: jobs.SourceEvents, Log: "order", Offset: offset}
		return jobs.Job{Ref: jobs.Ref{ID: id}, Subject: subject, State: jobs.Dead}
	}
	selected := []jobs.Job{deadAt("paid", events[0].Offset), deadAt("erasure", events[1].Offset), deadAt("lost", 77)}

	refusals, err := stored.CheckJobs(t.Context(), jobs.Drop, selected)

	require.NoError(t, err)
	assert.Equal(t, map[jobs.ID]string{"erasure": jobs.ErasureRefusal}, refusals)
}
