package reactors

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// A target turns events into records for its topics. It describes these topics as they were at the start of a session,
// and only that session's goroutine uses it.
type target interface {
	// partitions returns the partitions to which the records can go.
	partitions() kadm.TopicsSet
	// unreadable returns the topics that the Kafka user may write but not read.
	unreadable() []string
	// batchBytes returns the size of the batches that the topics accept, or 0 if it is unknown.
	batchBytes() int
	// await is called before each poll, and blocks while the topics cannot be written. An error ends the session. It is
	// errTargetChanged if the topics are no longer as the target describes them.
	await(ctx context.Context) error
	// records decodes an event and returns its records, with their topics and partitions. The records may use the
	// memory of enc. An error dead-letters the event.
	records(enc *record.Encoder, e *sourceEvent, wanted selection) ([]*kgo.Record, error)
	// rejection returns the reason for a dead letter if err, which a write has returned, is caused by the content of a
	// record. Otherwise it returns nil.
	rejection(err error) error
}

// sourceEvent is an event to which the reactor reacts.
type sourceEvent struct {
	event.Recorded
	// loggedData is the body as it is in the log, before Reactor.decrypt.
	loggedData []byte
}

// selection says which commands of an event are sent, and how.
type selection struct {
	// only contains the commands to send. nil means all commands.
	only []consumerinfo.PendingCommand
	// isReadAgain is true if an operator has made the reactor read the event again. The dead and the dropped commands
	// are then left out.
	isReadAgain bool
	dead        map[string]bool
	dropped     droppedSet
}

// leavesOut reports whether the command with a name (see CommandName) is dead or dropped.
func (s selection) leavesOut(name string) bool { return s.dead[name] || s.dropped.contains(name) }

// errTargetChanged ends a session without counting as a failure. The next session begins at once.
var errTargetChanged = errors.New("the target has changed")

// openTarget returns the target for a session.
func (r *Reactor) openTarget(ctx context.Context) (target, error) {
	if r.cfg.Outbound != nil {
		return r.openOutbound(ctx)
	}

	counts, err := r.countTargetPartitions(ctx)
	if err != nil {
		return nil, err
	}

	return &commandTarget{reactor: r, partitionCounts: counts, maxBatchBytes: r.readBatchBytes(ctx)}, nil
}

// defaultTimeout limits the time for decoding an event and calling the application's function.
const defaultTimeout = 5 * time.Second

// decodeAndCall sets the body of a copy of the event, and passes that copy to the application's function. A skipped
// event has no results.
func decodeAndCall[T any](
	cfg *Config, timeout time.Duration, recorded event.Recorded, react func(*event.Recorded) ([]T, error),
) ([]T, error) {
	results, err := usercode.Call(context.Background(), timeout, func(context.Context) (_ []T, err error) {
		recorded.Body, err = cfg.Aggregates[recorded.Address().Log()].DecodeEvent(&recorded.Envelope)
		if err != nil || recorded.Body == nil { // without a body, the application no longer uses this event type
			return nil, err
		}

		return react(&recorded)
	})
	if usercode.IsPanic(err) {
		cfg.Logger.Error("the reaction panicked", "event", recorded.ID(), "type", recorded.Type,
			"error", err, usercode.Stack(err))
	}
	if usercode.ResultOf(err) == usercode.Skipped {
		return nil, nil
	}

	return results, err
}

// mustWait reports whether the error of the application's function makes the reactor wait, instead of dead-lettering
// the event.
func mustWait(err error) bool {
	result := usercode.ResultOf(err)
	return result == usercode.Later || result == usercode.Unavailable
}
