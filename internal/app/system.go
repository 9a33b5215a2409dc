package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/topology"
)

// describe describes a consumer group. On a new broker it retries for a few seconds, until there is a coordinator.
func (p *Process) describe(ctx context.Context, group string) (kadm.DescribedGroups, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		described, err := p.admin.DescribeGroups(ctx, group)
		if !errors.Is(err, kerr.CoordinatorNotAvailable) && !errors.Is(err, kerr.CoordinatorLoadInProgress) {
			return described, err
		}
		if backoff.Sleep(ctx, firstRetry) != nil {
			return nil, err
		}
	}
}

// ownPrefix returns an error if another system with the same prefix is running. Otherwise the processors of both would
// share the commands, but decide them with different policies, and each system's read models would get only a part of
// the events.
func (p *Process) ownPrefix(ctx context.Context) error {
	group := commandGroup(p.Settings)
	described, err := p.describe(ctx, group)
	if err != nil {
		return fmt.Errorf("%w: describe the group %s: %w", event.ErrUnavailable, group, err)
	}

	g := described[group]
	if g.Err != nil {
		if !errors.Is(g.Err, kerr.GroupIDNotFound) {
			p.Log.Warn("cannot check whether another system has the same prefix", "group", group, "error", g.Err)
		}

		return nil
	}

	for _, m := range g.Members {
		if other, _ := deadmembers.Parse(m.ClientID); other.System != "" && other.System != p.Settings.General.System {
			return fmt.Errorf("%w: the prefix %s belongs to the running system %s: choose another with %s, or, if "+
				"this process is part of that system, set %s",
				event.ErrUnavailable, p.Settings.General.Prefix, other.System, p.Settings.Name("prefix"),
				p.Settings.Name("system"))
		}
	}

	return nil
}

// ownDatabase returns an error if the read models in the database were made from other topics than this system's: a
// second system with the same prefix, on another Kafka, would serve the first one's rows. After a recovery of the log,
// they are known to differ.
func (p *Process) ownDatabase(ctx context.Context, store *pgstore.Store) error {
	made, err := store.Topics(ctx)
	if err != nil {
		return err
	}

	for aggregate, ids := range made {
		topic := topology.TopicsOf(p.Settings.General.Prefix, aggregate).Events
		if own, ok := p.topicIDs[topic]; !ok || slices.Contains(ids, own) {
			continue
		}

		if recoveries, err := topology.ReadRecoveries(ctx, p.Client, p.Kafka, p.Settings.General.Prefix); err != nil ||
			len(recoveries) > 0 {
			return err
		}

		return fmt.Errorf("%w: the read models in the PostgreSQL schemas %s were made from a topic %s in another "+
			"Kafka: if they are another system's, choose another %s or %s; "+
			"if this Kafka replaces that one, run `cqrsflow recover --copied`",
			event.ErrConfig, store.Of("*"), topic, p.Settings.Name("prefix"), p.Settings.Name("postgres.url"))
	}

	return nil
}
