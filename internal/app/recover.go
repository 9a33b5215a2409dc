package app

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Recovered is the result of Recover and RecoverCopy.
type Recovered struct {
	// Lost are the topics and partitions that no longer count from their start.
	Lost []topology.Loss `json:"lost"`
	// Emptied are the versions of read models that will be rebuilt, such as "orders version 1".
	Emptied []string `json:"emptied"`
}

// Recover lets roles continue with what the log has after it has lost data: see topology.Recover.
func Recover(
	ctx context.Context,
	cfg *config.Settings,
	s *Program,
	client *kgo.Client,
	named ...string,
) (*Recovered, error) {
	lost, err := s.Topology(client, cfg).Recover(ctx, named...)
	return &Recovered{Lost: lost, Emptied: []string{}}, err
}

// RecoverCopy prepares logs that a mirror has copied, so that everything else is rebuilt from them: see
// topology.RecoverCopy. It empties the read models first, so that no role can start if that fails. No role may be
// running. Stores that are not in the settings are not changed.
func RecoverCopy(
	ctx context.Context,
	cfg *config.Settings,
	s *Program,
	client *kgo.Client,
	log *slog.Logger,
) (*Recovered, error) {
	out := &Recovered{Emptied: []string{}}
	t := s.Topology(client, cfg)
	err := t.CheckIdle(ctx)
	if err != nil {
		return nil, err
	}

	if cfg.Has("postgres.url") {
		if out.Emptied, err = EmptyReadModels(ctx, cfg, s, log); err != nil {
			return nil, err
		}
	}

	out.Lost, err = t.RecoverCopy(ctx)
	return out, err
}

// EmptyReadModels empties all versions of all read models in PostgreSQL, and returns their names. It keeps the users'
// keys, which are not built from the log.
func EmptyReadModels(
	ctx context.Context,
	cfg *config.Settings,
	s *Program,
	log *slog.Logger,
) (emptied []string, err error) {
	all := slices.DeleteFunc(s.Consumers(cfg), func(c Consumer) bool { return c.Off || c.Kind == Subscriber })
	if err := pgstore.Migrate(ctx, StoreConfig(cfg, log), models(all)...); err != nil {
		return nil, err
	}

	store, err := pgstore.Open(ctx, StoreConfig(cfg, log))
	if err != nil {
		return nil, err
	}
	defer store.Close()
	for _, p := range all {
		of, err := store.Versions(p.Model)
		if err != nil {
			return nil, err
		}

		versions, err := of.Versions(ctx)
		if err != nil {
			return nil, err
		}

		for _, v := range versions {
			if err := store.Reset(ctx, p.Model, v.Number); err != nil {
				return nil, err
			}

			emptied = append(emptied, fmt.Sprintf("%s version %d", p.Model.Name(), v.Number))
		}
	}

	return emptied, nil
}
