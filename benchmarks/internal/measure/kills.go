package measure

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

const killCount = 3

// kills measures what kill -9 does to the events of each program. Nothing is timed, so there is only one round.
func (b *bench) kills(ctx context.Context) error {
	for _, prog := range b.programs() {
		err := b.withPipeline(ctx, prog, results.PartKills, func(ctx context.Context, p *pipeline) error {
			return p.measureKills(ctx)
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// measureKills publishes the commands in three portions, and kills the program in the middle of each.
func (p *pipeline) measureKills(ctx context.Context) error {
	load := workload{events: p.KillEvents, paymentDelay: min(promptPaymentDelay, p.KillEvents/20), hasMistakes: true}
	commands := slices.Collect(load.commands(p.newSeries()))
	var lastOrders []string
	for portion := range slices.Chunk(commands, (len(commands)+killCount-1)/killCount) {
		if err := p.killDuring(ctx, portion); err != nil {
			return err
		}

		err := p.start()
		if err != nil {
			return err
		}

		if lastOrders, err = p.drain(ctx); err != nil {
			return err
		}
	}

	check := newAudit(commands)
	if err := p.readEvents(ctx, lastOrders, check.add); err != nil {
		return fmt.Errorf("read the events: %w", err)
	}

	events := check.result()
	log.Printf("%s after %d kills: %+v", p.program.name, killCount, events)
	if err := p.record(results.Result{
		Figure: results.Figure{Part: results.PartKills, Program: p.program.name},
		Flags:  p.flags(p.program),
		Events: events,
	}); err != nil {
		return err
	}

	// The result is recorded first, because lost events would also make this check fail.
	return p.verifyRows(ctx)
}

// killDuring publishes commands, and kills the program when it has written a third as many events, committed or not.
func (p *pipeline) killDuring(ctx context.Context, commands []command) error {
	before, err := p.countEventOffsets(ctx)
	if err != nil {
		return err
	}

	for _, c := range commands {
		p.send(ctx, p.batching, c)
	}

	waitCtx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()

	if err := poll(waitCtx, func() (bool, error) {
		now, err := p.countEventOffsets(waitCtx)
		return now-before >= int64(len(commands)/3), err
	}); err != nil {
		return fmt.Errorf("wait for events: %w", err)
	}

	p.kill()
	return p.batching.Flush(ctx)
}

func (p *pipeline) countEventOffsets(ctx context.Context) (int64, error) {
	ends, err := p.servers.admin.ListEndOffsets(ctx, p.eventsTopic)
	if err != nil {
		return 0, err
	}

	var sum int64
	ends.Each(func(end kadm.ListedOffset) { sum += end.Offset })
	return sum, ends.Error()
}

// readEvents visits the committed events, until it has seen an event of each of the last orders.
func (p *pipeline) readEvents(ctx context.Context, lastOrders []string, visit func(*kgo.Record)) error {
	client, err := p.servers.newClient(kgo.ConsumeTopics(p.eventsTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()

	for len(lastOrders) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}

		for record := range fetches.RecordsAll() {
			visit(record)
			lastOrders = slices.DeleteFunc(lastOrders, func(order string) bool { return order == string(record.Key) })
		}
	}

	return nil
}
