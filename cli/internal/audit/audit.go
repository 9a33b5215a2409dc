package audit

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/kafka/logtail"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Config describes what an audit compares. Only Backup and Previous are optional.
type Config struct {
	Client   *kgo.Client
	Topology *topology.Topology
	Prefix   string
	// Logs are the names of the aggregate types and boundaries, and Projections those of the read models.
	Logs, Projections []string
	Store             *consumerserver.Store
	Backup            []backup.PartitionCopy
	// Previous contains the partitions of an earlier report, whose digests must still be right.
	Previous []Partition
	// Progress is called with a log, the number of its offsets that have been read, and their total.
	Progress func(log string, done, total int64)
}

// auditor is the state of Run.
type auditor struct {
	Config
	report     *Report
	recoveries topology.Recoveries
	topicIDs   map[string][16]byte
	// oldHistory contains the partitions whose events the history has read before their last recovery.
	oldHistory []Partition
}

// Run audits all logs. It changes nothing. The parts that cannot be checked are in Report.Failures. An error means that
// nothing could be checked.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	a := auditor{
		Config: cfg,
		report: &Report{
			PreviousDigests: len(cfg.Previous),
			Counts:          map[Source]int64{},
			Differences:     []Difference{},
		},
		topicIDs: map[string][16]byte{},
	}
	actual, err := cfg.Topology.Check(ctx)
	if err != nil {
		return nil, err
	}

	for _, log := range actual {
		maps.Copy(a.topicIDs, log.TopicIDs)
	}

	if a.recoveries, err = topology.ReadRecoveries(ctx, cfg.Client, cfg.Prefix); err != nil {
		return nil, err
	}

	if err := a.checkBackupOrigin(); err != nil {
		a.report.fail("the backup", err)
		a.Backup = nil
	}

	a.report.HasBackup = len(a.Backup) > 0
	if err := a.checkTruncations(ctx); err != nil {
		a.report.fail("the offsets of the consumer groups", err)
	}

	if err := a.findOutdated(ctx); err != nil {
		return nil, err
	}

	for _, log := range cfg.Logs {
		before := a.report.clone()
		if err := a.auditLog(ctx, log); err != nil {
			*a.report = before // A source that was read only in part seems to lack events.
			a.report.fail("the log "+log, err)
		}
	}

	for _, previous := range cfg.Previous {
		if previous.Number >= actual[previous.Log].Partitions {
			a.report.add(InPrevious, previous.String(), "the system no longer has this partition")
		}
	}

	return a.report, nil
}

// checkBackupOrigin returns an error if the offsets in the backup refer to other topics.
func (a *auditor) checkBackupOrigin() error {
	for _, partition := range a.Backup {
		topic := topology.TopicsOf(a.Prefix, partition.Log).Events
		if id := a.topicIDs[topic]; hex.EncodeToString(id[:]) != partition.TopicID {
			return fmt.Errorf("%w: the backup was not taken from the present topic %s; after a restore, which "+
				"compares the new topics with its backup, take a new backup", event.ErrInvalid, topic)
		}
	}

	return nil
}

// checkTruncations reports the readers whose positions contradict the log.
func (a *auditor) checkTruncations(ctx context.Context) error {
	losses, err := a.Topology.Truncations(ctx)
	if err != nil {
		return err
	}

	for _, loss := range losses {
		a.report.add(InLog, Partition{Log: loss.Aggregate, Number: *loss.Partition}.String(), "%s", loss)
	}

	return nil
}

// findOutdated finds the read models whose rows are older than a recovery of the log.
func (a *auditor) findOutdated(ctx context.Context) error {
	positions, err := a.Store.ReadPositions(ctx, a.Prefix)
	for _, p := range positions {
		isCompared := p.IsActive && slices.Contains(a.Projections, p.Consumer) && slices.Contains(a.Logs, p.Aggregate)
		if !isCompared || p.IsCurrent(a.topicIDs, a.recoveries) {
			continue
		}

		if p.Consumer == HistoryName && p.Topic == topology.TopicsOf(a.Prefix, p.Aggregate).Events {
			a.oldHistory = append(a.oldHistory, Partition{Log: p.Aggregate, Number: p.Partition})
		}
		if !slices.Contains(a.report.Outdated, p.Consumer) {
			a.report.Outdated = append(a.report.Outdated, p.Consumer)
		}
	}

	return err
}

// auditLog audits all partitions of a log.
func (a *auditor) auditLog(ctx context.Context, log string) error {
	history, err := openHistory(ctx, a.Store, log)
	if err != nil {
		a.report.fail("the history of "+log, err)
		history = noHistory()
	}
	defer history.close()

	topic := topology.TopicsOf(a.Prefix, log).Events
	_, ends, err := partitionlog.Bounds(ctx, kadm.NewClient(a.Client), topic)
	if err != nil {
		return err
	}

	var done, total int64
	ends.Each(func(end kadm.ListedOffset) { total += end.Offset })
	for _, end := range ends.Offsets().Sorted() {
		progress := func(offset int64) { a.Progress(log, done+min(offset, end.At), total) }
		if err := a.auditPartition(ctx, Partition{Log: log, Number: end.Partition}, history, progress); err != nil {
			return err
		}

		done += end.At
	}

	a.Progress(log, total, total)
	return nil
}

func (a *auditor) auditPartition(ctx context.Context, p Partition, history *historyCopy, progress func(int64)) error {
	audit := partitionAudit{report: a.report, result: p, progress: progress, source: logtail.Partition{
		Client:   a.Client,
		Log:      p.Log,
		Topics:   topology.TopicsOf(a.Prefix, p.Log),
		Number:   p.Number,
		Recovery: a.recoveries.Of(p.Log, p.Number),
	}}
	for _, previous := range a.Previous {
		if previous.Log == p.Log && previous.Number == p.Number {
			audit.previous = previous
		}
	}

	if slices.Contains(a.oldHistory, p) {
		audit.oldHistory = history.events
	} else {
		audit.addCopy(InHistory, history.events, history.ends[p.Number], &audit.result.History)
	}

	for _, copied := range a.Backup {
		if copied.Log == p.Log && copied.Partition == p.Number {
			events := newCursor(copied.Events)
			defer events.stop()
			audit.addCopy(InBackup, events, copied.End, &audit.result.Backup)
		}
	}

	err := audit.run(ctx)
	a.report.Partitions = append(a.report.Partitions, audit.result)
	return err
}
