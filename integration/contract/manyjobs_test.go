//go:build full

package contract_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// TestManyDeadJobs logs how long an operator waits. A tenth of the jobs have another error, and are retried.
// CQRSFLOW_JOBS sets the number of jobs.
func TestManyDeadJobs(t *testing.T) {
	count, err := strconv.Atoi(cmp.Or(os.Getenv("CQRSFLOW_JOBS"), "100000"))
	require.NoError(t, err, "CQRSFLOW_JOBS must be a number")
	inputs := numberedInputs(count)
	selected, others := inputs[:count/10], inputs[count/10:]

	s := newBacklogSystem(t, subscriber)
	timed := func(step string, do func()) {
		began := time.Now()
		do()
		t.Logf("%s: %v", step, time.Since(began).Round(time.Millisecond))
	}
	awaitDead := func(want int) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			got, err := s.readStatus(subscriber.name)
			require.NoError(c, err)
			require.Equal(c, want, got.DeadLetters)
			require.Zero(c, got.Waiting)
		}, 10*time.Minute, 500*time.Millisecond)
	}

	timed(fmt.Sprint("create ", count, " dead jobs"), func() {
		s.functions.behave(subscriber.name, continues)
		s.feedMany(subscriber, selected)
		awaitDead(len(selected))
		s.functions.behave(subscriber.name, deadLetter)
		s.feedMany(subscriber, others)
		awaitDead(count)
	})

	var page jobs.Page
	list := func(flags ...string) {
		result := s.run(t, append([]string{"jobs", "list", "--json"}, flags...)...)
		require.NoError(t, json.Unmarshal([]byte(result.Stdout), &page), result.String())
	}
	timed("list the first page", func() { list() })
	require.Equal(t, count, page.Total)
	timed("list one stream", func() { list("--stream", "booking/"+others[0]) })
	require.Len(t, page.Items, 1)
	timed("list all", func() { list("--all") })
	require.Len(t, page.Items, count)
	timed("group", func() { list("--group") })
	require.Len(t, page.Groups, 2)
	require.Equal(t, len(selected), page.Groups[1].Count)

	s.functions.behave(subscriber.name, skip)
	var plan harness.Plan
	timed(fmt.Sprint("plan the retry of ", len(selected)), func() {
		plan = s.jobs().Plan(t, "retry", "--consumer", subscriber.name, "--error", page.Groups[1].Error)
	})
	timed("confirm the plan", func() { t.Log(s.must(t, plan.Confirmation...)) })
	timed("finish the retried jobs", func() { awaitDead(len(others)) })

	for _, input := range selected {
		s.requireCalls(t, subscriber, input, 2)
	}

	for _, input := range others {
		s.requireCalls(t, subscriber, input, 1)
	}
}
