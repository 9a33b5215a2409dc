// Package server contains the constructors of the write side. [Start] starts the role "command", whose processor
// decides commands. [LazyPublisher] and [Senders] send commands, and [HTTPRoutes] accepts them over HTTP.
//
// It is only for cqrsflow's own assembly, which cannot import the internal packages of the folder producer.
// Applications must not use it: it can change in any release.
package server

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Config contains what the role "command" needs besides the settings.
type Config struct {
	// Logs are the aggregate types and boundaries whose commands are decided.
	Logs []*aggregates.Type
	// Topics are their topics, and TopicIDs the recorded IDs of these topics, by name.
	Topics   *topology.Topology
	TopicIDs map[string][16]byte
	// Vault encrypts personal fields. It is nil in a program without personal data.
	Vault personal.Vault
	// Experiments determines which streams keep their variants. It is nil in a program without experiments.
	Experiments Experiments
	// UncomparedLogs names the logs whose local stores can have states that nothing has compared with this executable.
	UncomparedLogs []string
}

// Experiments reports the state of the application's experiments to the processor.
type Experiments = processor.Experiments

// Start starts the role "command". If a server is unavailable, nothing has been started, and Start can be called again.
func Start(ctx context.Context, env *process.Env, role Config) error {
	cfg, err := processorConfig(ctx, env, role)
	if err != nil {
		return err
	}

	measured := newProcessorMetrics(env.TornTransactions)
	cfg.Hooks = measured.hooks(aggregates.Names(role.Logs))
	proc, err := processor.NewProcessor(cfg)
	if err != nil {
		return err
	}

	collectors := append(measured.collectors(),
		diskCollector{space: proc.DiskSpace}, backlogCollector{oldest: proc.OldestUndecided})
	if err := env.Register(collectors...); err != nil {
		return err
	}

	env.Group.Go(lifecycle.Drain, "command processor", proc.Run)
	env.Group.Go(lifecycle.Intake, "requests for snapshots", func(ctx context.Context) error {
		return watchSnapshotRequests(ctx, consumerstate.New(env.Client, env.Kafka, cfg.Prefix), proc)
	})
	registerReadiness(env, proc)
	if !cfg.Follow {
		return nil
	}

	env.Members.WatchBeforeJoining(topology.ProcessorGroup(cfg.Prefix), func() bool {
		_, joined, joinErr := proc.Status()
		return !joined && joinErr == nil
	})
	return reportStores(env, proc)
}

// watchSnapshotRequests passes the requests of `migrate` on to the processor, until ctx ends. `migrate` repeats a
// request that has no effect, so errors and earlier requests do not matter.
func watchSnapshotRequests(ctx context.Context, topic *consumerstate.Topic, proc *processor.Processor) error {
	const interval = time.Second
	var last *consumerstate.State
	for {
		if state, err := topic.Read(ctx); err == nil {
			if last != nil && state.SnapshotRequest != last.SnapshotRequest {
				proc.RequestSnapshots()
			}

			last = state
		}

		if backoff.Sleep(ctx, interval) != nil {
			return nil
		}
	}
}

// processorConfig returns the configuration of the processor, without its hooks.
func processorConfig(ctx context.Context, env *process.Env, role Config) (processor.Config, error) {
	settings := &env.Settings.Processor
	format, err := process.RecordFormat(ctx, env.Settings, role.Logs)
	if err != nil {
		return processor.Config{}, err
	}

	services, err := env.Settings.Principals.Services()
	if err != nil {
		return processor.Config{}, err
	}

	trusted, err := trustedTopics(env, aggregates.Names(role.Logs))
	if err != nil {
		return processor.Config{}, err
	}

	executable, _ := process.Executable() // The check of version numbers logs the error.

	// The memory for caches is split evenly between the processor's cache and the cache of its local store.
	cfg := processor.Config{
		Kafka:            env.Kafka,
		Prefix:           env.Settings.General.Prefix,
		Types:            role.Logs,
		TopicIDs:         role.TopicIDs,
		Truncations:      role.Topics.Truncations,
		Dir:              filepath.Join(env.Settings.General.Data, datadir.Stores, env.Settings.General.Prefix),
		Instance:         settings.Instance,
		SessionTimeout:   settings.SessionTimeout,
		Follow:           settings.Follow,
		Workers:          settings.Workers,
		BatchRecords:     settings.BatchRecords,
		WindowAge:        settings.DedupAge,
		EventBytes:       int(settings.EventBytes),
		RoundEvents:      settings.SnapshotEvents,
		CacheBytes:       int(settings.CacheBytes / 2),
		StoreCacheBytes:  int64(settings.CacheBytes / 2),
		Principals:       env.CommandKeys,
		Services:         services,
		Trusted:          trusted,
		Reject:           settings.Reject,
		Cipher:           role.Vault,
		Experiments:      role.Experiments,
		Executable:       executable,
		UncomparedLogs:   role.UncomparedLogs,
		SignatureValid:   env.SignatureValidity(),
		Format:           format,
		Clock:            env.Clock,
		Isolated:         env.Isolated,
		ExplainsFailures: env.ExplainsFailures(),
		Tracer:           env.Tracer,
		Logger:           env.Log,
	}
	if env.Policies != nil {
		cfg.Authorize = Authorizer{Policies: env.Policies}
		cfg.PoliciesChecksum = env.Policies.Checksum
	}

	if role.Vault == nil {
		return cfg, nil
	}

	cfg.FindErasures = role.Vault.FindErasures
	cfg.HasLiveKeys = role.Vault.HasLiveKeys
	cfg.LostErasures, err = role.Vault.LostErasures(ctx)
	return cfg, err
}

// trustedTopics returns the setting principal.trusted_topics, after it has checked that the setting names only logs.
func trustedTopics(env *process.Env, logs []string) (signature.TrustedTopics, error) {
	trusted, err := env.Settings.Principals.Trusted()
	if err != nil {
		return trusted, err
	}

	if err := trusted.CheckLogs(logs); err != nil {
		return trusted, fmt.Errorf("%s: %w", env.Settings.Name("principal.trusted_topics"), err)
	}

	return trusted, nil
}
