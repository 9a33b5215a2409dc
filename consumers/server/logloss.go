package server

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/topology"
)

// lossCheckInterval is how often the checkpoints in PostgreSQL are compared with the log. It also limits a comparison.
const lossCheckInterval = 5 * time.Second

// watchCheckpoints reports checkpoints that are beyond the log, so that command processors stop these partitions. The
// first comparison comes before the processor of this process starts.
func (g *Groups) watchCheckpoints(ctx context.Context) {
	g.reportLosses(ctx)
	g.env.Group.Go(lifecycle.Drain, "comparison of checkpoints with the log", func(ctx context.Context) error {
		for backoff.Sleep(ctx, lossCheckInterval) == nil {
			g.reportLosses(ctx)
		}

		return nil
	})
}

// reportLosses makes one comparison. Other components report an outage of a server.
func (g *Groups) reportLosses(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lossCheckInterval)
	defer cancel()
	stored, err := g.Store.ReadPositions(ctx, g.env.Settings.General.Prefix)
	if err == nil {
		var positions []topology.ReadPosition
		for _, position := range stored {
			positions = append(positions, position.ReadPosition)
		}

		err = g.cfg.Topics.ReportLosses(ctx, g.cfg.TopicIDs, positions)
	}

	if err != nil {
		g.env.Log.Debug("cannot compare the checkpoints with the log", "error", err)
	}
}
