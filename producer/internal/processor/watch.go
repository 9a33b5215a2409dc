package processor

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// errRenewed ends a session whose clients no longer match the log. For example, they identify topics by name, and would
// keep writing to recreated topics.
var errRenewed = errors.New("topics were recreated or have lost records since the session began")

// watch runs its checks once per CheckInterval, until the session ends. It checks whether the topics of serving
// partitions were recreated, because a Kafka client is slow to notice that. It also reports a command that takes too
// long to decide.
//
// watch also ends the transactions that former owners have left open in the topic with the group's offsets. Until these
// transactions have ended, the client neither fetches nor restores the affected partitions.
func (w *worker) watch(sessionCtx context.Context, offsets kadm.TopicsSet) {
	var slow slowCommandDetector
	var lastWarning string
	for backoff.Sleep(sessionCtx, w.p.cfg.CheckInterval) == nil {
		if r := w.deciding.Load(); slow.observe(r, time.Now(), w.p.cfg.TransactionTimeout) {
			w.stuck.Store(r)
			w.log.Error("a command is not decided to its end: the aggregate's functions do not return, and the "+
				"partitions of this worker wait; "+w.rejectHint(r),
				"topic", r.Topic, "partition", r.Partition, "offset", r.Offset, "stream", record.KeyOf(r),
				"command", typeOf(r))
		}

		if err := w.hangingResolver().End(sessionCtx, offsets); err != nil && sessionCtx.Err() == nil {
			level := slog.LevelDebug
			text := err.Error()
			if txn.NeedsAdministrator(err) && text != lastWarning { // warn once, not at every check
				level = slog.LevelWarn
				lastWarning = text
			}

			w.log.Log(sessionCtx, level, "cannot look for hanging transactions, or end one", "error", err)
		}

		current := map[string]topicInfo{}
		for topic, t := range w.p.types {
			if info, err := w.p.describe(sessionCtx, t); err == nil { // a missing topic is reported elsewhere
				current[topic] = info
			}
		}

		w.mu.Lock()
		for tp, o := range w.mu.owned {
			topics := topology.TopicsOf(w.p.cfg.Prefix, w.p.types[tp.topic].Name)
			_, replaced := current[tp.topic].findRecreatedTopic(topics)
			isTruncated := w.p.evidence.check(w.p.types[tp.topic].Name, tp.number) != nil
			if (replaced || isTruncated) && o.state == serving {
				w.renewLocked()
			}
		}
		w.mu.Unlock()
	}
}

// slowCommandDetector remembers the command that was being decided at the last check.
type slowCommandDetector struct {
	record   *kgo.Record
	since    time.Time
	reported bool
}

// observe reports whether the command in a record has been in progress for at least the timeout. It returns true only
// once per command.
func (s *slowCommandDetector) observe(r *kgo.Record, now time.Time, timeout time.Duration) bool {
	if r == nil || r != s.record {
		*s = slowCommandDetector{record: r, since: now}
		return false
	}

	if s.reported || now.Sub(s.since) < timeout {
		return false
	}

	s.reported = true
	return true
}

// renewLocked makes the session end after the current transaction. The caller must hold w.mu.
func (w *worker) renewLocked() {
	w.mu.renew = true
	w.wakeLocked()
}

// wakeLocked ends the current poll. The caller must hold w.mu.
func (w *worker) wakeLocked() {
	if w.mu.wake != nil {
		w.mu.wake()
	}
}
