package server

import (
	"context"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/consumers/internal/deadline"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Deadline sends a command to each stream of a list when the time in a field of its state has come.
type Deadline = deadline.Deadline

// SendFunc signs a command, publishes it, and waits for its outcome.
type SendFunc = func(
	ctx context.Context, command wire.Command, aggregate, contentType string, body []byte,
) (wire.Outcome, error)

// StartDeadlines starts sending the commands of deadlines. That is part of the "api" role, because that role has
// everything that is needed: the lists, a publisher and the signing keys. send must sign as ReactorService.
func (g *Groups) StartDeadlines(deadlines []Deadline, send SendFunc) {
	for _, d := range deadlines {
		scheduler := &deadline.Scheduler{
			Deadline:   d,
			States:     readstore.NewStates(g.Store.Pool(), d.List),
			Do:         send,
			CheckPause: g.pauseCheck(d.Name()),
			Now:        g.ReachedTime,
			Logger:     g.Log,
		}
		consumer := admin.Deadline{Scheduler: scheduler}
		g.Consumers = append(g.Consumers, consumer)
		g.run(Running{Consumer: consumer, Stage: lifecycle.Drain, Run: scheduler.Run, Report: consumer.Report})
	}
}
