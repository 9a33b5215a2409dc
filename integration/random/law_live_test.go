//go:build integration || full

package random_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
)

// liveQuery watches the statement of a tenant at one process, as a web page would.
type liveQuery struct {
	process *process
	tenant  string
	// latest is the last message of the open connection, or nil.
	latest atomic.Pointer[string]
}

// startLiveQueries keeps a live query open at each process, until the run ends.
func (r *run) startLiveQueries() {
	for i, p := range r.processes {
		q := &liveQuery{process: p, tenant: bank.Tenants[i%len(bank.Tenants)]}
		r.liveQueries = append(r.liveQueries, q)
		r.background.Go(func() {
			for r.pause(200 * time.Millisecond) {
				r.receive(q)
			}
		})
	}
}

// receive stores the messages of one connection, until a fault ends it.
func (r *run) receive(q *liveQuery) {
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	live, err := livetest.Dial(ctx, q.process.api+statementPath, "Authorization: Bearer "+q.tenant)
	if err != nil {
		return
	}

	defer q.latest.Store(nil)
	for {
		message, err := live.Next()
		if err != nil || strings.HasPrefix(message, "problem ") {
			return
		}

		r.abort(checkIsolation(request{tenant: q.tenant, path: statementPath}, harness.Response{Body: []byte(message)}))
		q.latest.Store(&message)
	}
}

// checkLiveQueries compares each live query with an ordinary query, which the law of the rows compares with the model.
func (r *run) checkLiveQueries() error {
	var errs []error
	for _, q := range r.liveQueries {
		var want []bank.Entry
		if err := r.query(q.process, q.tenant, statementPath, &want); err != nil {
			return err
		}

		errs = append(errs, checkLatestMessage(q.tenant, q.latest.Load(), want))
	}

	return errors.Join(errs...)
}

func checkLatestMessage(tenant string, message *string, want []bank.Entry) error {
	if message == nil {
		return lawLive.unmet("the live query of %s has no result", tenant)
	}

	var got []bank.Entry
	if err := json.Unmarshal([]byte(*message), &got); err != nil {
		return lawLive.violated("the live query of %s has the message %s: %v", tenant, *message, err)
	}
	if slices.Equal(got, want) {
		return nil
	}

	for _, entry := range want {
		if !slices.Contains(got, entry) {
			return lawLive.unmet("the live query of %s lacks %+v", tenant, entry)
		}
	}

	return lawLive.unmet("the live query of %s has %+v, want %+v", tenant, got, want)
}

func TestTheLawOfLiveQueriesCanFail(t *testing.T) {
	want := []bank.Entry{{Ref: "a"}, {Ref: "b"}}
	for name, test := range map[string]struct {
		message *string
		want    string
	}{
		"the current result": {new(`[{"ref": "a"}, {"ref": "b"}]`), ""},
		"no connection":      {nil, "no result"},
		"an older result":    {new(`[{"ref": "a"}]`), "lacks"},
		"an erased name":     {new(`[{"ref": "a", "name": "Ada"}, {"ref": "b"}]`), "lacks"},
		"an undone entry":    {new(`[{"ref": "a"}, {"ref": "b"}, {"ref": "c"}]`), "want"},
		"half of a message":  {new(`[{"ref": "a"}`), "is violated"},
	} {
		t.Run(name, func(t *testing.T) { assertVerdict(t, test.want, checkLatestMessage("north", test.message, want)) })
	}
}
