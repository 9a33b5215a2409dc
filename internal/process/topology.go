package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/topology"
)

// PlanTopology returns the changes that the topics need, and the changes in the schema registry if there is one.
func PlanTopology(
	ctx context.Context,
	settings *config.Settings,
	topics *topology.Topology,
	types []*aggregates.Type,
) (topology.Plan, error) {
	registry, err := newSchemaRegistry(settings, types)
	if err != nil {
		return topology.Plan{}, err
	}

	plan, err := topics.Plan(ctx)
	if err != nil {
		return plan, err
	}

	if err := topics.PlanSharedTopics(ctx, &plan); err != nil {
		return plan, err
	}

	err = registry.Plan(ctx, &plan)
	return plan, err
}

// ApplyTopology makes the changes of PlanTopology, and returns them.
func ApplyTopology(
	ctx context.Context,
	settings *config.Settings,
	topics *topology.Topology,
	types []*aggregates.Type,
) (topology.Plan, error) {
	plan, err := PlanTopology(ctx, settings, topics, types)
	if err != nil {
		return plan, err
	}

	if err := topics.Apply(ctx, &plan); err != nil {
		return plan, err
	}

	registry, err := newSchemaRegistry(settings, types)
	if err != nil {
		return plan, err
	}

	err = registry.Apply(ctx, plan)
	return plan, err
}

// TopicCheck verifies the topics when a process starts.
type TopicCheck struct {
	Settings *config.Settings
	// Logs are the logs of the program, and Config is the configuration of their topics.
	Logs   []*aggregates.Type
	Config topology.Config
	Topics *topology.Topology
	Admin  *kadm.Client
	// Local is true if Kafka is embedded in the process.
	Local bool
	Log   *slog.Logger
}

// Run verifies the topics, and returns their recorded IDs by name.
//
// If Kafka is embedded, Run creates the topics first. Lost data is then logged instead of returned as an error, because
// an operator can accept the loss only while the embedded Kafka runs. Consumers that had read beyond the loss stop by
// themselves.
func (c TopicCheck) Run(ctx context.Context) (map[string][16]byte, error) {
	if c.Local {
		if err := c.createTopics(ctx); err != nil {
			return nil, err
		}
	}

	err := c.verify(ctx)
	if c.Local && errors.Is(err, event.ErrCorrupt) {
		c.Log.Error("starting anyway", "error", err)
	} else if err != nil {
		return nil, err
	}

	// CheckPrefix runs after verify, because verify has the more helpful error if Kafka is unavailable: it names the
	// relevant settings.
	if !c.Local {
		if err := CheckPrefix(ctx, c.Settings, c.Admin, c.Log); err != nil {
			return nil, err
		}
	}

	ids, err := c.Topics.RecordedTopicIDs(ctx)
	if err != nil {
		return nil, err
	}

	usesTransactions := HasRole(c.Settings, config.RoleCommand, config.RoleReact)
	if !c.Local && usesTransactions && !c.Topics.CanEndHangingTransactions(ctx) {
		c.Log.Info(topology.HangingTransactionsNote)
	}

	return ids, nil
}

// createTopics creates the topics in the embedded Kafka, and logs the problems that remain.
func (c TopicCheck) createTopics(ctx context.Context) error {
	plan, err := ApplyTopology(ctx, c.Settings, c.Topics, c.Logs)
	if err != nil {
		return err
	}

	// The embedded Kafka runs only with this process, so no other command could open its topics.
	if _, err := c.Topics.OpenCommands(ctx); err != nil {
		return err
	}

	for _, finding := range plan.Problems {
		reportedByVerify := finding.Level == topology.Note && finding.Setting == "partitions"
		if !reportedByVerify {
			c.Log.Error("a topic cannot be as configured", "topic", finding.Topic, "problem", finding.Message)
		}
	}

	return nil
}

// verify checks the topics. It logs warnings about differences that do not prevent the start, even if the check fails.
func (c TopicCheck) verify(ctx context.Context) error {
	found, err := c.Topics.Check(ctx)
	names := aggregates.Names(c.Logs)
	c.warnAboutPartitions(found)

	for _, name := range names {
		for _, finding := range found[name].TooSmall {
			c.Log.Warn(finding.Message)
		}

		for _, problem := range found[name].KeepsPersonalData {
			if !c.Local { // The embedded Kafka deletes nothing, whatever the settings are.
				c.Log.Warn(problem + "; run `cqrsflow topology apply`")
			}
		}
	}

	if slices.ContainsFunc(names, func(name string) bool { return found[name].SettingsUnchecked }) {
		c.Log.Warn("this user may not see the settings of the topics, so cqrsflow cannot detect if Kafka lets events " +
			"expire; `cqrsflow doctor` prints the missing ACL")
	}

	if err != nil {
		return err
	}

	return c.checkOpen(found)
}

// checkOpen returns an error if a final backup has closed the commands topics. The consumers of the old system would
// repeat the effects of the new one. Only the role "command" may start, to decide the commands that arrived too late.
func (c TopicCheck) checkOpen(found map[string]topology.Actual) error {
	if slices.Equal(c.Settings.Roles.Roles, []string{config.RoleCommand}) {
		return nil
	}

	for _, name := range aggregates.Names(c.Logs) {
		if found[name].IsClosed {
			return fmt.Errorf("%w: %s", event.ErrConfig, topology.DescribeClosed(found[name].Topics.Commands))
		}
	}

	return nil
}

// warnAboutPartitions logs the settings for partitions that have no effect.
func (c TopicCheck) warnAboutPartitions(found map[string]topology.Actual) {
	cfg := c.Config
	if err := cfg.CheckLogPartitions(aggregates.Names(c.Logs)); err != nil {
		c.Log.Warn("a number of partitions is ignored", "error", err)
	}

	for _, name := range aggregates.Names(c.Logs) {
		if actual := found[name].Partitions; actual != 0 && actual != cfg.PartitionsOf(name) {
			c.Log.Warn("the topics have another number of partitions than configured; the topics are not changed, "+
				"and their number of partitions limits how many processes of a role can work",
				"aggregate", name, "has", actual, "configured", cfg.PartitionsOf(name),
				"setting", c.Settings.Name("log_partitions"))
		}
	}
}

// retentionCheckInterval is how often the settings of the topics are checked after the start.
const retentionCheckInterval = 30 * time.Second

// WatchRetention periodically looks for topic settings that would make Kafka delete the log. It logs them as errors,
// and passes the result of each check to report. The process keeps running, because stopping it would not save any
// data. WatchRetention returns nil when ctx ends.
func (c TopicCheck) WatchRetention(ctx context.Context, report func([]topology.Finding)) error {
	for backoff.Sleep(ctx, retentionCheckInterval) == nil {
		findings, err := c.Topics.FindExpiring(ctx)
		if err != nil { // Other components report that Kafka is unavailable.
			continue
		}

		report(findings)
		for _, finding := range findings {
			c.Log.Error(finding.Message, "topic", finding.Topic, "setting", finding.Setting)
		}
	}

	return nil
}
