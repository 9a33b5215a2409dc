package cqrsflowtest

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/inmemory"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// Memory is an application that runs in the memory of one test, with a clock of its own. It decides commands by the
// rules of the command processor, and runs reactors, deadlines and the periods of schedules. Each method returns when
// all work that is due has been done, so a test never waits.
//
// It has no read models, checks no policies and no limits of size, and does not call the functions of subscribers,
// jobs or cqrsflow.Prepare, which need servers. [Memory.Stub] and [Memory.StubJob] stand in for the first two, and a
// test sets prepared fields itself. An erasure changes the state, but not the earlier events.
//
// A stream of a tenant is written "acme/s-1". A Memory is not safe for concurrent use.
type Memory struct {
	t       testing.TB
	program *program.Program
	runtime *inmemory.Runtime
	// sent counts the commands, for their IDs.
	sent   int
	caller caller

	events []*event.Recorded
	// byStream contains events[:indexed]. Events extends it, so that only tests that need it pay for it.
	byStream map[event.Address][]*event.Recorded
	indexed  int

	stubs []stub
	// seenJobs contains the latest result of DeadJobs.
	seenJobs []DeadJob
}

// InMemory returns an empty application whose clock shows the time start. Pass the parts of your application. It needs
// neither a server nor [Main], so its tests can run in parallel:
//
//	mem := cqrsflowtest.InMemory(t, time.Date(2027, time.January, 5, 0, 0, 0, 0, time.UTC), parts...)
//	mem.Send(loan.Aggregate, "l-1", &loanv1.Grant{Months: 12})
//	mem.Advance(90 * 24 * time.Hour)
//	fees := mem.State(loan.Aggregate, "l-1").GetFees()
//
// The test fails if it ends with a dead job that [Memory.DeadJobs] has not returned.
func InMemory(t testing.TB, start time.Time, parts ...cqrsflow.Part) *Memory {
	t.Helper()
	prog, err := program.New(parts...)
	if err != nil {
		t.Fatal("cqrsflowtest: ", err)
	}

	m := &Memory{t: t, program: prog, byStream: map[event.Address][]*event.Recorded{}}
	m.caller.accepted = map[claim]bool{}
	cfg := prog.InMemory()
	cfg.Start = start
	cfg.OnEvent = func(e *event.Recorded) { m.events = append(m.events, e) }
	cfg.Deliver = m.deliver
	m.runtime = inmemory.New(cfg)
	t.Cleanup(m.reportDeadJobs)
	for _, s := range program.Items[program.Schedule](prog) {
		if err := m.send(s.Type, event.StreamID(s.Name), s.Define, nil); err != nil {
			t.Fatal("cqrsflowtest: ", err)
		}
	}

	return m
}

// Now returns the time of the clock, in UTC. Only Advance and AdvanceTo move it.
func (m *Memory) Now() time.Time { return m.runtime.Now() }

// Advance is [Memory.AdvanceTo] for the time that is d after Now.
func (m *Memory) Advance(d time.Duration) {
	m.t.Helper()
	m.AdvanceTo(m.Now().Add(d))
}

// AdvanceTo moves the clock forward to t. On the way, it stops at each deadline and each period, also at those at t, so
// their commands are decided on time.
func (m *Memory) AdvanceTo(t time.Time) {
	if t.Before(m.Now()) {
		m.t.Helper()
		m.t.Fatalf("cqrsflowtest: cannot move the time back from %v to %v", m.Now(), t)
	}
	if m.caller.stub != "" {
		m.t.Helper()
		m.t.Fatal("cqrsflowtest: a stub cannot move the time")
	}

	m.runtime.AdvanceTo(t)
}

// typeOf returns an aggregate type as the application has it, which may be with more options than the test's variable.
func (m *Memory) typeOf(name string) *aggregates.Type {
	typ := m.runtime.Type(name)
	if typ == nil {
		m.t.Helper()
		m.t.Fatalf("cqrsflowtest: the parts have no aggregate type %s", name)
	}

	return typ
}

func (m *Memory) addressOf(typ *aggregates.Type, name event.StreamID) event.Address {
	tenant, id := splitTenant(name)
	if typ.Tenanted != (tenant != "") {
		m.t.Helper()
		m.t.Fatalf("cqrsflowtest: %s/%s: write a stream as TENANT/ID if its aggregate has tenants, and otherwise as ID",
			typ.Name, name)
	}

	return typ.At(tenant, id)
}

// State returns the state of a stream. It fails the test if the stream does not exist, or has been deleted.
func (m *Memory) State[S proto.Message](aggregate *decider.Aggregate[S], id event.StreamID) S {
	m.t.Helper()
	stream := m.runtime.Load(m.addressOf(m.typeOf(aggregate.Name()), id))
	if !hasState(stream) {
		m.t.Fatalf("cqrsflowtest: there is no %s %s", aggregate.Name(), id)
	}

	return codec.Clone(stream.State.(S)).(S)
}

func hasState(stream aggregates.Snapshot) bool {
	return stream.Exists() && !aggregates.IsDeleted(stream.State)
}

// States returns the states of all streams of an aggregate type that exist and have not been deleted, in the order of
// their IDs. It iterates over a copy, so the loop may send commands.
func (m *Memory) States[S proto.Message](aggregate *decider.Aggregate[S]) iter.Seq2[event.StreamID, S] {
	m.t.Helper()
	typ := m.typeOf(aggregate.Name())
	states := map[event.StreamID]S{}
	for address, stream := range m.runtime.All() {
		if address.Aggregate == typ.Name && hasState(stream) {
			states[nameOf(address)] = stream.State.(S)
		}
	}

	return func(yield func(event.StreamID, S) bool) {
		for _, id := range slices.Sorted(maps.Keys(states)) {
			if !yield(id, codec.Clone(states[id]).(S)) {
				return
			}
		}
	}
}

// nameOf reverses splitTenant.
func nameOf(stream event.Address) event.StreamID {
	if stream.Tenant == "" {
		return stream.Stream
	}

	return event.StreamID(stream.Tenant+"/") + stream.Stream
}

// Events returns the events of a stream, oldest first. The caller must not modify them.
func (m *Memory) Events[S proto.Message](aggregate *decider.Aggregate[S], id event.StreamID) []*event.Recorded {
	m.t.Helper()
	for _, e := range m.events[m.indexed:] {
		m.byStream[e.Address()] = append(m.byStream[e.Address()], e)
	}

	m.indexed = len(m.events)
	return slices.Clone(m.byStream[m.addressOf(m.typeOf(aggregate.Name()), id)])
}

// AllEvents returns the events of all streams, in the order in which they were recorded. The caller must not modify
// them.
func (m *Memory) AllEvents() []*event.Recorded { return slices.Clone(m.events) }

// DeadJob is work that a real system would leave to an operator.
type DeadJob struct {
	// Consumer is the name of the reactor, or of the deadline, such as "loan.nextReview".
	Consumer string
	// Aggregate and Stream name the stream whose event or deadline has caused the work.
	Aggregate string
	Stream    event.StreamID
	// Command is nil if the reactor has failed before it had one.
	Command proto.Message
	// Err wraps an [*event.Rejection] if the command was refused.
	Err error
}

// String describes the job.
func (j DeadJob) String() string {
	return fmt.Sprintf("%s, for %s/%s: %v", j.Consumer, j.Aggregate, j.Stream, j.Err)
}

// DeadJobs returns the commands of reactors that were refused, and the events for which a reactor has failed, oldest
// first. It also returns the deadlines whose commands have left them due. These are tried again when their stream
// changes, and at the end of each move of the clock.
func (m *Memory) DeadJobs() []DeadJob {
	m.seenJobs = m.deadJobs()
	return slices.Clone(m.seenJobs)
}

func (m *Memory) deadJobs() (jobs []DeadJob) {
	for _, job := range m.runtime.DeadJobs() {
		jobs = append(jobs, DeadJob{
			Consumer: job.Consumer, Aggregate: job.Stream.Aggregate, Stream: nameOf(job.Stream), Command: job.Command,
			Err: job.Err,
		})
	}

	return jobs
}

// reportDeadJobs fails the test if it has not seen all dead jobs.
func (m *Memory) reportDeadJobs() {
	seen := map[string]int{}
	for _, job := range m.seenJobs {
		seen[job.String()]++
	}

	unseen := slices.DeleteFunc(m.deadJobs(), func(job DeadJob) bool {
		seen[job.String()]--
		return seen[job.String()] >= 0
	})
	if len(unseen) > 0 {
		m.t.Errorf("cqrsflowtest: the test ends with dead jobs (%d); if it expects them, check them with DeadJobs. "+
			"The first is of %s%s", len(unseen), unseen[0], stackOf(unseen[0].Err))
	}
}

// stackOf returns the stack of a panic on a new line, or "" for any other error.
func stackOf(err error) string {
	if !usercode.IsPanic(err) {
		return ""
	}

	return "\n" + usercode.Stack(err).Value.String()
}
