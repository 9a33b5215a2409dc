package measure

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// The numbers of orders between an order and its payment.
const (
	promptPaymentDelay = 1000
	latePaymentDelay   = 100_000
)

// backlogs measures both kinds of backlog for the exactly-once programs.
func (b *bench) backlogs(ctx context.Context) error {
	for _, kind := range []string{results.PromptPayments, results.LatePayments} {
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
	load := workload{events: p.Backlog, paymentDelay: promptPaymentDelay}
	if kind == results.LatePayments {
		load.paymentDelay = latePaymentDelay
	}

	warmUp, err := p.warmForBacklog(ctx)
	if err != nil {
		return err
	}

	if _, err := p.db.Exec(ctx, "CHECKPOINT"); err != nil {
		log.Printf("a checkpoint may fall into the measurement, because none can be requested: %v", err)
	}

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
		CPU:      map[string]float64{},
		Indexes:  listIndexes + historyIndexes,
	}
	for name, total := range p.cpuTimes() {
		result.CPU[name] = results.Round(float64((total-before[name]).Microseconds())/float64(load.events), 1)
	}

	// Without the program, nothing can complete the rows after the time has been taken.
	p.kill()
	if err := p.verifyRows(ctx); err != nil {
		return err
	}

	if listIndexes, historyIndexes, err = p.countIndexes(ctx); err != nil {
		return err
	}
	if after := listIndexes + historyIndexes; after != result.Indexes {
		return fmt.Errorf("the tables had %d indexes before the backlog, and %d after it", result.Indexes, after)
	}

	log.Printf("%s, %s payments: %.0f commands per second; CPU time in µs: %v",
		p.program.name, kind, result.Rate, result.CPU)
	return p.record(result)
}

// process publishes a workload at once, and waits for its rows.
func (p *pipeline) process(ctx context.Context, load workload) error {
	if err := p.publish(ctx, load.commands(p.newSeries())); err != nil {
		return err
	}

	_, err := p.drain(ctx)
	return err
}
