package processor

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// worker is a member of the group. It collects a batch, decides it, and ends the transaction before it polls again,
// because ending a transaction commits everything that was polled. With several workers, one can decide while another
// waits for the brokers.
//
// A worker is one goroutine, which owns the stores, caches and overlays of its partitions once they are restored.
type worker struct {
	p       *Processor
	id      string // the start of the transactional IDs
	log     *slog.Logger
	handler commandHandler
	// refusalLines limits the log lines about the refused commands of other programs.
	refusalLines logLimiter
	enc          encoder
	// batchLimit is the maximum number of commands in the next transaction. It is reduced after a failed transaction,
	// which may have been too large for the timeout or the broker, and grows again with each committed one.
	batchLimit int
	// output describes the last transaction (see resizeBatch).
	output batchOutput
	// sizeLimits contains the limits of the logs whose records Kafka has refused, by name (see size.go).
	sizeLimits map[string]sizeLimit
	// readBack is the check of the last committed transaction, or nil.
	readBack *readBack
	// formerMemberID is the worker's member ID in its last session.
	formerMemberID string
	// deciding is the command that is being decided, for watch.
	deciding atomic.Pointer[kgo.Record]
	// stuck is the last command that watch has found to take too long. crashMarker records the current command for the
	// next start.
	stuck       atomic.Pointer[kgo.Record]
	crashMarker crashMarker

	// mu guards the ownership of partitions, and is never held across I/O. Kafka's callbacks take it, so nothing may
	// wait for a callback while holding it.
	mu struct {
		sync.Mutex
		owned map[topicPartition]*ownedPartition
		// busy is set during a transaction. Partitions that are revoked during that time wait in leaving until the
		// transaction ends.
		busy    bool
		leaving []*ownedPartition
		// joined is true once the group has given the worker its assignment.
		joined bool
		// joinErr is why the worker is not in the group, if its last session ended with an error.
		joinErr error
		// wake ends the current poll.
		wake context.CancelFunc
		// renew is set to end the session and begin a new one.
		renew bool
		// unconfirmed is set if readBack has failed.
		unconfirmed bool
		// gaps are the ranges that passGap has passed to the worker.
		gaps []txn.Gap
	}
}

// newWorker returns the processor's worker with the given index.
func newWorker(p *Processor, index int) *worker {
	w := &worker{
		p:          p,
		id:         p.cfg.group + "-" + p.cfg.Instance + "-" + strconv.Itoa(index),
		batchLimit: p.cfg.BatchRecords,
		sizeLimits: map[string]sizeLimit{},
	}
	w.log = p.cfg.Logger.With("worker", index)
	w.enc.Format = p.cfg.Format
	w.enc.KeyedLogs = aggregates.KeyedLogs(slices.Collect(maps.Values(p.types)))
	w.handler.enc = &w.enc
	logFailure := func(part *partition, cmd *wire.Command, variant, verb string, extraAttrs ...any) {
		message := "the aggregate " + verb + "; the command is rejected"
		if variant != "" {
			message = "a variant " + verb + "; the default decides the command"
		}

		attrs := []any{
			"aggregate", part.typ.Name,
			"variant", variant,
			"stream", cmd.Address().Key(),
			"command", cmd.Type,
			"commandId", cmd.ID,
		}
		w.log.Error(message, append(attrs, extraAttrs...)...)
	}
	w.handler.reportPanic = func(part *partition, cmd *wire.Command, variant string, recovered error) {
		logFailure(part, cmd, variant, "panicked", "error", recovered, usercode.Stack(recovered))
		if hook := p.cfg.Hooks.Panicked; hook != nil {
			hook(part.typ.Name)
		}
	}
	const trialsPerTransaction = 5 // a trial must leave time for the rest of its transaction
	w.handler.trials = trials{
		timeout: p.cfg.TransactionTimeout / trialsPerTransaction,
		stuck: func(aggregate, variant string, cmd *wire.Command) {
			w.log.Error("a variant does not return: the default decides in its place until it does, or until this "+
				"process is restarted",
				"aggregate", aggregate, "variant", variant, "stream", cmd.Stream, "command", cmd.Type,
				"commandId", cmd.ID)
		},
	}
	w.handler.reportFailure = func(part *partition, cmd *wire.Command, variant string, err error) {
		logFailure(part, cmd, variant, "failed", "error", part.typ.Redact(err))
	}
	w.handler.traces = traces{tracer: p.cfg.Tracer, group: p.cfg.group}
	w.handler.clock = p.cfg.Clock
	w.handler.log = w.log
	w.handler.reject = p.cfg.Reject
	w.handler.explainsFailures = p.cfg.ExplainsFailures
	w.handler.cipher = p.cfg.Cipher
	w.handler.lostErasures = p.cfg.LostErasures
	w.handler.auth = authChecker{
		keys:      p.cfg.Principals,
		services:  p.cfg.Services,
		trusted:   p.cfg.Trusted,
		authorize: p.cfg.Authorize,
		checksum:  p.cfg.PoliciesChecksum,
	}
	// The signature of a command covers its variant. Without keys, everyone who may publish may also choose the
	// variant.
	w.handler.isSigned = func(cmd *wire.Command) bool {
		return p.cfg.Principals == nil || (cmd.Principal != "" && !cmd.OmitsAuth)
	}
	w.handler.experiments = p.cfg.Experiments
	w.handler.reportVariant = func(part *partition, result string) {
		if hook := p.cfg.Hooks.Variant; hook != nil {
			hook(part.typ.Name, result)
		}
	}
	return w
}

// run runs one session after the other until ctx ends. After a failed session, it waits with exponential backoff.
func (w *worker) run(ctx context.Context) {
	const (
		minWait = 50 * time.Millisecond
		maxWait = 5 * time.Second
		// stableSession is how long a session must last to reset the wait.
		stableSession = 30 * time.Second
	)
	for wait := minWait; ; wait = min(2*wait, maxWait) {
		began := time.Now()
		err := w.session(ctx)
		if ctx.Err() != nil {
			return
		}

		if errors.Is(err, errRenewed) {
			w.log.Info("starting a new session", "why", err)
			continue
		}

		w.log.Warn("starting a new session", "error", err)
		w.setJoinError(err)
		if time.Since(began) > stableSession {
			wait = minWait
		}
		if backoff.Sleep(ctx, wait) != nil {
			return
		}
	}
}

// setJoinError records why the worker is not in the group.
func (w *worker) setJoinError(why error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.joined = false
	w.mu.joinErr = why
}
