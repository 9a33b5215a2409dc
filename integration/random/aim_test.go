//go:build integration || full

package random_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// A commit takes milliseconds, so a kill at a random time nearly always finds a process that waits. The faults in this
// file instead begin when a process sends a certain request to Kafka.

// point is a step of a commit or of a handover.
type point struct {
	name string
	// matches reports whether a request begins the step. The name of the consumer group contains the text group.
	matches func(req faults.Request, group string) bool
}

// commitPoints are the steps that package txn describes.
var commitPoints = []point{
	{"the registration of the partitions", isTransactional(kmsg.AddPartitionsToTxn)},
	{"the write of the records", isTransactional(kmsg.Produce)},
	{"the write of the offsets", isTransactional(kmsg.TxnOffsetCommit)},
	{"the end of the transaction", isTransactional(kmsg.EndTxn)},
}

// handoverPoints are the steps with which a process takes over a partition.
var handoverPoints = []point{
	{"the join", func(req faults.Request, group string) bool {
		join, ok := req.Request.(*kmsg.JoinGroupRequest)
		return ok && strings.Contains(join.Group, group)
	}},
	{"the assignment", func(req faults.Request, group string) bool {
		assignment, ok := req.Request.(*kmsg.SyncGroupRequest)
		return ok && strings.Contains(assignment.Group, group)
	}},
	{"the wait for the former owner's transaction", func(req faults.Request, group string) bool {
		fetch, ok := req.Request.(*kmsg.OffsetFetchRequest)
		isOfGroup := func(g kmsg.OffsetFetchRequestGroup) bool { return strings.Contains(g.Group, group) }
		return ok && fetch.RequireStable && slices.ContainsFunc(fetch.Groups, isOfGroup)
	}},
	{"the restore of the local store", func(req faults.Request, _ string) bool {
		return listsOffsets(req, ".snapshots") && listsOffsets(req, ".commands")
	}},
}

// followerPoints are the steps with which a process updates a followed store. A worker that gets the partition
// meanwhile has to wait for that store.
var followerPoints = []point{
	{"the read of the group's offset for a cut", func(req faults.Request, _ string) bool {
		fetch, ok := req.Request.(*kmsg.OffsetFetchRequest)
		isOfProcessor := func(g kmsg.OffsetFetchRequestGroup) bool { return strings.HasSuffix(g.Group, ".processor") }
		return ok && !fetch.RequireStable && slices.ContainsFunc(fetch.Groups, isOfProcessor)
	}},
	{"the read of the log into a local store", func(req faults.Request, _ string) bool {
		fetch, ok := req.Request.(*kmsg.FetchRequest)
		return ok && fetch.MaxWaitMillis == 0 // consumers wait for records
	}},
}

// listsOffsets reports whether a request lists the offsets of a topic whose name has the suffix.
func listsOffsets(req faults.Request, suffix string) bool {
	list, ok := req.Request.(*kmsg.ListOffsetsRequest)
	hasSuffix := func(t kmsg.ListOffsetsRequestTopic) bool { return strings.HasSuffix(t.Topic, suffix) }
	return ok && slices.ContainsFunc(list.Topics, hasSuffix)
}

func isTransactional(key kmsg.Key) func(faults.Request, string) bool {
	return func(req faults.Request, group string) bool {
		return req.Key() == key.Int16() && strings.Contains(req.TransactionalID, group)
	}
}

// aim is the moment at which a fault begins.
type aim struct {
	point point
	group string
	// isDelivered is true if the broker gets the request before the fault. The process never gets the response before.
	isDelivered bool
}

// aimOf derives an aim from a step. Two of three aims are at the processor, and the others at the reactor.
func aimOf(s step, points []point) aim {
	groups := []string{".processor", ".processor", "." + bank.Reactor}
	return aim{point: points[s.choice%len(points)], group: groups[s.account], isDelivered: s.tenant == 1}
}

func (a aim) String() string {
	if a.isDelivered {
		return fmt.Sprintf("after %s (%s)", a.point.name, a.group)
	}

	return fmt.Sprintf("before %s (%s)", a.point.name, a.group)
}

// hit is a process that has been frozen at its aim.
type hit struct {
	process   *process
	execution *harness.Process
	// release must get one value: whether the request, if it has not been delivered yet, is delivered now.
	release chan<- bool
}

func (r *run) killInCommit(s step) { r.strikeInCommit(s, r.killAt) }

func (r *run) freezeInCommit(s step) { r.strikeInCommit(s, r.freezeAt) }

func (r *run) killInHandover(s step) { r.strikeInHandover(s, r.killAt) }

func (r *run) freezeInHandover(s step) { r.strikeInHandover(s, r.freezeAt) }

// strikeInCommit applies a fault to the first process that reaches a step of a commit.
func (r *run) strikeInCommit(s step, fault func(hit, step)) {
	r.aiming.Lock()
	defer r.aiming.Unlock()
	defer r.startLoad(s)()
	if h, found := r.awaitHit(aimOf(s, commitPoints), r.processes...); found {
		fault(h, s)
	}
}

// strikeInHandover restarts one process, and applies a fault to the other one while that takes over the partitions.
func (r *run) strikeInHandover(s step, fault func(hit, step)) {
	r.aiming.Lock()
	defer r.aiming.Unlock()
	defer r.startLoad(s)()

	points := handoverPoints
	if r.hasFollowers {
		points = slices.Concat(handoverPoints, followerPoints)
	}

	var restarting sync.WaitGroup
	defer restarting.Wait()
	restarting.Go(r.processes[(s.process+1)%processCount].restart)
	if h, found := r.awaitHit(aimOf(s, points), r.processes[s.process]); found {
		fault(h, s)
	}
}

// awaitHit freezes the first of the processes that reaches an aim. Another fault can prevent that, so it gives up after
// a while. It needs r.aiming.
func (r *run) awaitHit(a aim, candidates ...*process) (h hit, found bool) {
	hits := make(chan hit, 1)
	var isOver atomic.Bool
	for _, p := range candidates {
		defer p.kafka.intercept(func(req faults.Request, forward func() error) error {
			if !a.point.matches(req, a.group) {
				return forward()
			}

			execution := p.runningUnlessBusy()
			if execution == nil || !isOver.CompareAndSwap(false, true) {
				return forward()
			}

			_ = execution.Freeze() // another step may kill the process at any time
			release := make(chan bool, 1)
			hits <- hit{process: p, execution: execution, release: release}
			if a.isDelivered || <-release {
				return forward()
			}

			return net.ErrClosed
		})()
	}

	const patience = 10 * time.Second
	select {
	case h = <-hits:
	case <-time.After(patience):
		if isOver.CompareAndSwap(false, true) {
			r.logf("no process was %v", a)
			return hit{}, false
		}

		h = <-hits
	}

	r.logf("%s is hit %v", h.execution.Name, a)
	return h, true
}

func (r *run) killAt(h hit, s step) {
	h.release <- false
	r.killProcess(h.process, s)
}

// freezeAt keeps a process frozen until it has lost its partitions. The process then continues its work for a second
// before a heartbeat can tell it of the loss, so that only the brokers can stop it.
func (r *run) freezeAt(h hit, s step) {
	r.pause(sessionTimeout + time.Second + s.lasts)

	informed := make(chan struct{})
	defer close(informed)
	defer h.process.kafka.intercept(func(req faults.Request, forward func() error) error {
		if req.Key() == kmsg.Heartbeat.Int16() {
			<-informed
		}

		return forward()
	})()

	h.release <- true
	_ = h.execution.Thaw()
	r.pause(time.Second)
}
