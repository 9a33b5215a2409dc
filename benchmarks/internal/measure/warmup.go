package measure

import (
	"context"
	"log"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

const (
	// quietShare is the share of one core below which the compilers of a JVM count as quiet.
	quietShare = 0.05
	// warmUpStep is the duration of the load at a fixed rate between two readings of the compilers.
	warmUpStep = 4 * time.Second
	// warmUpBacklog is the number of commands between two readings. They take Kafka Streams about five seconds.
	warmUpBacklog = 100_000
	// warmUpBacklogs is the number of such backlogs before the latency of Kafka Streams is measured. They get its code
	// compiled much sooner than a fixed rate does.
	warmUpBacklogs = 3
)

// warmUntilQuiet repeats a load until the compilers are quiet during one whole repetition, or the limit has passed.
func warmUntilQuiet(limit time.Duration, read func() compilerTimes, load func() error) (results.WarmUp, error) {
	var warmUp results.WarmUp
	if limit <= 0 {
		return warmUp, nil
	}

	for began := time.Now(); ; {
		before := read()
		stepBegan := time.Now()
		if err := load(); err != nil {
			return warmUp, err
		}

		share := read().busiestSince(before).Seconds() / time.Since(stepBegan).Seconds()
		warmUp.Compilers = results.Round(share, 2)
		warmUp.Seconds = results.Round(time.Since(began).Seconds(), 1)
		if share < quietShare {
			log.Printf("the compilers are quiet after %.0f s", warmUp.Seconds)
			return warmUp, nil
		}
		if time.Since(began) >= limit {
			log.Printf("THE WARM-UP HAS HIT ITS LIMIT of %s: compilers still use %.0f%% of a core", limit, 100*share)
			warmUp.HitLimit = true
			return warmUp, nil
		}
	}
}

// warmBrokersForBacklog gives the brokers a backlog of cqrsflow, which has no warm-up of its own. Its first turn would
// otherwise pay for compiling the brokers' code.
func (b *bench) warmBrokersForBacklog(ctx context.Context) error {
	if b.BrokerWarmUp <= 0 {
		return nil
	}

	const backlogs = 5
	return b.withPipeline(ctx, cqrsflowProgram(), "warm-up", func(ctx context.Context, p *pipeline) error {
		return p.processWarmUpBacklog(ctx, backlogs)
	})
}

func cqrsflowProgram() *program {
	return allPrograms[slices.IndexFunc(allPrograms, func(p *program) bool { return p.name == results.Cqrsflow })]
}

// warmForBacklog gives a JVM backlogs until its compilers are quiet.
func (p *pipeline) warmForBacklog(ctx context.Context) (results.WarmUp, error) {
	if !p.program.isJVM {
		return results.WarmUp{}, nil
	}

	read := func() compilerTimes { return p.compilerTimes(false) }
	warmUp, err := warmUntilQuiet(p.WarmUp, read, func() error { return p.processWarmUpBacklog(ctx, 1) })
	if err != nil {
		return warmUp, err
	}

	return warmUp, p.emptyPeerTables(ctx)
}

func (p *pipeline) processWarmUpBacklog(ctx context.Context, count int) error {
	return p.process(ctx, workload{events: count * min(warmUpBacklog, p.Backlog), paymentDelay: promptPaymentDelay})
}

// warmForLatency applies the highest rate until the compilers of the program and of the brokers are quiet. A program in
// Go needs that too, because its new topics make the brokers compile again, but it gets only a quarter of the time.
func (p *pipeline) warmForLatency(ctx context.Context) (results.WarmUp, error) {
	if !p.program.isJVM || p.WarmUp <= 0 {
		return p.warmAtHighestRate(ctx, p.WarmUp/4)
	}

	if err := p.processWarmUpBacklog(ctx, warmUpBacklogs); err != nil {
		return results.WarmUp{}, err
	}

	if err := p.emptyPeerTables(ctx); err != nil {
		return results.WarmUp{}, err
	}

	return p.warmAtHighestRate(ctx, p.WarmUp)
}

func (p *pipeline) warmAtHighestRate(ctx context.Context, limit time.Duration) (results.WarmUp, error) {
	read := func() compilerTimes { return p.compilerTimes(true) }
	return warmUntilQuiet(limit, read, func() error {
		_, err := p.timeCommands(ctx, slices.Max(p.Rates), 0, warmUpStep)
		return err
	})
}

// warmBrokers runs cqrsflow, whose many small transactions get the brokers' code compiled soonest.
func (b *bench) warmBrokers(ctx context.Context) error {
	if b.BrokerWarmUp <= 0 {
		return nil
	}

	return b.withPipeline(ctx, cqrsflowProgram(), "warm-up", func(ctx context.Context, p *pipeline) error {
		if len(p.compilerTimes(true)) == 0 {
			log.Print("NO BROKER RUNS ON THIS MACHINE, so their compilers cannot be watched; warm them yourself")
			return nil
		}

		_, err := p.warmAtHighestRate(ctx, b.BrokerWarmUp)
		return err
	})
}
