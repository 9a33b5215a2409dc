//go:build integration || full

package random_test

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
)

// tearTransactions makes Kafka abort parts of a few transactions, under load. Later ones are often the repairs of
// earlier ones. In half of the steps, the process is killed before it can notice the last tear.
func (r *run) tearTransactions(s step) {
	r.firstTearAt.CompareAndSwap(nil, new(time.Now()))
	r.aiming.Lock()
	defer r.aiming.Unlock()
	defer r.startLoad(s)()

	injector := tear.New(r.kafka)
	var killsNext atomic.Bool
	for _, p := range r.processes {
		defer p.kafka.intercept(func(req faults.Request, forward func() error) error {
			injector.Observe(req.Frame)
			if req.Key() == kmsg.EndTxn.Int16() && killsNext.Swap(false) {
				if execution := p.runningUnlessBusy(); execution != nil {
					_ = execution.Freeze() // another step may kill the process at any time
					r.callers.Go(func() { r.killProcess(p, s) })
				}
			}

			return forward()
		})()
	}

	const tears, patience = 4, 5 * time.Second
	random := rand.New(rand.NewPCG(uint64(s.at), uint64(s.choice)))
	for i := range tears {
		plan := r.planTear(random.Uint64())
		if i == tears-1 && s.tenant == 1 {
			plan.Then = func() { killsNext.Store(true) }
		}

		select {
		case err := <-injector.Arm(plan):
			r.logFailure("a tear", err)
		case <-time.After(patience):
			r.logf("no transaction was torn")
		}
	}
}

// planTear returns a plan that aborts random partitions. It keeps the offsets of reactors and outbound topics, because
// any other step may kill their process, and that is the one case in which they repeat work.
func (r *run) planTear(seed uint64) tear.Plan {
	random := rand.New(rand.NewPCG(seed, 0))
	isProcessor := random.IntN(3) > 0
	var id string
	return tear.Plan{
		Matches: func(transactionalID string, _ kadm.TopicsSet) bool {
			id = transactionalID
			return strings.Contains(id, ".processor") == isProcessor && !strings.HasSuffix(id, "-operator")
		},
		Aborts: func(topic string, partition int32) bool {
			aborts := random.IntN(2) == 0 && (isProcessor || topic != tear.Offsets)
			if aborts {
				r.logf("a transaction of %s is aborted in %s/%d", id, topic, partition)
			}

			return aborts
		},
		CommitFails: random.IntN(2) == 0,
	}
}

// verify runs the auditor's command, with the backup if there is one.
func (r *run) verify() error {
	args := []string{"verify"}
	if len(r.backup.increments) > 0 {
		args = append(args, "--backup", r.backup.dir)
	}

	if err := r.command(r.deployed(), args...); err != nil {
		return lawRows.violated("%v", err)
	}

	return nil
}
