package measure

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// The numbers of orders between an order and its payment.
const (
	promptPaymentDelay = 1000
	latePaymentDelay   = 100_000
)

var backlogWorkloads = map[string]workload{
	results.PromptPayments:          {paymentDelay: promptPaymentDelay},
	results.LatePayments:            {paymentDelay: latePaymentDelay},
	results.PromptPaymentsWithUUIDs: {paymentDelay: promptPaymentDelay, hasUUIDs: true},
	results.LatePaymentsWithUUIDs:   {paymentDelay: latePaymentDelay, hasUUIDs: true},
}

// backlogs measures the selected kinds of backlog for the exactly-once programs.
func (b *bench) backlogs(ctx context.Context) error {
	if err := b.warmBrokersForBacklog(ctx); err != nil {
		return err
	}

	for _, kind := range b.Backlogs {
		for _, prog := range alternate(b.exactlyOnce(), b.Rounds) {
			err := b.withPipeline(ctx, prog, results.PartBacklog, func(ctx context.Context, p *pipeline) error {
				return p.measureBacklog(ctx, kind)
			})
			if err != nil {
				return err
			}
		}
	}

	return nil
}

// measureBacklog publishes to the running program, because only a running JVM can be warm. Publishing takes a few
// percent of the time that the program needs, so the program works on a backlog from the start.
func (p *pipeline) measureBacklog(ctx context.Context, kind string) error {
	load := backlogWorkloads[kind]
	load.events = p.Backlog
	warmUp, err := p.warmForBacklog(ctx)
	if err != nil {
		return err
	}

	p.checkpoint(ctx)
	listIndexes, historyIndexes, err := p.countIndexes(ctx)
	if err != nil {
		return err
	}

	before := p.cpuTimes()
	began := time.Now()
	if err := p.process(ctx, load); err != nil {
		return err
	}

	result := results.Result{
		Figure:   results.Figure{Part: results.PartBacklog, Case: kind, Program: p.program.name},
		Flags:    p.flags(p.program),
		WarmUp:   warmUp,
		Commands: load.events,
		Rate:     results.Round(float64(load.events)/time.Since(began).Seconds(), 0),
		CPU:      p.cpuPerCommand(before, load.events),
		Indexes:  listIndexes + historyIndexes,
	}
	if err := p.verifyRowsAfter(ctx, func() error {
		took, err := p.awaitSnapshots(ctx)
		result.SnapshotSeconds = results.Round(took.Seconds(), 1)
		return err
	}); err != nil {
		return err
	}

	if listIndexes, historyIndexes, err = p.countIndexes(ctx); err != nil {
		return err
	}
	if after := listIndexes + historyIndexes; after != result.Indexes {
		return fmt.Errorf("the tables had %d indexes before the backlog, and %d after it", result.Indexes, after)
	}

	log.Printf("%s, %s payments: %.0f commands per second; CPU time in µs: %v; snapshots for another %.1f s",
		p.program.name, kind, result.Rate, result.CPU, result.SnapshotSeconds)
	return p.record(result)
}

// checkpoint makes PostgreSQL write its pending data, so that these writes do not slow a measurement down.
func (p *pipeline) checkpoint(ctx context.Context) {
	if _, err := p.db.Exec(ctx, "CHECKPOINT"); err != nil {
		log.Printf("a checkpoint may fall into the measurement, because none can be requested: %v", err)
	}
}

// awaitSnapshots returns how long the snapshots topic goes on growing. During a backlog, cqrsflow gives priority to
// commands, and catches up with the snapshots when it is idle.
func (p *pipeline) awaitSnapshots(ctx context.Context) (time.Duration, error) {
	if p.snapshotsTopic == "" {
		return 0, nil
	}

	const interval, quietAfter = 100 * time.Millisecond, 3 * time.Second
	began := time.Now()
	grewAt := began
	for previous := int64(-1); time.Since(grewAt) < quietAfter; {
		ends, err := p.servers.admin.ListEndOffsets(ctx, p.snapshotsTopic)
		if err = cmp.Or(err, ends.Error(), sleep(ctx, interval)); err != nil {
			return 0, fmt.Errorf("wait for the snapshots: %w", err)
		}

		var records int64
		ends.Each(func(end kadm.ListedOffset) { records += end.Offset })
		if previous >= 0 && records > previous {
			grewAt = time.Now().Add(-interval)
		}

		previous = records
	}

	return grewAt.Sub(began), nil
}

// process publishes a workload at once, and waits for its rows.
func (p *pipeline) process(ctx context.Context, load workload) error {
	if err := p.publish(ctx, load.commands(p.newSeries())); err != nil {
		return err
	}

	_, err := p.drain(ctx)
	return err
}
