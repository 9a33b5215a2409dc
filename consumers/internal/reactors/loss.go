package reactors

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The offsets of a reactor's group are the only record of the events that it has reacted to. If the log has lost some
// of these events, the reactor stops. Recovering the log (topology.Topology.Recover) removes the offsets, and the
// reactor then waits for Reactor.Seek.

// logState contains the facts that are needed to verify the committed offsets.
type logState struct {
	// ends contains the end offsets of the events topics.
	ends kadm.ListedOffsets
	// recovered reports whether the log was ever recovered from a loss.
	recovered bool
	// truncated contains the partitions that were cut off before the committed offset, each with the offset of the cut.
	// It includes partitions that have grown past the committed offset again.
	truncated kadm.Offsets
	// started contains the state records of the reactor, by the events topics that it has ever read.
	started map[string]reactorState
}

// readLogState returns the logState of the topics, without the fields truncated and started. It also checks that the
// topics have not been recreated.
func (r *Reactor) readLogState(ctx context.Context, topics []string) (state logState, err error) {
	if state.recovered, err = r.wasRecovered(ctx); err != nil {
		return state, err
	}

	unavailable := func(err error) error {
		return fmt.Errorf("%w: %s: its topics: %w", event.ErrUnavailable, r, err)
	}
	details, err := kafkaclient.Complete(r.admin.ListTopics(ctx, topics...))
	if err != nil {
		return state, unavailable(err)
	}

	state.ends, err = kafkaclient.Complete(r.admin.ListEndOffsets(ctx, topics...))
	if err != nil {
		return state, unavailable(err)
	}

	for _, topic := range topics {
		id := [16]byte(details[topic].ID)
		switch known, ok := r.topicIDs[topic]; {
		case !ok:
			r.topicIDs[topic] = id // trusted, because the process has verified the IDs at startup
		case known != id:
			return state, r.dataLossError(topic, "it was deleted and recreated")
		}
	}

	return state, nil
}

// wasRecovered reports whether the log was ever recovered from a loss.
func (r *Reactor) wasRecovered(ctx context.Context) (bool, error) {
	recoveries, err := topology.ReadRecoveries(ctx, r.cfg.Admin, r.cfg.Prefix)
	for _, recovery := range recoveries {
		if len(recovery.Lost) > 0 { // Lost is empty for a restored backup
			return true, nil
		}
	}

	return false, err
}

// checkCommittedOffset returns an error that wraps event.ErrCorrupt if the log no longer contains all records before a
// committed offset.
func (r *Reactor) checkCommittedOffset(state logState, topic string, partition int32, committed kadm.Offset) error {
	place := fmt.Sprintf("%s/%d", topic, partition)
	if cut, ok := state.truncated.Lookup(topic, partition); ok {
		return r.dataLossError(place,
			fmt.Sprintf("it was cut off at offset %d, but events up to %d were reacted to", cut.At, committed.At))
	}

	if end, ok := state.ends.Lookup(topic, partition); ok && committed.At > end.Offset {
		return r.dataLossError(place,
			fmt.Sprintf("it ends at offset %d, but events up to %d were reacted to", end.Offset, committed.At))
	}

	return nil
}

// dataLossError returns the error for a topic or partition that has lost data.
func (r *Reactor) dataLossError(place, reason string) error {
	return fmt.Errorf("%w: %s: the log lost data: %s: %s; check the brokers first, because the data may "+
		"come back; to continue without it, stop every role, run `cqrsflow recover --lost %s`, and set where to "+
		"continue with `cqrsflow consumer seek %s`", event.ErrCorrupt, r, place, reason, place, r.cfg.Name)
}
