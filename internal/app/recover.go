package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/dirlock"
	"github.com/cqrsflow/cqrsflow/internal/embedded/kafka"
	"github.com/cqrsflow/cqrsflow/internal/program"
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
func Recover(ctx context.Context, cfg *config.Settings, s *program.Set, client *kgo.Client, named ...string) (*Recovered, error) {
	lost, err := topology.New(client, TopologyConfig(cfg), s.Names()).Recover(ctx, named...)
	return &Recovered{Lost: lost, Emptied: []string{}}, err
}

// StoppedKafka starts the Kafka of a `cqrsflow dev` that is not running, sets its address in the settings, and returns a
// function that stops it. If the settings name brokers, or the data directory has no Kafka, it does nothing.
func StoppedKafka(ctx context.Context, cfg *config.Settings, log *slog.Logger) (stop func() error, err error) {
	dir := filepath.Join(cfg.General.Data, kafkaDir)
	if found, _ := contents(dir); len(cfg.Kafka.Brokers) > 0 || len(found) == 0 {
		return func() error { return nil }, nil
	}
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	broker, err := kafka.Start(ctx, kafka.Config{Listener: port, DataDir: dir, Logger: log})
	if errors.Is(err, dirlock.ErrLocked) {
		return nil, fmt.Errorf("%w: %w: stop dev first", event.ErrConfig, err)
	}
	if err != nil {
		return nil, err
	}
	cfg.Kafka.Brokers = []string{broker.Addr()}
	return broker.Close, nil
}

// RecoverCopy prepares logs that a mirror has copied, so that everything else is rebuilt from them: see
// topology.RecoverCopy. It empties the read models first, so that no role can start if that fails. No role may be
// running. Stores that are not in the settings are not changed.
func RecoverCopy(ctx context.Context, cfg *config.Settings, s *program.Set, client *kgo.Client, log *slog.Logger) (*Recovered, error) {
	out := &Recovered{Emptied: []string{}}
	t := topology.New(client, TopologyConfig(cfg), s.Names())
	if err := t.Idle(ctx); err != nil {
		return nil, err
	}
	if cfg.Postgres.URL != "" {
		if err := out.emptySQL(ctx, cfg, s, log); err != nil {
			return nil, err
		}
	}
	var err error
	out.Lost, err = t.RecoverCopy(ctx)
	return out, err
}

// emptySQL empties all versions of all read models in PostgreSQL. It keeps the users' keys, which are not built from
// the log.
func (r *Recovered) emptySQL(ctx context.Context, cfg *config.Settings, s *program.Set, log *slog.Logger) error {
	index, err := searchClient(cfg)
	if err != nil {
		return err
	}
	if index != nil {
		defer index.Close()
	}
	all := append(sqlProjections(s, cfg.General.Prefix), indexes(s, index)...)
	if err := postgres.Migrate(ctx, StoreConfig(cfg, log), postgres.Models(all...)...); err != nil {
		return err
	}
	store, err := postgres.Open(ctx, StoreConfig(cfg, log))
	if err != nil {
		return err
	}
	defer store.Close()
	for _, p := range all {
		of, err := store.Versions(p.Model)
		if err != nil {
			return err
		}
		versions, err := of.Versions(ctx)
		if err != nil {
			return err
		}
		for _, v := range versions {
			if err := store.Reset(ctx, p.Model, v.Number); err != nil {
				return err
			}
			r.Emptied = append(r.Emptied, fmt.Sprintf("%s version %d", p.Model.Name(), v.Number))
		}
	}
	return nil
}
