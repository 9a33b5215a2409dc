package runner

import (
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// State is the life cycle state of a partition's worker. The package documentation lists the transitions.
type State string

// The states of a partition.
const (
	// Opening means that the sink's checkpoint is not known yet.
	Opening State = "opening"
	// Live means that events are applied as they arrive.
	Live State = "live"
	// Retrying means that the sink fails, and the current batch is retried.
	Retrying State = "retrying"
	// Stopped means that the partition needs an operator or another release of the application. Other partitions
	// continue, unless the runner is Ordered.
	Stopped State = "stopped"
)

// Status is the status of a projection in this process.
type Status struct {
	Consumer string
	Version  int
	// Ordered is Config.Ordered.
	Ordered bool
	// Ready is the result of Runner.Ready.
	Ready bool
	// Reason explains why the runner is not ready.
	Reason string
	// Problem is the first problem of a partition, or the reason why the consumer group cannot be joined, or "".
	Problem string
	// Partitions are the partitions that this member owns, ordered by topic and number.
	Partitions []PartitionStatus
}

// PartitionStatus is the status of a partition.
type PartitionStatus struct {
	Partition readmodel.Partition
	State     State
	// Reason describes the last error of the partition, if any.
	Reason     string
	Checkpoint readmodel.Checkpoint
	// End is the last known end of the log. Lag is how many offsets the checkpoint is behind it. They are -1 if
	// unknown.
	End, Lag int64
	// DeadLetteredStreams counts the streams with dead letters.
	DeadLetteredStreams int
	// Foreign counts the records that cqrsflow did not write.
	Foreign int64
	// Applied counts the events and outcomes applied since the partition was assigned.
	Applied int64
	// AppliedThrough is the recorded time of the last event or outcome that was applied or skipped. It is zero before
	// the first one.
	AppliedThrough time.Time
	// FailingSince is the time since which the sink has been failing, or zero if it works.
	FailingSince time.Time
	// Unavailable reports whether the sink's last failure was caused by an unavailable server.
	Unavailable bool
	// Hanging reports that the sink has not failed, but has been busy with one batch since FailingSince.
	Hanging bool
	// Backlog describes the waiting events of a subscriber.
	Backlog Backlog
	// Problem is the reason why the partition does not advance, or "".
	Problem string
}

// Status returns the projection's status. It does no I/O and is safe for concurrent use.
func (r *Runner) Status() Status {
	workers := r.ownedWorkers()

	r.mu.Lock()
	joined := r.mu.joined
	targets := r.mu.targets
	groupError := r.mu.groupError
	r.mu.Unlock()

	status := Status{Consumer: r.cfg.Name, Version: r.cfg.Version, Ordered: r.cfg.Ordered, Ready: true}
	for _, w := range workers {
		status.Partitions = append(status.Partitions, w.status())
	}

	slices.SortFunc(status.Partitions, func(a, b PartitionStatus) int {
		return comparePartitions(a.Partition, b.Partition)
	})

	// Stopped partitions are reported first, because the other reasons resolve themselves.
	for _, partition := range status.Partitions {
		if partition.State == Stopped {
			status.setNotReady("%s stopped: %s", partition.Partition, partition.Reason)
		}
		if partition.Problem != "" && status.Problem == "" {
			status.Problem = fmt.Sprintf("%s: %s", partition.Partition, partition.Problem)
		}
	}

	switch {
	case !joined && groupError != "":
		status.setNotReady("the consumer group is not joined: %s", groupError)
		status.Problem = "the consumer group cannot be joined: " + groupError
	case !joined:
		status.setNotReady("the consumer group is not joined yet")
	case targets == nil:
		status.setNotReady("the log's end is not known yet")
	}

	for _, partition := range status.Partitions {
		switch {
		case !partition.FailingSince.IsZero() && time.Since(partition.FailingSince) > r.cfg.UnreadyAfter:
			since := partition.FailingSince.UTC().Format(time.RFC3339)
			status.setNotReady("%s has been failing since %s: %s", partition.Partition, since, partition.Reason)
		case partition.State == Opening:
			status.setNotReady("%s is being opened", partition.Partition)
		case targets != nil && !r.hasReachedTarget(partition, targets):
			remaining := targets[keyOf(partition.Partition)] - partition.Checkpoint.Next
			status.setNotReady("%s has %d records left to process", partition.Partition, remaining)
		}
	}

	return status
}

// setNotReady clears Ready. Only the first reason is kept.
func (s *Status) setNotReady(format string, args ...any) {
	if s.Ready {
		s.Ready = false
		s.Reason = fmt.Sprintf(format, args...)
	}
}

// status returns the status of the worker's partition.
func (w *worker) status() PartitionStatus {
	w.mu.Lock()
	status := w.mu.status
	held := w.mu.held
	applying := w.mu.applying
	isEndOutdated := w.mu.isEndOutdated
	w.mu.Unlock()

	limit := w.runner.cfg.UnreadyAfter
	if applying.exceeds(limit) && status.FailingSince.IsZero() {
		status.State = Retrying
		status.FailingSince = applying.since
		status.Unavailable = false
		status.Hanging = true
		status.Reason = applying.reason
	}

	switch {
	case status.State == Stopped, !status.FailingSince.IsZero():
		status.Problem = status.Reason
	case held.exceeds(limit):
		status.Problem = held.reason
	default:
		status.Problem = status.Backlog.Problem
	}

	status.Lag = -1
	// An outdated end proves that a partition is behind, but not that it has caught up.
	if status.End >= 0 && (!isEndOutdated || status.End > status.Checkpoint.Next) {
		status.Lag = max(0, status.End-status.Checkpoint.Next)
	}

	return status
}

// hasReachedTarget reports whether a partition has ever reached the end that the log had when the runner started.
func (r *Runner) hasReachedTarget(p PartitionStatus, targets map[partitionKey]int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	key := keyOf(p.Partition)
	if p.Checkpoint.Next >= targets[key] {
		r.mu.reachedTarget[key] = true
	}

	return r.mu.reachedTarget[key]
}

// Ready reports whether every owned partition has reached the end that the log had at the start, and none has stopped
// or been failing for longer than Config.UnreadyAfter. If not, it also returns the reason.
func (r *Runner) Ready() (bool, string) {
	s := r.Status()
	return s.Ready, s.Reason
}

// Waiting reports whether the runner will become ready without an operator's help. That is the case if it only waits
// for an unavailable server, or is still catching up with the log.
func (r *Runner) Waiting() bool {
	return !slices.ContainsFunc(r.Status().Partitions, func(p PartitionStatus) bool {
		isFailing := !p.FailingSince.IsZero()
		return p.State == Stopped || (isFailing && !p.Unavailable)
	})
}

// Degraded reports whether an open partition is not expected to catch up without help: it has stopped, its sink fails
// for a reason other than an unavailable server, or it has been failing for longer than Config.UnreadyAfter.
func (r *Runner) Degraded() bool {
	return slices.ContainsFunc(r.Status().Partitions, func(p PartitionStatus) bool {
		if p.State == Retrying {
			return !p.Unavailable || time.Since(p.FailingSince) > r.cfg.UnreadyAfter
		}

		return p.State == Stopped
	})
}

// Opened reports whether the runner has joined its group and has read the checkpoints of all its partitions.
func (r *Runner) Opened() bool {
	r.mu.Lock()
	joined := r.mu.joined
	r.mu.Unlock()

	isOpening := func(p PartitionStatus) bool { return p.State == Opening }
	return joined && !slices.ContainsFunc(r.Status().Partitions, isOpening)
}
