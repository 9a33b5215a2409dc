package processor

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// errRecreated ends a session: its client would go on writing to the topics that it knows by name.
var errRecreated = errors.New("topics were recreated since the session began")

// watch checks, every LookEvery, whether the topics of serving partitions are still the same, which a client is slow to
// notice, and reports a command that takes too long to decide.
//
// It also ends transactions of departed owners that hang in the group's offsets. Until that is done, the client neither
// fetches nor restores their partitions.
func (w *worker) watch(life context.Context, cl *kgo.Client, offsets kadm.TopicsSet) {
	var slow slowCommandDetector
	var told string
	for backoff.Sleep(life, w.p.cfg.CheckInterval) == nil {
		if r := w.deciding.Load(); slow.observe(r, time.Now(), w.p.cfg.TransactionTimeout) {
			w.stuck.Store(r)
			w.log.Error("a command is not decided to its end: the aggregate's functions do not return, and the "+
				"partitions of this worker wait; "+w.rejectHint(r),
				"topic", r.Topic, "partition", r.Partition, "offset", r.Offset, "stream", string(r.Key),
				"command", typeOf(r))
		}

		if err := w.hangingResolver().End(life, offsets); err != nil && life.Err() == nil {
			level := slog.LevelDebug
			if text := err.Error(); txn.NeedsAdministrator(err) && text != told { // once, not at every look
				level, told = slog.LevelWarn, text
			}

			w.log.Log(life, level, "cannot look for hanging transactions, or end one", "error", err)
		}

		there := map[string]topicInfo{}
		for topic, t := range w.p.types {
			if d, err := w.p.describe(life, t); err == nil { // a missing topic is reported elsewhere
				there[topic] = d
			}
		}

		w.mu.Lock()
		for tp, o := range w.mu.owned {
			if _, replaced := there[tp.topic].replaced(
				topology.TopicsOf(w.p.cfg.Prefix, w.p.types[tp.topic].Name)); replaced && o.state == serving {
				w.renewLocked()
			}
		}
		w.mu.Unlock()
	}
}

// slowCommandDetector is the command that was being decided at the last check.
type slowCommandDetector struct {
	record   *kgo.Record
	since    time.Time
	reported bool
}

// observe reports, once per command, that it has been decided for at least most.
func (s *slowCommandDetector) observe(r *kgo.Record, now time.Time, most time.Duration) bool {
	if r == nil || r != s.record {
		*s = slowCommandDetector{record: r, since: now}
		return false
	}

	if s.reported || now.Sub(s.since) < most {
		return false
	}

	s.reported = true
	return true
}

// renewLocked makes the session end after the current transaction.
func (w *worker) renewLocked() {
	w.mu.renew = true
	if w.mu.wake != nil {
		w.mu.wake()
	}
}
