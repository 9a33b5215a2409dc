package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// bareLoop is the baseline for the processor. It consumes the commands, keeps one counter per stream in a map, and
// produces an event and an outcome of the same size for each command, in transactions that also commit the offsets. It
// decodes and checks nothing, and its counters do not survive a restart.
type bareLoop struct {
	*traffic
	from  string           // the topic with the commands
	to    topology.Topics  // the topics for events and outcomes
	batch int              // the maximum number of commands in a transaction
	state map[string]int64 // the version of each stream
	enc   record.Encoder
	sess  *kgo.GroupTransactSession
	begun time.Time     // when the last transaction began
	done  int           // the number of commands processed so far
	rates []float64     // the result of each call of catchUp, in commands per second
	cpu   time.Duration // the CPU time of all calls of catchUp
}

// eventPadding stands in for the data that an order's event adds to the command's body, such as the total and the time.
var eventPadding = []byte("$120.58 2026-01-01T00:00:00Z$")

// newBare returns a bare loop that processes up to batchSize commands in a transaction.
func (t *traffic) newBare(batchSize int) *bareLoop {
	return &bareLoop{traffic: t, from: t.topics.Commands, to: t.bare, batch: batchSize, state: map[string]int64{}}
}

// open creates a session, which continues where the last one stopped.
func (l *bareLoop) open() (err error) {
	name := l.barePrefix() + "-" + strconv.Itoa(l.batch)
	opts := append(slices.Clip(l.kafka),
		kgo.TransactionalID(name),
		kgo.ConsumerGroup(name),
		kgo.ConsumeTopics(l.from),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxBufferedRecords(1<<20),
		kgo.ConcurrentTransactionsBackoff(2*time.Millisecond),
	)
	l.sess, err = kgo.NewGroupTransactSession(opts...) //nolint:forbidigo // the baseline uses only the client library
	if err != nil {
		return fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	return nil
}

// step processes one batch and returns its number of commands.
func (l *bareLoop) step(ctx context.Context) (int, error) {
	fetches := l.sess.PollRecords(ctx, l.batch)
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	if fetches.NumRecords() == 0 {
		return 0, nil
	}

	l.begun = time.Now()
	if err := l.sess.Begin(); err != nil {
		return 0, err
	}

	var failed atomic.Pointer[error]
	promise := func(_ *kgo.Record, err error) {
		if err != nil {
			failed.CompareAndSwap(nil, &err)
		}
	}
	// A transaction that has begun is finished even if ctx ends.
	finishCtx := context.WithoutCancel(ctx)
	count := l.produce(finishCtx, fetches, promise)
	if err := l.sess.Client().Flush(finishCtx); err != nil {
		return 0, err
	}

	committed, err := l.sess.End(finishCtx, kgo.TransactionEndTry(failed.Load() == nil))
	l.enc.Reset()
	if f := failed.Load(); f != nil {
		return 0, *f
	}
	if err != nil || !committed {
		return 0, err
	}

	return count, nil
}

// produce writes an event and an outcome for each fetched command, and returns the number of commands.
func (l *bareLoop) produce(ctx context.Context, fetches kgo.Fetches, promise func(*kgo.Record, error)) (count int) {
	now := time.Now().UTC()
	for it := fetches.RecordIter(); !it.Done(); {
		command := it.Next()
		key := string(command.Key)
		l.state[key]++
		version := event.Version(l.state[key])
		id := commandID(command)
		env := event.Envelope{
			Aggregate:     l.typ.Name,
			Stream:        event.StreamID(key),
			Version:       version,
			Type:          "order.v1.OrderPlaced",
			ContentType:   record.Protobuf,
			Time:          now,
			RecordedTime:  now,
			CausationID:   id,
			CommandOffset: command.Offset,
			LastOfCommand: true,
			Partition:     command.Partition,
			Data:          append(command.Value[:len(command.Value):len(command.Value)], eventPadding...),
		}
		l.sess.Produce(ctx, l.enc.Event(&env, l.to.Events), promise)
		// A real digest is 16 bytes that do not compress, so random bytes can stand in for it.
		digest := binary.NativeEndian.AppendUint64(make([]byte, 0, 16), rand.Uint64())
		outcome := wire.Outcome{
			Aggregate:     env.Aggregate,
			Stream:        env.Stream,
			CommandID:     id,
			Kind:          event.Accepted,
			Version:       version,
			Events:        []event.Ref{{Type: env.Type, Version: version}},
			Position:      env.Position(),
			RecordedTime:  now,
			Partition:     command.Partition,
			CommandOffset: command.Offset,
			Digest:        binary.NativeEndian.AppendUint64(digest, rand.Uint64()),
		}
		rec := l.enc.Outcome(&outcome, l.to.Outcomes)
		l.sess.Produce(ctx, rec, promise)
		count++
	}

	return count
}

// commandID returns the ID in the headers of a command's record.
func commandID(r *kgo.Record) string {
	for i := range r.Headers {
		if r.Headers[i].Key == "ce_id" {
			return string(r.Headers[i].Value)
		}
	}

	return ""
}

// catchUp runs the loop until it has processed total commands, and records the rate from the beginning of the first
// transaction to the end of the last. The context can end it early.
func (l *bareLoop) catchUp(ctx context.Context, total int) error {
	if err := l.open(); err != nil {
		return err
	}
	defer l.sess.Close()
	var took time.Duration
	var first time.Time
	cpuBefore := processCPU()
	doneBefore := l.done
	for l.done < total {
		n, err := l.step(ctx)
		if err != nil {
			if ctx.Err() != nil && l.done > doneBefore {
				break // the time is up, and there is a partial measurement
			}

			return fmt.Errorf("bare loop: %w", err)
		}

		if n == 0 {
			continue
		}
		if first.IsZero() {
			first = l.begun
		}

		l.done += n
		took = time.Since(first)
		l.Progress("bare loop, "+strconv.Itoa(l.batch)+" per transaction", l.done, l.Count)
	}

	l.cpu += processCPU() - cpuBefore
	if l.done > doneBefore {
		l.rates = append(l.rates, rate(l.done-doneBefore, took))
	}

	return nil
}

// run runs the loop until the context ends.
func (l *bareLoop) run(ctx context.Context) error {
	if err := l.open(); err != nil {
		return err
	}
	defer l.sess.Close()
	for {
		_, err := l.step(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("bare loop: %w", err)
		}
	}
}
