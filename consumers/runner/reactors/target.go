package reactors

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// A target turns events into records for its topics. It describes these topics as they were at the start of a session,
// and only that session's goroutine uses it.
type target interface {
	// partitions returns the partitions to which the records can go.
	partitions() kadm.TopicsSet
	// await is called before each poll, and blocks while the topics cannot be written. An error ends the session. It is
	// errTargetChanged if the topics are no longer as the target describes them.
	await(ctx context.Context) error
	// records decodes an event and returns its records, with their topics and partitions. The records may use the
	// memory of enc. If onlyIDs is not nil, only the commands with these IDs are returned. An error dead-letters the
	// event.
	records(enc *record.Encoder, e *event.Recorded, onlyIDs []string) ([]*kgo.Record, error)
	// rejection returns the reason for a dead letter if err, which a write has returned, is caused by the content of a
	// record. Otherwise it returns nil.
	rejection(err error) error
}

// errTargetChanged ends a session without counting as a failure. The next session begins at once.
var errTargetChanged = errors.New("the target has changed")

// openTarget returns the target for a session. client must stay open while the target is used.
func (r *Reactor) openTarget(ctx context.Context, client *kgo.Client) (target, error) {
	if r.cfg.Outbound != nil {
		return r.openOutbound(ctx, client)
	}

	counts, err := r.countTargetPartitions(ctx, kadm.NewClient(client))
	if err != nil {
		return nil, err
	}

	return &commandTarget{reactor: r, partitionCounts: counts}, nil
}

// decodeAndCall sets the event's body, and passes the event to the application's function. If the decoding or the
// function panics, it returns an error.
func decodeAndCall[T any](
	cfg *Config,
	recorded *event.Recorded,
	react func(*event.Recorded) ([]T, error),
) (results []T, err error) {
	defer func() {
		if value := recover(); value != nil {
			results = nil
			err = fmt.Errorf("the reaction panicked: %v", value)
			cfg.Logger.Error("the reaction panicked", "event", recorded.ID(), "type", recorded.Type,
				"panic", fmt.Sprint(value),
				"stack", string(debug.Stack()))
		}
	}()

	recorded.Body, err = cfg.Aggregates[recorded.Address().Log()].DecodeEvent(&recorded.Envelope)
	if err != nil {
		return nil, err
	}
	if recorded.Body == nil { // the application no longer uses this event type
		return nil, nil
	}

	return react(recorded)
}
