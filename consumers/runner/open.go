package runner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// open opens the sink's session for the partition and returns the offset to read from. It retries until it succeeds
// or ctx ends, but not after event.ErrCorrupt.
func (w *worker) open(ctx context.Context) (int64, error) {
	for attempt := 0; ; attempt++ {
		offset, err := w.openOnce(ctx)
		switch {
		case err == nil:
			return offset, nil
		case ctx.Err() != nil:
			return 0, ctx.Err()
		case errors.Is(err, event.ErrCorrupt):
			return 0, err
		}

		w.closeSession()
		w.failed(Opening, err, attempt)
		if err := w.r.backoff(ctx, attempt); err != nil {
			return 0, err
		}
	}
}

func (w *worker) openOnce(ctx context.Context) (int64, error) {
	id, err := w.r.kafka.topicID(ctx, w.p)
	if err != nil {
		return 0, err
	}

	recoveries, err := topology.ReadRecoveries(ctx, w.r.client, w.r.cfg.Client, w.r.cfg.Prefix)
	if err != nil {
		return 0, err
	}

	recovery := recoveries.Of(w.p.Aggregate, w.p.Number)
	id = recovery.LogID(w.p.Topic, id)
	p := w.p
	p.TopicID = id
	s, err := w.r.cfg.Sink.Open(ctx, p)
	if err != nil {
		return 0, fmt.Errorf("open %s: %w", p, err)
	}

	w.session = s
	c, found := s.Checkpoint()
	// This must follow the reading of the checkpoint, which the previous owner may have moved up to the log's end.
	starts, err := partitionlog.Starts(ctx, w.r.kafka.adm, p.Number, p.Topic)
	if err != nil {
		return 0, err
	}

	ends, err := partitionlog.Ends(ctx, w.r.kafka.adm, p.Number, p.Topic)
	if err != nil {
		return 0, err
	}

	start, end := starts[p.Topic], ends[p.Topic]
	if !found {
		c = Checkpoint{TopicID: id, Next: start, CommandOffset: -1}
		if w.r.cfg.Once {
			if c.Next, err = w.r.first(ctx, p, start, end); err != nil {
				return 0, err
			}

			// It is stored now, so that nothing is missed if the process ends before the first event.
			if err := s.Apply(ctx, &Batch{Partition: p, To: c}); err != nil {
				return 0, fmt.Errorf("start %s at %d: %w", p, c.Next, err)
			}

			found = true
		}
	}

	if at := recovery.LostAt(p.Topic); found && c.TopicID != id && at > 0 && w.r.cfg.Once {
		if c, err = w.afterLoss(ctx, p, c, at); err != nil {
			return 0, err
		}
	}

	w.mu.Lock()
	refused := w.mu.outOfRange
	w.mu.outOfRange = 0
	w.mu.Unlock()
	if refused > start { // so it was beyond the end, even if the log has grown past it since
		return 0, w.r.lost(p, fmt.Sprintf("it ended before offset %d, up to which it had been read", refused))
	}

	switch {
	case found && c.TopicID != id:
		if at := recovery.LostAt(p.Topic); at > 0 {
			return 0, w.r.recovered(p, at)
		}

		return 0, w.r.lost(p,
			"the topic is not the one that the checkpoint is for: it was deleted and recreated, or another "+
				"installation writes to the same "+
				"tables (each installation needs its own database, whatever its prefix)")
	case c.Next > end:
		return 0, w.r.lost(p, fmt.Sprintf("the checkpoint, %d, is beyond the log's end, %d", c.Next, end))
	case c.Next < start && p.Source == Events:
		return 0, fmt.Errorf("%w of %s: the log starts at %d, after the checkpoint, %d; correct its retention with "+
			"`cqrsflow topology apply`, and restore the missing records",
			errLost, p, start, c.Next)
	}

	read := c.Next
	if read < start {
		// Outcomes expire, so the missed ones are gone.
		w.log.Warn("outcomes expired before they were read", "from", read, "to", start)
		read = start
	}

	pointers, err := s.DeadLetters(ctx)
	if err != nil {
		return 0, fmt.Errorf("parked events of %s: %w", p, err)
	}

	w.id = id
	w.checkpoint = c
	w.position = c
	w.parked.load(pointers)
	w.lookedAt, w.draining = time.Now(), false
	w.unconfirmed = found
	w.witness = found && w.r.cfg.Ordered
	if found {
		// A killed process may have applied batches without committing their offsets, and no further event may come.
		w.r.commits.mark(w.p, read)
	}

	w.mu.Lock()
	st := &w.mu.status
	st.Partition = p
	st.Checkpoint = w.checkpoint
	st.DeadLetteredStreams = w.parked.streams()
	st.Checkpoint.Next = read
	st.End = end
	w.mu.Unlock()
	return read, nil
}

// first returns where a partition without a checkpoint begins: see Config.Once.
func (r *Runner) first(ctx context.Context, p Partition, start, end int64) (int64, error) {
	committed, err := r.kafka.committed(ctx, r.cfg.group(), p)
	switch {
	case err != nil:
		return 0, err
	case committed >= 0:
		return min(max(committed, start), end), nil
	case r.cfg.FromEnd:
		return end, nil
	}

	return start, nil
}

// afterLoss moves the checkpoint of a sink that cannot be filled again past a loss of the log's last records: to the
// first one after the recovery, unless some before it were still to be read. at is the recovery's generation.
func (w *worker) afterLoss(ctx context.Context, p Partition, c Checkpoint, at int64) (Checkpoint, error) {
	after, err := partitionlog.Since(ctx, w.r.kafka.adm, p.Number, at, p.Topic)
	if err != nil {
		return c, err
	}

	next := after[p.Topic]
	pointers, err := w.session.DeadLetters(ctx)
	if err != nil {
		return c, fmt.Errorf("parked events of %s: %w", p, err)
	}

	b := Batch{Partition: p, From: c, To: Checkpoint{TopicID: p.TopicID, Next: min(c.Next, next), CommandOffset: -1}}
	for _, ptr := range pointers {
		if ptr.Offset >= b.To.Next { // it was lost
			b.RemoveDeadLetters = append(b.RemoveDeadLetters, ptr.Offset)
		}
	}

	if err := w.session.Apply(ctx, &b); err != nil {
		return c, fmt.Errorf("continue %s after its loss: %w", p, err)
	}

	w.log.Warn("the log was recovered after a loss; going on with what came later", "from", c.Next, "to", b.To.Next)
	return b.To, nil
}
