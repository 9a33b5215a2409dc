package app

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/topology"
)

// lossCheckInterval is how often the checkpoints in PostgreSQL are compared with the log. It also limits a comparison.
const lossCheckInterval = 5 * time.Second

// watchCheckpoints reports checkpoints that are beyond the log, so that command processors stop these partitions. The
// first comparison comes before the processor of this process starts.
func (p *Process) watchCheckpoints(ctx context.Context) error {
	p.reportLosses(ctx)
	p.Group.Go(lifecycle.Drain, "comparison of checkpoints with the log", func(ctx context.Context) error {
		for backoff.Sleep(ctx, lossCheckInterval) == nil {
			p.reportLosses(ctx)
		}

		return nil
	})
	return nil
}

// reportLosses makes one comparison. Other components report an outage of a server.
func (p *Process) reportLosses(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lossCheckInterval)
	defer cancel()
	stored, err := p.Store.ReadPositions(ctx, p.Settings.General.Prefix)
	if err == nil {
		var positions []topology.ReadPosition
		for _, position := range stored {
			positions = append(positions, position.ReadPosition)
		}

		err = p.Program.Topology(p.Client, p.Settings).ReportLosses(ctx, p.topicIDs, positions)
	}

	if err != nil {
		p.Log.Debug("cannot compare the checkpoints with the log", "error", err)
	}
}

// refuseLosses fails if the log has lost records. It is for the embedded broker, whose records cannot come back.
func (p *Process) refuseLosses(ctx context.Context) error {
	losses, err := p.Program.Topology(p.Client, p.Settings).Truncations(ctx)
	if err != nil || len(losses) == 0 {
		return err
	}

	var lines strings.Builder
	for _, loss := range losses {
		fmt.Fprintf(&lines, "\n  %s", loss)
	}

	return fmt.Errorf("%w: the embedded Kafka has lost records, as after a power cut:%s\nTo continue without them, "+
		"run `cqrsflow recover --data %s`; to delete all data instead, run `cqrsflow dev --reset`. "+
		"If you have a backup, first read docs/runbook/losses.md",
		event.ErrCorrupt, &lines, p.Settings.General.Data)
}
