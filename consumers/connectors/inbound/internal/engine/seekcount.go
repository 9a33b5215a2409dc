package engine

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
)

// A failover of PostgreSQL can undo a seek, so Kafka has a copy of the number of seeks. That number cannot be part of
// the copy of the progress: Kafka accepts offsets from any process, so an owner that was frozen during the seek could
// overwrite it with the earlier number. It is therefore the only offset of another consumer group, and belongs to
// Config.MarkerTopic.

func (e *Engine) seekCountName() string { return e.cfg.Prefix + groupInfix + e.cfg.Name + ".seeks" }

// writeSeekCount stores the number of seeks in Kafka, after PostgreSQL has committed them.
func (e *Engine) writeSeekCount(ctx context.Context, count int64) error {
	if e.cfg.MarkerTopic == "" {
		return nil
	}

	g := group{name: e.seekCountName()}
	g.offsets.Add(kadm.Offset{Topic: e.cfg.MarkerTopic, At: count, LeaderEpoch: -1})
	return g.write(ctx, e.cfg.Client)
}

// readSeekCount returns the number of seeks that Kafka has, or 0 if it has none.
func (e *Engine) readSeekCount(ctx context.Context) (int64, error) {
	if e.cfg.MarkerTopic == "" {
		return 0, nil
	}

	g, err := readGroup(ctx, e.cfg.Client, e.seekCountName())
	return g.offsets[e.cfg.MarkerTopic][0].At, err
}
