package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Versioned is a Consumer whose progress is stored with package postgres: a projection, a search index or a subscriber.
type Versioned struct {
	// Store contains the consumer's versions. It is nil if the consumer was removed from the program.
	Store rebuild.Store
	// SchemaVersion is the schema version that this release builds. It is 0 if the consumer was removed.
	SchemaVersion int
	// Runner configures the loops that read the log for the consumer. Its version and its sink are not set, because
	// they differ for each version.
	Runner runner.Config
	// Driver runs the consumer. It is nil unless this process has the role "project".
	Driver *rebuild.Driver
	// StoresPersonalData is subscriber.Spec.StoresPersonalData.
	StoresPersonalData bool
	// IsOptional means that a process is ready without the consumer.
	IsOptional bool

	admin *Admin
	kind  consumerinfo.Kind
	// removedVersions are the versions of a consumer that was removed from the program.
	removedVersions []int
}

// NewVersioned returns a Versioned without a Driver.
func (a *Admin) NewVersioned(kind consumerinfo.Kind, store rebuild.Store, cfg runner.Config) *Versioned {
	return &Versioned{Store: store, Runner: cfg, admin: a, kind: kind}
}

// Name implements Consumer.
func (s *Versioned) Name() string { return s.Runner.Name }

// Kind implements Consumer.
func (s *Versioned) Kind() consumerinfo.Kind { return s.kind }

// RetainedGroups implements Consumer. The offsets of a read model need not be kept, because nothing reads them.
func (s *Versioned) RetainedGroups() (groups []consumerstate.Group) {
	versions := s.removedVersions
	if !s.kind.IsReadModel() {
		versions = []int{consumerinfo.EffectVersion}
	}

	for _, version := range versions {
		groups = append(groups, consumerstate.Group{ID: s.groupID(version), IsJoined: true})
	}

	return groups
}

func (s *Versioned) groupID(version int) string {
	return consumerinfo.GroupID(s.admin.Prefix, s.Name(), version)
}

func (s *Versioned) readsLog(log string) bool { return s.Runner.Aggregates[log] != nil }

// Status implements Consumer.
func (s *Versioned) Status(ctx context.Context, m *Measurement) (operator.ConsumerStatus, error) {
	if m.progressErr != nil {
		return UnknownStatus(), m.progressErr
	}

	status := operator.ConsumerStatus{Rebuildable: s.kind.IsReadModel() && s.Store != nil}
	progressErr := s.addProgress(ctx, m, &status)
	if s.kind == consumerinfo.Subscriber && m.IsFresh && m.state.Pauses[s.Name()].Loss != "" {
		status.Problem = s.findDoubt(ctx)
	}

	jobsErr := s.addJobs(ctx, m, &status)
	return status, cmp.Or(progressErr, jobsErr)
}

// addJobs sets the numbers of the jobs, and the failing keys.
func (s *Versioned) addJobs(ctx context.Context, m *Measurement, status *operator.ConsumerStatus) error {
	setCounts(status, unknownCounts)
	if s.kind.IsReadModel() {
		if m.jobsErr == nil {
			setCounts(status, m.readModelJobs[s.Name()])
		}

		return m.jobsErr
	}

	summary, err := s.admin.Queue.Summary(ctx, s.Name())
	if err != nil {
		if !status.Running { // Calls can outlast the membership in the group.
			status.State = operator.StateUnknown
		}

		return err
	}

	setCounts(status, summary.Counts)
	status.Running = status.Running || summary.HasCalls
	if status.Waiting == 0 {
		return nil
	}

	keys, err := s.admin.Queue.FailingKeys(ctx, s.Name(), maxListedKeys)
	for _, key := range keys {
		status.FailingKeys = append(status.FailingKeys, operator.FailingKey{
			Key:       key.Key,
			Aggregate: key.Aggregate,
			Stream:    string(key.Stream),
			Reason:    key.Reason,
			Since:     key.Since.UTC(),
			Probes:    key.Probes,
		})
	}

	return err
}

// addProgress sets the fields Running, Group, Reads, Rebuild and Problem, and the versions. The error explains those
// that are unknown.
func (s *Versioned) addProgress(ctx context.Context, m *Measurement, status *operator.ConsumerStatus) (err error) {
	byTopic := map[string][]operator.FlowPartition{}
	for _, progress := range m.progress {
		if progress.Consumer != s.Name() {
			continue
		}

		group := m.groups[s.groupID(progress.Version)]
		status.Running = status.Running || group.members > 0
		if group.err != nil {
			status.State = operator.StateUnknown
		}

		topic := sourceTopic(m.topicsOf(progress.Aggregate), progress.Source)
		end, endErr := m.endOf(topic, progress.Partition)
		err = cmp.Or(err, group.err, endErr)
		if progress.State == operator.VersionBuilding {
			if status.Rebuild == nil {
				status.Rebuild = &operator.Rebuild{Version: progress.Version}
			}

			if group.members == 0 && group.err == nil && s.belongsToAnotherRelease(progress) {
				status.Problem = describeAbandonedRebuild(progress)
				status.Rebuild.Problem = status.Problem
			}

			done := min(progress.Next, end)
			if endErr != nil {
				done, end = operator.Unknown, operator.Unknown
			}

			status.Rebuild.Done = operator.Sum(status.Rebuild.Done, done)
			status.Rebuild.Total = operator.Sum(status.Rebuild.Total, end)
			continue
		}

		status.Group = s.groupID(progress.Version)
		if s.kind.IsReadModel() {
			status.Version = progress.Version
			status.SchemaVersion = progress.SchemaVersion
		}

		// The aggregate is empty if the version has no checkpoints yet.
		if progress.Aggregate == "" {
			continue
		}

		key := groupPartition{group: status.Group, topic: topic, partition: progress.Partition}
		partition, _ := m.partitionAt(ctx, key, progress.Next) // The error is endErr.
		byTopic[topic] = append(byTopic[topic], partition)
	}

	// A subscriber without any checkpoint has yet to decide where it begins.
	if len(byTopic) > 0 || (status.Version > 0 && (status.Running || m.IsPaused(s.Name()))) {
		err = cmp.Or(err, s.addUnreadPartitions(ctx, m, status.Group, byTopic))
	}

	for _, log := range s.admin.Logs {
		topics := m.topicsOf(log)
		for _, topic := range []string{topics.Events, topics.Outcomes} {
			if partitions := byTopic[topic]; len(partitions) > 0 {
				slices.SortFunc(partitions, comparePartitions)
				status.Reads = append(status.Reads, newInput(log, topic, partitions))
			}
		}
	}

	return err
}

// addUnreadPartitions adds the partitions without a checkpoint, which is only stored with the first batch. The error
// explains those whose end is unknown.
func (s *Versioned) addUnreadPartitions(
	ctx context.Context, m *Measurement, groupID string, byTopic map[string][]operator.FlowPartition,
) (firstErr error) {
	for _, topic := range s.Runner.Topics() {
		for number := range m.Ends[topic] {
			hasNumber := func(partition operator.FlowPartition) bool { return partition.Partition == number }
			if number == wholeTopic || slices.ContainsFunc(byTopic[topic], hasNumber) {
				continue
			}

			partition, err := m.partitionAt(ctx, groupPartition{group: groupID, topic: topic, partition: number}, 0)
			byTopic[topic] = append(byTopic[topic], partition)
			firstErr = cmp.Or(firstErr, err)
		}
	}

	return firstErr
}

// belongsToAnotherRelease reports whether the program has the consumer, but cannot update this version of it.
func (s *Versioned) belongsToAnotherRelease(progress postgres.Progress) bool {
	return s.Store != nil && progress.SchemaVersion != s.SchemaVersion
}

// describeAbandonedRebuild explains a rebuild that another release has requested, and that no process continues. It
// delays erasures and other rebuilds. A process does not cancel it, because it cannot tell an abandoned deployment from
// one whose processes have yet to start. The next `cqrsflow migrate` does.
func describeAbandonedRebuild(progress postgres.Progress) string {
	return fmt.Sprintf("another release has requested version %d, and no process is updating it; "+
		"deploy that release, or run `cqrsflow projection cancel %s`",
		progress.Version, progress.Consumer)
}

// sourceTopic returns the topic of a source, or "" for a version that has no checkpoints yet.
func sourceTopic(topics topology.Topics, source readmodel.Source) string {
	switch source {
	case readmodel.Events:
		return topics.Events
	case readmodel.Outcomes:
		return topics.Outcomes
	default:
		return ""
	}
}

// Report returns the state of the consumer in this process.
func (s *Versioned) Report() Report {
	if s.Driver == nil {
		return Report{}
	}

	report := Report{Ordered: s.Runner.Ordered, HasAbandonedVersion: s.Driver.HasAbandonedVersion()}
	report.Problem, report.RebuildProblem = s.Driver.Problems()
	for version, running := range s.Driver.Runners() {
		for _, status := range running.Status().Partitions {
			report.DeadLetters += status.DeadLetteredStreams + status.Backlog.Dead
			report.Waiting += status.Backlog.Waiting
			report.FailingKeys = append(report.FailingKeys, status.Backlog.FailingKeys...)
			report.Foreign += status.Foreign
			if status.Lag < 0 {
				continue
			}

			report.Partitions = append(report.Partitions, PartitionReport{
				Version:        version,
				Aggregate:      status.Partition.Aggregate,
				Source:         status.Partition.Source,
				Partition:      status.Partition.Number,
				Next:           status.Checkpoint.Next,
				Lag:            status.Lag,
				AppliedThrough: status.AppliedThrough,
			})
		}
	}

	return report
}

// Seek implements Consumer.
func (s *Versioned) Seek(ctx context.Context, request seek.Request) (operator.SeekPlan, error) {
	if s.kind.IsReadModel() {
		return operator.SeekPlan{}, fmt.Errorf(
			"%w: %[2]s is a read model, whose rows would no longer match its position; to "+
				"apply the events again, run `cqrsflow projection rebuild %[2]s`", event.ErrInvalid, s.Name())
	}

	cfg, err := s.subscriberConfig(ctx)
	if err != nil {
		return operator.SeekPlan{}, err
	}

	if err := s.checkErasures(ctx, cfg, request); err != nil {
		return operator.SeekPlan{}, err
	}

	plan, err := runner.Seek(ctx, cfg, s.admin.Client, request)
	if plan.Repeats > 0 {
		plan.Note(noteRepeatedCalls)
	}

	return plan, err
}

func (s *Versioned) subscriberConfig(ctx context.Context) (cfg runner.Config, err error) {
	cfg = s.Runner
	cfg.Version = consumerinfo.EffectVersion
	cfg.Sink, err = s.Store.Prepare(ctx, consumerinfo.EffectVersion)
	return cfg, err
}

// findDoubt returns the reason why a paused subscriber needs a seek, so that the operator learns it before the resume.
func (s *Versioned) findDoubt(ctx context.Context) (doubt string) {
	if s.Store == nil {
		return ""
	}

	cfg, err := s.subscriberConfig(ctx)
	if err == nil {
		doubt, err = runner.Doubt(ctx, cfg, s.admin.Client)
	}
	if err != nil {
		s.admin.Log.Debug("cannot tell whether a subscriber needs a seek; it reports that when it runs", "error", err)
	}

	return doubt
}

// checkErasures returns an error if a seek would make a subscriber that stores personal data skip an erasure. The
// erasure's receipt would then be complete, although the data remains.
func (s *Versioned) checkErasures(ctx context.Context, cfg runner.Config, request seek.Request) error {
	if !s.StoresPersonalData {
		return nil
	}

	cfg.Wants = map[string][]string{}
	cfg.Aggregates = map[string]*aggregates.Type{}
	for log, types := range s.Runner.Wants {
		if slices.Contains(types, personal.ForgottenType) {
			cfg.Wants[log] = []string{personal.ForgottenType}
			cfg.Aggregates[log] = s.Runner.Aggregates[log]
		}
	}

	if len(cfg.Wants) == 0 {
		return nil
	}

	request.Execute = false
	plan, err := runner.Seek(ctx, cfg, s.admin.Client, request)
	if err != nil || plan.Skips == 0 {
		return err
	}

	return fmt.Errorf("%w: %s stores personal data, and would skip up to %d erasures; choose an earlier time, or "+
		"deploy handlers that return consumers.ErrSkip for the unwanted events", event.ErrInvalid, s.Name(), plan.Skips)
}

// Forget implements Consumer.
func (s *Versioned) Forget(ctx context.Context) error { return s.admin.Store.Remove(ctx, s.Name()) }
