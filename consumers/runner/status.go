package runner

import (
	"fmt"
	"slices"
	"time"
)

// State is what a partition's worker is doing.
type State string

// The states of a partition.
const (
	// Opening means that the sink's checkpoint is not known yet.
	Opening State = "opening"
	// Live means that events are applied as they arrive.
	Live State = "live"
	// Retrying means that the sink fails, and the current batch is retried.
	Retrying State = "retrying"
	// Stopped means that the partition needs an operator or another version of the program. Other partitions continue,
	// unless the runner is Ordered.
	Stopped State = "stopped"
)

// Status is the status of a projection in this process.
type Status struct {
	Projection string
	Version    int
	// Ordered is Config.Ordered.
	Ordered bool
	Ready   bool
	// Reason is why it is not ready.
	Reason string
	// Partitions are the partitions that this member owns, ordered by topic and number.
	Partitions []PartitionStatus
}

// PartitionStatus is the status of a partition.
type PartitionStatus struct {
	Partition  Partition
	State      State
	Reason     string
	Checkpoint Checkpoint
	// End is the last known end of the log. Lag is how many offsets the checkpoint is behind it. They are -1 if
	// unknown.
	End, Lag int64
	// DeadLetteredStreams counts parked streams. Foreign counts records that cqrsflow did not write.
	DeadLetteredStreams int
	Foreign             int64
	// Applied counts the events and outcomes applied since the partition was assigned.
	Applied int64
	// AppliedThrough is the recorded time of the last event or outcome that was applied, or is not wanted; zero before
	// the first.
	AppliedThrough time.Time
	// FailingSince is the time since which the sink has been failing; zero if it is not. Unavailable is set if the last
	// failure was its server's.
	FailingSince time.Time
	Unavailable  bool
}

// Status returns the projection's status. It does no I/O and is safe for concurrent use.
func (r *Runner) Status() Status {
	s := Status{Projection: r.cfg.Name, Version: r.cfg.Version, Ordered: r.cfg.Ordered}
	workers := r.ownedWorkers()
	r.mu.Lock()
	joined := r.mu.joined
	targets := r.mu.targets
	trouble := r.mu.trouble
	r.mu.Unlock()
	s.Ready = true
	not := func(format string, args ...any) {
		if s.Ready {
			s.Ready = false
			s.Reason = fmt.Sprintf(format, args...)
		}
	}
	for _, w := range workers {
		w.mu.Lock()
		st := w.mu.status
		w.mu.Unlock()
		st.Lag = -1
		if st.End >= 0 {
			st.Lag = max(0, st.End-st.Checkpoint.Next)
		}

		s.Partitions = append(s.Partitions, st)
	}

	slices.SortFunc(s.Partitions, func(a, b PartitionStatus) int { return a.Partition.compare(b.Partition) })
	for _, st := range s.Partitions {
		if st.State == Stopped { // first, because the other reasons resolve themselves
			not("%s stopped: %s", st.Partition, st.Reason)
		}
	}

	switch {
	case !joined && trouble != "":
		not("the consumer group is not joined: %s", trouble)
	case !joined:
		not("the consumer group is not joined yet")
	case targets == nil:
		not("the log's end is not known yet")
	}

	for _, st := range s.Partitions {
		switch {
		case !st.FailingSince.IsZero() && time.Since(st.FailingSince) > r.cfg.UnreadyAfter:
			not("%s has been failing since %s: %s", st.Partition, st.FailingSince.UTC().Format(time.RFC3339), st.Reason)
		case st.State == Opening:
			not("%s is being opened", st.Partition)
		case targets != nil && !r.hasReachedTarget(st, targets):
			not("%s has %d records left to process", st.Partition, targets[st.Partition.key()]-st.Checkpoint.Next)
		}
	}

	return s
}

// hasReachedTarget reports whether a partition has ever reached the end that the log had at the start.
func (r *Runner) hasReachedTarget(st PartitionStatus, targets map[partitionKey]int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := st.Partition.key()
	if !r.mu.passed[k] && st.Checkpoint.Next >= targets[k] {
		r.mu.passed[k] = true
	}

	return r.mu.passed[k]
}

// Ready reports whether every owned partition has reached the end that the log had at the start, and none has stopped
// or been failing for longer than Config.UnreadyAfter. If not, it also returns the reason.
func (r *Runner) Ready() (bool, string) {
	s := r.Status()
	return s.Ready, s.Reason
}

// Waiting reports whether all that can keep the runner from being ready is a server, or a backlog.
func (r *Runner) Waiting() bool {
	return !slices.ContainsFunc(r.Status().Partitions, func(p PartitionStatus) bool {
		return p.State == Stopped || !p.FailingSince.IsZero() && !p.Unavailable
	})
}

// Degraded reports whether an open partition is not expected to catch up without help: it has stopped, its sink fails
// for a reason other than a server, or it has been failing for longer than Config.UnreadyAfter.
func (r *Runner) Degraded() bool {
	return slices.ContainsFunc(r.Status().Partitions, func(p PartitionStatus) bool {
		if p.State == Retrying {
			return !p.Unavailable || time.Since(p.FailingSince) > r.cfg.UnreadyAfter
		}

		return p.State == Stopped
	})
}

// Opened reports whether the runner has joined its group and knows the checkpoints of all its partitions.
func (r *Runner) Opened() bool {
	r.mu.Lock()
	joined := r.mu.joined
	r.mu.Unlock()
	opening := func(p PartitionStatus) bool { return p.State == Opening }
	return joined && !slices.ContainsFunc(r.Status().Partitions, opening)
}
