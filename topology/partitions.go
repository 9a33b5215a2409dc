package topology

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// DefaultPartitions is the default of Config.Partitions. It is small, because the brokers' work grows with the number
// of partitions, even idle ones, whereas one partition decides thousands of commands per second (ADR 1).
const DefaultPartitions int32 = 2

// maxPartitions is the largest number of partitions of a log.
const maxPartitions = 10_000

// PartitionsOf returns the number of partitions that the topics of a log get when they are created.
func (c Config) PartitionsOf(log string) int32 {
	if count, isSet := c.LogPartitions[log]; isSet {
		return count
	}

	if c.Layouts[log].hasOneKey() || slices.Contains(c.BuiltIn, log) {
		return 1
	}

	return cmp.Or(c.Partitions, DefaultPartitions)
}

// hasOneKey reports whether all records of the log have the same key, and therefore the same partition.
func (l Layout) hasOneKey() bool { return l.isBoundary() && !l.Tenants && !l.Keyed }

// CheckLogPartitions returns an error that wraps event.ErrConfig if LogPartitions has an entry that would have no
// effect on the given logs. Call it before topics are created, because only a migration corrects the mistake later.
func (c Config) CheckLogPartitions(logs []string) error {
	for _, name := range slices.Sorted(maps.Keys(c.LogPartitions)) {
		if problem := c.logPartitionsProblem(name, logs); problem != "" {
			return fmt.Errorf("%w: log_partitions has %s=%d, but %s",
				event.ErrConfig, name, c.LogPartitions[name], problem)
		}
	}

	return nil
}

// logPartitionsProblem explains why an entry of LogPartitions would have no effect, or returns "".
func (c Config) logPartitionsProblem(name string, logs []string) string {
	if c.Layouts[name].hasOneKey() && c.LogPartitions[name] > 1 {
		return "a boundary without tenants uses only one partition: remove the entry, or use decider.KeyedBoundary"
	}

	if slices.Contains(logs, name) {
		return ""
	}

	for _, log := range logs {
		if slices.Contains(c.Layouts[log].Members, name) {
			return fmt.Sprintf("%s is stored in the log of the boundary %s: name the boundary instead", name, log)
		}
	}

	return "the program has no such aggregate type or boundary; it has " + strings.Join(logs, ", ")
}
