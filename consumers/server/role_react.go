package server

import (
	"context"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
)

// openReactors creates the reactors and outbound topics. They run only in the "react" role. The "api" role creates
// them for operators.
func (g *Groups) openReactors() error {
	service := principal.Principal{Kind: principal.Service, ID: ReactorService}
	shared := reactors.Config{
		Prefix:         g.env.Settings.General.Prefix,
		Client:         g.env.Kafka,
		Admin:          g.Client,
		Instance:       g.env.Settings.Processor.Instance,
		Aggregates:     g.Types,
		Cipher:         g.cfg.Cipher,
		SchemaRegistry: g.cfg.SchemaRegistry,
		NewLogs:        g.cfg.NewLogs,
		EventBytes:     int(g.env.Settings.Processor.EventBytes),
		SessionTimeout: g.env.Settings.Processor.SessionTimeout,
		Sign:           g.env.Signer(service).Sign,
		Logger:         g.env.Log,
	}
	for _, definition := range g.cfg.Reactors {
		cfg := definition.Configure(shared)
		cfg.CheckPause = g.pauseCheck(cfg.Name)
		cfg.OnCommit = g.metrics.reactorHook(cfg.Name, cfg.Topic())
		cfg.OnRepair = g.env.TornTransactions.WithLabelValues(cfg.Name).Inc
		created, err := reactors.New(cfg)
		if err != nil {
			return err
		}

		consumer := g.NewTransactional(created)
		g.Consumers = append(g.Consumers, consumer)
		if g.env.Has(config.RoleReact) {
			g.toStart = append(g.toStart, Running{
				Consumer: consumer,
				Stage:    lifecycle.Drain,
				Run:      created.Run,
				Report:   consumer.Report,
				Role:     config.RoleReact,
				Ready:    created.Ready,
				Waiting:  created.Waiting,
				Optional: created.Degraded,
			})
		}
	}

	g.Finders = append(g.Finders, func(ctx context.Context) (removed []admin.Consumer, err error) {
		found, err := reactors.Removed(ctx, shared, g.Names)
		for _, r := range found {
			removed = append(removed, g.NewTransactional(r))
		}

		return removed, err
	})
	return nil
}

// maxTracedCommands is how many of a reactor's commands for one event and stream ReactionIDs returns. Most reactors
// send only one.
const maxTracedCommands = 8

// ReactionIDs returns the IDs of commands that reactors and deadlines may have sent because of an event. The IDs are
// derived from the event, so nothing has to be looked up.
func ReactionIDs(all []Reactor, deadlines []Deadline, e *event.Envelope) (ids []string) {
	for _, r := range all {
		if r.Outbound != nil { // An outbound topic sends no commands.
			continue
		}

		for commandType := range r.Targets {
			firstID := causation.ReactionID(r.Name, e, commandType)
			for n := range maxTracedCommands {
				ids = append(ids, causation.IndexedID(firstID, n))
			}
		}
	}

	for _, d := range deadlines {
		if d.List.Type.Name == e.Aggregate {
			ids = append(ids, causation.DeadlineID(d.Name(), e, 0))
		}
	}

	return ids
}
