package reactors

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// commandTarget is the target that sends commands to the commands topics of Config.Targets.
type commandTarget struct {
	reactor *Reactor
	// partitionCounts contains the number of partitions of each commands topic, by aggregate type or boundary.
	partitionCounts map[string]int32
	// maxBatchBytes is the result of Reactor.readBatchBytes.
	maxBatchBytes int
}

// countTargetPartitions returns the number of partitions of each target's commands topic.
func (r *Reactor) countTargetPartitions(ctx context.Context) (map[string]int32, error) {
	counts := map[string]int32{}
	for _, target := range r.cfg.Targets {
		topic := topology.TopicsOf(r.cfg.Prefix, target).Commands
		details, err := kafkaclient.Complete(r.admin.ListTopics(ctx, topic))

		n := len(details[topic].Partitions)
		if err == nil && n == 0 {
			err = errors.New("the topic has none")
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %s: partitions of %s: %w", event.ErrUnavailable, r, topic, err)
		}

		counts[target] = int32(n)
	}

	return counts, nil
}

func (c *commandTarget) partitions() kadm.TopicsSet {
	var all kadm.TopicsSet
	for aggregate, count := range c.partitionCounts {
		for n := range count {
			all.Add(topology.TopicsOf(c.reactor.cfg.Prefix, aggregate).Commands, n)
		}
	}

	return all
}

func (c *commandTarget) unreadable() []string { return nil }

func (c *commandTarget) batchBytes() int { return c.maxBatchBytes }

// await returns at once, because cqrsflow's own topics do not change.
func (c *commandTarget) await(context.Context) error { return nil }

// rejection recognizes only a refusal for size, because the topics have no other reason to reject a single command.
func (c *commandTarget) rejection(err error) error {
	refused, isRefused := errors.AsType[*txn.RecordError](err)
	if !isRefused || !kafkaclient.IsTooLarge(refused) {
		return nil
	}

	return fmt.Errorf("%w: a command that it caused is larger than max.message.bytes of the topic %s",
		event.ErrInvalid, refused.Topic)
}

func (c *commandTarget) records(enc *record.Encoder, e *sourceEvent, wanted selection) ([]*kgo.Record, error) {
	caused, err := c.reactor.deriveCommands(e)
	if err == nil && wanted.only != nil {
		caused, err = selectPending(caused, wanted.only, e)
	}

	if err != nil {
		return nil, err
	}

	out := make([]*kgo.Record, 0, len(caused))
	for i := range caused {
		command := &caused[i]
		if wanted.isReadAgain && wanted.leavesOut(CommandName(command.ID, command.Address())) {
			continue
		}

		command.ReadAgain = wanted.isReadAgain
		if err := c.reactor.sign(command); err != nil {
			return nil, err
		}

		out = append(out, command.record(enc, c.reactor.cfg.Prefix, c.partitionCounts))
	}

	return out, nil
}

// sign signs a command, which must not change afterwards.
func (r *Reactor) sign(command *outgoing) error {
	if r.cfg.Sign == nil {
		return nil
	}

	if err := r.cfg.Sign(&command.Command, command.body.ContentType, command.body.Data); err != nil {
		return fmt.Errorf("it caused a %s: %w", command.Type, err)
	}

	return nil
}

// outgoing is a command with its body.
type outgoing struct {
	wire.Command
	body Command
	// position is the index of the command among all commands of its event.
	position int
}

// record returns the command's record. partitions contains the number of partitions of each target.
func (o *outgoing) record(enc *record.Encoder, prefix string, partitions map[string]int32) *kgo.Record {
	return enc.Command(&o.Command, topology.TopicsOf(prefix, o.body.To.Log()).Commands,
		topology.PartitionOf(o.RecordKey(), partitions[o.body.To.Log()]), o.body.ContentType, o.body.Data)
}

// deriveCommands returns the commands that an event causes, without their signatures.
func (r *Reactor) deriveCommands(recorded *sourceEvent) ([]outgoing, error) {
	caused, err := decodeAndCall(&r.cfg, defaultTimeout, recorded.Recorded, r.cfg.React)
	if err != nil {
		return nil, err
	}

	targets := make([]causation.Target, len(caused))
	for i, command := range caused {
		switch {
		case !slices.Contains(r.cfg.Targets, command.To.Log()):
			return nil, fmt.Errorf("%w: it caused a command for %q, which is not one of the targets",
				event.ErrConfig, command.To.Log())
		case len(command.Data) > maxsize.Command(r.cfg.EventBytes):
			return nil, fmt.Errorf("%w: it caused a %s of %d bytes; at most %d are allowed (processor.event_bytes)",
				event.ErrInvalid, command.Type, len(command.Data), maxsize.Command(r.cfg.EventBytes))
		}

		targets[i] = command.target()
	}

	envelopes, err := causation.Reactions(r.cfg.Name, r.cfg.MaxReactions, &recorded.Envelope, targets)
	if err != nil {
		return nil, err
	}

	out := make([]outgoing, len(caused))
	for i := range caused {
		out[i] = outgoing{Command: envelopes[i], body: caused[i], position: i}
	}

	return out, r.setOthers(out, recorded)
}
