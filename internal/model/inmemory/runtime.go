package inmemory

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Config describes an application.
type Config struct {
	// Logs are those of aggregates.Logs.
	Logs      []*aggregates.Type
	Reactors  []Reactor
	Deadlines []aggregates.Deadline
	// Start is the first time of the clock.
	Start time.Time
	// OnEvent, if set, gets each event when it is appended. It must not call the Runtime.
	OnEvent func(*event.Recorded)
	// Deliver, if set, gets each event, in order, once its saga has ended. It stands for subscribers, and may call
	// Send.
	Deliver func(*event.Recorded)

	// Storage, if set, keeps the streams.
	Storage Storage
	// VariantOf, if set, returns the variant of an aggregate type that decides a command, or "" for the default.
	VariantOf func(*aggregates.Type, *wire.Command) string
	// OnDecision, if set, gets each command with its result, also those of reactors and deadlines. It must not call the
	// Runtime.
	OnDecision func(*wire.Command, proto.Message, Result)
}

// Runtime runs an application.
type Runtime struct {
	*Streams
	cfg Config
	now time.Time

	// unhandled contains the events that the reactors have not got yet, and undelivered those that Deliver has not.
	unhandled, undelivered []*event.Recorded
	// isSettling is true while settle runs, so that a command from Deliver does not start it again.
	isSettling bool

	timers   timers
	deadJobs []DeadJob
	// blocked contains the streams of which a reactor has dead-lettered an event.
	blocked map[reactorStream]bool

	// command and encoded are reused by each call of Send, which is done with them before Deliver can call it again.
	command wire.Command
	encoded []byte
}

// DeadJob is work that a real system would leave to an operator.
type DeadJob struct {
	// Consumer is the name of the reactor or the deadline.
	Consumer string
	// Stream is the stream of the event or the deadline that has caused the work.
	Stream event.Address
	// Command is nil if the reactor has failed before it had one.
	Command proto.Message
	Err     error
}

// New returns a Runtime without events.
func New(cfg Config) *Runtime {
	streams := NewStreams(cfg.Logs)
	streams.storage = cfg.Storage
	streams.variantOf = cfg.VariantOf
	return &Runtime{
		Streams: streams,
		cfg:     cfg,
		now:     asRecordedTime(cfg.Start),
		timers:  newTimers(),
		blocked: map[reactorStream]bool{},
	}
}

func asRecordedTime(t time.Time) time.Time { return t.UTC().Truncate(time.Microsecond) }

// Now returns the time of the clock.
func (r *Runtime) Now() time.Time { return r.now }

// DeadJobs returns the dead jobs of reactors, oldest first, followed by the deadlines that are stuck.
func (r *Runtime) DeadJobs() []DeadJob { return slices.Concat(r.deadJobs, r.timers.stuckJobs()) }

// Result is the outcome of a command.
type Result struct {
	// Err is nil if the command is accepted. It is an *event.Rejection, unless the application has a bug.
	Err    error
	Events []*event.Recorded
}

// Send decides a command now, and then runs its saga and the deadlines that have become due. cmd needs an ID, a type
// and an address.
func (r *Runtime) Send(cmd wire.Command, body proto.Message) Result {
	var err error
	r.command = cmd
	if r.encoded, err = codec.AppendMarshal(r.encoded[:0], body); err != nil {
		return Result{Err: err}
	}
	if violation := aggregates.CheckInput(&r.command, codec.ContentTypeProtobuf, r.encoded, body); violation != nil {
		return Result{Err: violation}
	}

	result := r.execute(&r.command, body)
	r.settle()
	return result
}

// AdvanceTo moves the clock forward, and fires each deadline at its time on the way. An earlier time changes nothing.
func (r *Runtime) AdvanceTo(t time.Time) {
	t = asRecordedTime(t)
	if !t.After(r.now) {
		return
	}

	for next, ok := r.timers.next(); ok && !next.After(t); next, ok = r.timers.next() {
		r.now = next
		r.settle()
	}

	r.now = t
	r.timers.retryStuck()
	r.settle()
}

// settle does all work that is due now.
func (r *Runtime) settle() {
	r.runReactors()
	if r.isSettling {
		return
	}

	r.isSettling = true
	defer func() { r.isSettling = false }()
	for {
		for i := 0; i < len(r.undelivered); i++ { // Deliver can add events.
			r.cfg.Deliver(r.undelivered[i])
		}

		r.undelivered = r.undelivered[:0]
		if !r.fireDeadline() {
			return
		}

		r.runReactors()
	}
}

// execute decides a command, and appends its events.
func (r *Runtime) execute(cmd *wire.Command, body proto.Message) Result {
	result := r.decideAndAppend(cmd, body)
	if r.cfg.OnDecision != nil {
		r.cfg.OnDecision(cmd, body, result)
	}

	return result
}

func (r *Runtime) decideAndAppend(cmd *wire.Command, body proto.Message) Result {
	var decision Decision
	var events []*event.Recorded
	err := usercode.Catch(func() (err error) {
		decision = r.Decide(cmd, body, r.now)
		if decision.Err == nil {
			events, err = record(cmd, decision)
		}

		return err
	})
	if err != nil {
		return Result{Err: fmt.Errorf("%w: %w", event.ErrInternal, err)}
	}
	if _, isRejection := errors.AsType[*event.Rejection](decision.Err); isRejection {
		return Result{Err: decision.Err}
	}
	if decision.Err != nil {
		return Result{Err: fmt.Errorf("%w: %w", event.ErrInternal, decision.Err)}
	}

	r.append(cmd, decision.Streams, events)
	return Result{Events: events}
}

// record returns the events of a decision as consumers get them. It fails if one of them cannot be stored.
func record(cmd *wire.Command, decision Decision) (events []*event.Recorded, err error) {
	for i, e := range decision.Events {
		typ := e.Stream.Type
		recorded := &event.Recorded{Envelope: cmd.Event(typ.Name, e.Stream.ID, e.Version)}
		recorded.LastOfCommand = i == len(decision.Events)-1
		if decision.isTransaction {
			recorded.Transaction = event.Transaction{Type: cmd.Type, Aggregate: cmd.Aggregate, Stream: cmd.Stream}
		}

		recorded.Body = codec.Clone(e.Body.(proto.Message)) // The handler's event can share memory with the state.
		recorded.Type, recorded.ContentType, recorded.Data, err = typ.Codec.EncodeEvent(nil, e.Body)
		if err != nil {
			return nil, fmt.Errorf("encode an event: %w", err)
		}

		events = append(events, recorded)
	}

	return events, nil
}

// append stores the changed streams, and queues their events.
func (r *Runtime) append(cmd *wire.Command, streams []*aggregates.TxStream, events []*event.Recorded) {
	for _, stream := range streams {
		if stream.Changed() {
			address := stream.Type.At(cmd.Tenant, stream.ID)
			stream.RecordedTime = r.now
			r.Store(address, stream.Snapshot)
			r.setTimers(address, stream.State)
		}
	}

	r.unhandled = append(r.unhandled, events...)
	if r.cfg.Deliver != nil {
		r.undelivered = append(r.undelivered, events...)
	}
	if r.cfg.OnEvent != nil {
		for _, e := range events {
			r.cfg.OnEvent(e)
		}
	}
}
