package reactors

import (
	"context"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Effects implements consumerinfo.Effects for a reactor or an outbound topic. Its Config needs none of the fields that
// consumerinfo.System has. For a reactor that this release does not know, only the Name is set.
type Effects struct {
	Config
	// Commands are the types of the commands that the reactor sends.
	Commands []string
}

// Describe implements consumerinfo.Effects.
func (e Effects) Describe() consumerinfo.Description {
	description := consumerinfo.Description{
		Name:            e.Name,
		Kind:            e.kind(),
		IsNameRecorded:  true,
		Reads:           e.Wants,
		BeginsAtStart:   e.BeginAt == consumers.Start,
		IsTransactional: true,
	}
	if e.Outbound != nil {
		description.PassesErasures = true
		description.Copies = consumerinfo.Copies{
			Place: "outbound-topics",
			Item:  e.Outbound.Topic,
			Format: "Records in outbound topics (%s) stay until the topic's retention or compaction removes them. " +
				"Their consumers may have copies.",
		}
		return description
	}

	description.Service = ServiceName
	description.Commands = e.Commands
	description.Targets = e.Targets
	description.Copies = consumerinfo.Copies{
		Place: "reactors",
		Item:  e.Name,
		Format: "If a reactor (%s) has put the data into a command for another aggregate type, that command and its " +
			"outcome stay until the retention of their topics ends.",
	}
	return description
}

// newIn returns a Reactor that works on the state in a system, but is not run.
func newIn(system consumerinfo.System, cfg Config) (*Reactor, error) {
	cfg.Prefix = system.Prefix
	cfg.Client = system.Kafka
	cfg.Admin = system.Client
	cfg.Aggregates = system.Logs
	cfg.Logger = system.Logger
	return New(cfg)
}

// Pending implements consumerinfo.Effects.
func (e Effects) Pending(ctx context.Context, system consumerinfo.System) (consumerinfo.Pending, error) {
	reactor, err := newIn(system, e.Config)
	if err != nil {
		return consumerinfo.Pending{}, err
	}

	return reactor.unfinished(ctx)
}

// PendingAt implements consumerinfo.Effects. It checks all logs, because the running release may read events from more
// logs, and send commands to more logs, than this release does.
func (e Effects) PendingAt(
	ctx context.Context, system consumerinfo.System, cut consumerinfo.Cut,
) (consumerinfo.Pending, error) {
	isLost, err := e.hasLostPosition(ctx, system)
	if err != nil {
		return consumerinfo.Pending{}, err
	}

	inAllLogs := Config{
		Name:  e.Name,
		Wants: map[string][]string{},
		React: func(*event.Recorded) ([]Command, error) { return nil, nil }, // never called
	}
	for log := range system.Logs {
		inAllLogs.Wants[log] = nil
		inAllLogs.Targets = append(inAllLogs.Targets, log)
	}

	reactor, err := newIn(system, inAllLogs)
	if err != nil {
		return consumerinfo.Pending{}, err
	}

	pending, err := reactor.readPending(ctx, cut, reactor.applyOutcomes)
	pending.HasLostPosition = isLost
	return pending, err
}

func (e Effects) hasLostPosition(ctx context.Context, system consumerinfo.System) (bool, error) {
	if len(e.Wants) == 0 {
		return false, nil
	}

	reactor, err := newIn(system, e.Config)
	if err != nil {
		return false, err
	}

	return reactor.hasLostPosition(ctx)
}

// Resume implements consumerinfo.Effects.
func (e Effects) Resume(progress *consumerinfo.Progress) consumerinfo.Resumption {
	return resumption{Progress: progress, topic: e.Topic()}
}
