package app

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/evolution"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/topology"
)

// verifiedLog is what the start has learned about the log. It is empty if no role uses Kafka.
type verifiedLog struct {
	topics *topology.Topology
	// topicIDs are the recorded IDs of the topics, by name.
	topicIDs map[string][16]byte
	// newLogs are the logs that this release adds to the system.
	newLogs []string
	// personalStores names the subscribers that store personal data in any recorded release.
	personalStores []string
}

// verifyLog verifies the topics and the schemas before any role starts. The "command" role then keeps watching the
// retention of the topics.
func (a *App) verifyLog(ctx context.Context, env *process.Env, measured *processMetrics) (verifiedLog, error) {
	if env.Client == nil {
		return verifiedLog{}, nil
	}

	topics := a.program.Topology(env.Client, env.Settings)
	check := process.TopicCheck{
		Settings: env.Settings,
		Logs:     a.program.Logs,
		Config:   a.program.TopologyConfig(env.Settings),
		Topics:   topics,
		Admin:    kadm.NewClient(env.Client),
		Local:    env.Local,
		Log:      env.Log,
	}
	ids, err := retry(ctx, env, func() (map[string][16]byte, error) { return a.checkTopics(ctx, env, check) })
	if err != nil {
		return verifiedLog{}, err
	}

	if env.Has(config.RoleCommand) {
		env.Group.Go(lifecycle.Last, "retention of topics", func(ctx context.Context) error {
			return check.WatchRetention(ctx, measured.setExpiringTopics)
		})
	}

	schemas, err := retry(ctx, env, func() (evolution.Result, error) { return a.checkSchemas(ctx, env, topics) })
	return verifiedLog{
		topics:         topics,
		topicIDs:       ids,
		newLogs:        schemas.NewLogs,
		personalStores: schemas.PersonalStores,
	}, err
}

// checkTopics restores a backup if there is one, verifies the topics, and returns their recorded IDs.
func (a *App) checkTopics(
	ctx context.Context, env *process.Env, check process.TopicCheck,
) (map[string][16]byte, error) {
	if a.options.Restore != nil {
		if err := a.options.Restore(ctx); err != nil {
			return nil, err
		}
	}

	ids, err := check.Run(ctx)
	if err != nil {
		return nil, err
	}

	if !env.Local { // An embedded Kafka belongs to the data directory of this process.
		states := consumerstate.New(env.Client, env.Kafka, env.Settings.General.Prefix)
		if err := consumerserver.CheckSoleDatabase(ctx, env, states); err != nil {
			return nil, err
		}

		if err := process.ClaimPrefix(ctx, env.Settings, states); err != nil {
			return nil, err
		}
	}

	if err := check.Topics.CheckKeysTopic(ctx); err != nil {
		return nil, err
	}

	return ids, warnOfMissingRequests(ctx, env)
}

// warnOfMissingRequests logs the optional requests that the brokers lack. checkTopics has checked the required ones.
func warnOfMissingRequests(ctx context.Context, env *process.Env) error {
	versions, err := kafkaclient.QueryVersions(ctx, env.Client)
	if err != nil {
		return fmt.Errorf("%w: %w", event.ErrUnavailable, err)
	}

	for _, warning := range versions.Warnings() {
		env.Log.Warn(warning)
	}

	return nil
}

// checkSchemas returns an error if the process would misread recorded events, or would not find the data of a renamed
// part. A process with the "command" role also records the program's schemas, because it is about to append events with
// these schemas.
func (a *App) checkSchemas(ctx context.Context, env *process.Env, topics *topology.Topology) (evolution.Result, error) {
	schemaHistory := process.SchemaHistory(env.Client, env.Settings)
	if env.Local { // No other process can be writing to an embedded Kafka, so skip that check.
		schemaHistory.Writing = nil
	}

	check := schemaHistory.Check
	if env.Has(config.RoleCommand) {
		if err := topics.CheckSchemasTopic(ctx); err != nil {
			return evolution.Result{}, err
		}

		check = schemaHistory.Record
	}

	result, err := check(ctx, a.program.Described(env.Has(config.RoleCommand)))
	for _, warning := range result.Warnings {
		env.Log.Warn(warning.Summary, "difference", warning.Detail)
	}

	return result, err
}

// refuseLosses fails if the log has lost records. It is for the embedded broker, whose records cannot come back.
func refuseLosses(ctx context.Context, topics *topology.Topology, settings *config.Settings) error {
	losses, err := topics.Truncations(ctx)
	if err != nil || len(losses) == 0 {
		return err
	}

	var lines strings.Builder
	for _, loss := range losses {
		fmt.Fprintf(&lines, "\n  %s", loss)
	}

	return fmt.Errorf("%w: the embedded Kafka has lost records, as after a power cut:%s\nTo continue without them, "+
		"run `cqrsflow recover --data %s`; to delete all data instead, run `cqrsflow dev --reset`. "+
		"If you have a backup, first read docs/runbook/losses.md",
		event.ErrCorrupt, &lines, settings.General.Data)
}
