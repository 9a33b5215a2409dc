package audit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/logtail"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// CommandsConfig describes the system whose commands are compared with their outcomes. All fields are required.
type CommandsConfig struct {
	Client   *kgo.Client
	Topology *topology.Topology
	Prefix   string
	Logs     []*aggregates.Type
	// Progress is called with a log, the number of its partitions that have been read, and their total.
	Progress func(log string, done, total int64)
}

// CommandReport is the result of FindLostCommands.
type CommandReport struct {
	// Checked counts the commands that were compared with the outcomes. Unchecked counts those whose outcomes may have
	// expired, or may have been lost before a recovery. Neither includes those up to an acknowledged command.
	Checked   int64 `json:"checked"`
	Unchecked int64 `json:"unchecked"`
	// HasAcknowledged is true if the check of a partition has begun after an acknowledged command.
	HasAcknowledged bool `json:"acknowledged,omitempty"`
	// LostCount is the number of commands without an outcome. Lost lists them, unless Shorten has removed some.
	LostCount int           `json:"lostCount"`
	Lost      []LostCommand `json:"lost"`
	// Checksum identifies the set of these commands. It is empty if there are none.
	Checksum string `json:"checksum,omitempty"`
	// Failures are the logs that could not be checked.
	Failures []Failure `json:"-"`

	// ends is what an acknowledgement of the report records.
	ends []jobs.Acknowledgement
}

// LostCommand is a command that the processors have passed without an outcome. It has no body, because bodies can
// contain personal data.
type LostCommand struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	// ID is the default ID if the record has none. Stream and Type are empty if the record lacks them.
	ID     string `json:"id"`
	Stream string `json:"stream"`
	Type   string `json:"type"`
	// Time is when Kafka has received the command.
	Time time.Time `json:"time"`
	// IsMalformed is true if the processor would refuse the record because of its key or its headers.
	IsMalformed bool `json:"malformed,omitempty"`

	address event.Address
	// hasOwnID is true if the sender has chosen the ID.
	hasOwnID bool
	// nextOutcome is the offset in the outcomes topic from which the command's outcome would have been written.
	nextOutcome int64
}

// Shorten limits r.Lost like the differences of an audit.
func (r *CommandReport) Shorten() { r.Lost = r.Lost[:min(len(r.Lost), maxListed)] }

// commandAuditor is the state of FindLostCommands.
type commandAuditor struct {
	CommandsConfig
	report       *CommandReport
	recoveries   topology.Recoveries
	acknowledged map[jobs.CommandPartition]int64
}

// FindLostCommands compares the commands of all logs with their outcomes. It changes nothing, and its memory grows only
// with the number of commands that have no outcome of their own. An error means that nothing could be checked.
func FindLostCommands(ctx context.Context, cfg CommandsConfig) (*CommandReport, error) {
	actual, err := cfg.Topology.Check(ctx)
	if err != nil {
		return nil, err
	}

	a := commandAuditor{CommandsConfig: cfg, report: &CommandReport{Lost: []LostCommand{}}}
	if a.recoveries, err = topology.ReadRecoveries(ctx, cfg.Client, cfg.Prefix); err != nil {
		return nil, err
	}
	if a.acknowledged, err = readAcknowledgements(ctx, cfg.Client, cfg.Prefix); err != nil {
		return nil, err
	}

	for _, log := range cfg.Logs {
		topics := actual[log.Name]
		topicID := topics.TopicIDs[topology.TopicsOf(cfg.Prefix, log.Name).Commands]
		if err := a.auditLog(ctx, log, topics.Partitions, topicID); err != nil {
			a.report.Failures = append(a.report.Failures, Failure{Subject: "the commands of " + log.Name, Err: err})
		}
	}

	a.report.LostCount = len(a.report.Lost)
	a.report.Checksum = checksumOf(a.report.Lost)
	return a.report, nil
}

// auditLog adds the commands of a log to the report. topicID is the ID of its commands topic.
func (a *commandAuditor) auditLog(ctx context.Context, log *aggregates.Type, partitions int32, topicID [16]byte) error {
	topics := topology.TopicsOf(a.Prefix, log.Name)
	retention, err := a.Topology.MinRetention(ctx, topics.Outcomes)
	if err != nil {
		return err
	}

	var scans []*commandScan
	for number := range partitions {
		recovery := a.recoveries.Of(log.Name, number)
		logID := recovery.LogID(topics.Commands, topicID)
		partition := jobs.CommandPartition{Topic: topics.Commands, Number: number, LogID: hex.EncodeToString(logID[:])}
		scan := &commandScan{
			source: logtail.Partition{
				Client:   a.Client,
				Log:      log.Name,
				Topics:   topics,
				Number:   number,
				Recovery: recovery,
			},
			partition:    partition,
			group:        topology.ProcessorGroup(a.Prefix),
			isBoundary:   log.Members != nil,
			retention:    retention,
			firstCommand: a.acknowledged[partition],
		}
		if a.acknowledged[partition] > 0 {
			a.report.HasAcknowledged = true
		}

		if err := scan.run(ctx); err != nil {
			return err
		}

		scans = append(scans, scan)
		a.Progress(log.Name, int64(number)+1, int64(partitions))
	}

	if err := removeRepeated(ctx, scans); err != nil {
		return err
	}

	for _, scan := range scans {
		a.report.add(scan)
	}

	return nil
}

func (r *CommandReport) add(scan *commandScan) {
	r.Checked += scan.checked
	r.Unchecked += scan.unchecked
	r.Lost = append(r.Lost, scan.lost...)
	if n := len(scan.lost); n > 0 {
		r.ends = append(r.ends, jobs.Acknowledgement{CommandPartition: scan.partition, End: scan.lost[n-1].Offset + 1})
	}
}

func checksumOf(commands []LostCommand) string {
	const checksumBytes = 6
	if len(commands) == 0 {
		return ""
	}

	sum := sha256.New()
	for _, c := range commands {
		fmt.Fprintln(sum, c.Topic, c.Partition, c.Offset, c.Time.UnixMilli())
	}

	return hex.EncodeToString(sum.Sum(nil)[:checksumBytes])
}
