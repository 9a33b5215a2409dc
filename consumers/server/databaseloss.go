package server

import (
	"context"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
)

// watchDatabase pauses the consumers with effects, and calls Config.OnDatabaseLoss, whenever PostgreSQL has been lost
// or restored. The first check comes before any consumer of this process starts.
func (g *Groups) watchDatabase(ctx context.Context) {
	check := func(ctx context.Context) {
		if err := g.checkDatabase(ctx); err != nil { // Other components report an outage of a server.
			g.env.Log.Debug("cannot check whether PostgreSQL was lost", "error", err)
		}
	}
	check(ctx)
	g.env.Group.Go(lifecycle.Drain, "identity of the database", func(ctx context.Context) error {
		for backoff.Sleep(ctx, lossCheckInterval) == nil {
			check(ctx)
		}

		return nil
	})
	g.env.Group.Go(lifecycle.Drain, "probes of the database", g.answerProbes)
}

// DatabaseAndPauseCheck is like pauseCheck, for a consumer whose progress is in PostgreSQL. Such a consumer must not
// work on a restored database until the next check of watchDatabase.
func (g *Groups) DatabaseAndPauseCheck(consumer string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := g.checkDatabase(ctx); err != nil {
			return err
		}

		return g.supervisor.CheckPause(ctx, consumer)
	}
}

// checkDatabase compares the identity of the database with its copy in Kafka, and updates both.
func (g *Groups) checkDatabase(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lossCheckInterval)
	defer cancel()

	identity, err := g.Store.Identity(ctx)
	if err != nil {
		return err
	}

	_, state := g.supervisor.snapshot()
	if isRecorded(identity, state) {
		return g.Store.RenewIdentity(ctx, identity)
	}

	return g.recordDatabase(ctx)
}

func isRecorded(identity postgres.Identity, state *consumerstate.State) bool {
	return identity.ID == state.Database.ID && identity.SettledAt.Equal(state.Database.SettledAt)
}

// showsLoss reports whether a database is another one than the recorded one, or an earlier copy of it.
func showsLoss(identity postgres.Identity, recorded consumerstate.Database) bool {
	return recorded.ID != "" && (identity.ID != recorded.ID || identity.RenewedAt.Before(recorded.SettledAt))
}

// recordDatabase replaces the copy of the identity. If that copy shows a loss, it also pauses the consumers.
func (g *Groups) recordDatabase(ctx context.Context) error {
	g.recordingDatabase.Lock()
	defer g.recordingDatabase.Unlock()

	// The copy is read first. Otherwise it could be newer than the identity, which would look like a loss.
	state, err := g.supervisor.Refresh(ctx)
	if err != nil {
		return err
	}

	identity, err := g.Store.Identity(ctx)
	if err != nil || isRecorded(identity, state) {
		return err
	}

	pauses := state.Pauses
	if showsLoss(identity, state.Database) {
		if err := g.markUnplaced(ctx); err != nil {
			return err
		}

		const loss = "PostgreSQL was lost, or restored to an earlier time"
		pauses = consumerstate.AfterLoss(pauses, g.cfg.NamesWithEffects, loss)
		for _, onLoss := range g.cfg.OnDatabaseLoss {
			if err := onLoss(ctx, g.Store.Pool()); err != nil {
				return err
			}
		}
	}

	current := consumerstate.Database{ID: identity.ID, SettledAt: identity.SettledAt.UTC()}
	if err := g.States.RecordDatabase(ctx, state, current, pauses); err != nil {
		return err
	}

	_, err = g.supervisor.Refresh(ctx)
	return err
}
