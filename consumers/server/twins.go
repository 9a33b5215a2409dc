package server

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// To a starting process, the database of a second system looks like the replacement of a lost one. The difference is
// that the recorded database is still in use. So such a process writes a probe to Kafka, and each running process that
// can still read the recorded database deletes the probe.

// probeTimeout is how long a starting process waits for the deletion. It is the delay of a start after a real loss.
const probeTimeout = 8 * checkInterval

// CheckSoleDatabase returns an error that wraps event.ErrConfig if running processes with the same prefix have another
// database than this process. It changes nothing in the database.
func CheckSoleDatabase(ctx context.Context, env *process.Env, states *consumerstate.Topic) error {
	if !env.Has(config.RoleProject, config.RoleAPI) {
		return nil
	}

	state, err := states.Read(ctx)
	if err != nil || state.Database.ID == "" {
		return err
	}

	store, err := OpenStore(ctx, env.Settings, env.Log)
	if err != nil {
		return err
	}
	defer store.Close()

	if identity, err := store.Identity(ctx); err != nil || !showsLoss(identity, state.Database) {
		return err
	}

	env.Log.Info("the log was last used with another database; checking whether that one is still in use")
	if err := states.Probe(ctx); err != nil {
		return err
	}

	if state, err = awaitProbe(ctx, states); err != nil || state.IsProbed {
		return err
	}

	// The running processes may have noticed the same loss, and recorded this database meanwhile.
	if identity, err := store.Identity(ctx); err != nil || !showsLoss(identity, state.Database) {
		return err
	}

	return fmt.Errorf("%w: the prefix %s belongs to a running system with another database: give each system its own "+
		"prefix with %s. If this process is part of that system, correct %s; to replace the database, first stop all "+
		"processes that use the former one",
		event.ErrConfig, env.Settings.General.Prefix, env.Settings.Name("prefix"), env.Settings.Name("postgres.url"))
}

// awaitProbe returns the first state without a probe, or the state after probeTimeout.
func awaitProbe(ctx context.Context, states *consumerstate.Topic) (*consumerstate.State, error) {
	deadline := time.Now().Add(probeTimeout)
	for {
		state, err := states.Read(ctx)
		if err != nil || !state.IsProbed || time.Now().After(deadline) {
			return state, err
		}

		if err := backoff.Sleep(ctx, checkInterval/4); err != nil {
			return nil, err
		}
	}
}

// answerProbes deletes each probe while this process has the recorded database. It runs until ctx ends.
func (g *Groups) answerProbes(ctx context.Context) error {
	for backoff.Sleep(ctx, checkInterval) == nil {
		if _, state := g.supervisor.snapshot(); state.IsProbed {
			if err := g.answerProbe(ctx, state.Database); err != nil { // Other components report an outage of a server.
				g.env.Log.Debug("cannot confirm that the database is in use", "error", err)
			}
		}
	}

	return nil
}

func (g *Groups) answerProbe(ctx context.Context, recorded consumerstate.Database) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if identity, err := g.Store.Identity(ctx); err != nil || showsLoss(identity, recorded) {
		return err
	}

	return g.States.DeleteProbe(ctx)
}
