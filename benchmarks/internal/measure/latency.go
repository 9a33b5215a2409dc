package measure

import (
	"context"
	"log"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

const (
	// maxProbeRate is the highest number of commands per second that are timed.
	maxProbeRate = 100
	// A program cannot keep up if a command waits for longer than giveUpAfter, or if the median of the last tenth of
	// the commands is above behindMedian.
	giveUpAfter  = 5 * time.Second
	behindMedian = time.Second
)

// latencies measures the time from the topic to the row at each rate.
func (b *bench) latencies(ctx context.Context, programs []*program) error {
	if err := b.warmBrokers(ctx); err != nil {
		return err
	}

	for _, prog := range alternate(programs, b.Rounds) {
		err := b.withPipeline(ctx, prog, results.PartLatency, func(ctx context.Context, p *pipeline) error {
			return p.measureLatencies(ctx)
		})
		if err != nil {
			return err
		}
	}

	return nil
}

func (p *pipeline) measureLatencies(ctx context.Context) error {
	warmUp, err := p.warmForLatency(ctx)
	if err != nil {
		return err
	}

	for _, rate := range p.Rates {
		duration := p.Turn
		if rate < maxProbeRate {
			duration += p.Turn / 2 // for more samples
		}

		before, sentBefore := p.cpuTimes(), p.placed+p.paid
		latencies, err := p.timeCommands(ctx, rate, p.Turn/10, duration)
		if err != nil {
			return err
		}

		cpu := p.cpuPerCommand(before, p.placed+p.paid-sentBefore)
		if err := p.verifyRows(ctx); err != nil {
			return err
		}

		if latencies == nil {
			log.Printf("%s cannot keep up with %d per second", p.program.name, rate)
		} else {
			log.Printf("%s at %d per second: median %.1f ms, p99 %.1f ms; CPU time in µs: %v",
				p.program.name, rate, results.Percentile(latencies, 50), results.Percentile(latencies, 99), cpu)
		}

		if err := p.record(results.Result{
			Figure:    results.Figure{Part: results.PartLatency, Case: strconv.Itoa(rate), Program: p.program.name},
			Flags:     p.flags(p.program),
			WarmUp:    warmUp,
			CPU:       cpu,
			IsBehind:  latencies == nil,
			Latencies: latencies,
		}); err != nil {
			return err
		}
	}

	return nil
}

// probe is a command that is timed.
type probe struct {
	command
	sent time.Time
}

// timeCommands sends commands at a rate, first for the time lead without timing them. It returns latencies in ms, or
// nil if the program cannot keep up. When it returns, all commands that were sent have been processed.
func (p *pipeline) timeCommands(ctx context.Context, rate int, lead, duration time.Duration) ([]float64, error) {
	// An order is paid about a second after it was placed.
	load := workload{events: int(float64(rate) * (lead + duration).Seconds()), paymentDelay: max(2, rate/2)}
	probes := make(chan probe, load.events)
	pacing, stopPacing := context.WithCancel(ctx)
	defer stopPacing()

	go func() {
		defer close(probes)

		// The loop is open, and has Poisson arrivals, so that no timer of a program can fall into step with it.
		random := rand.New(rand.NewPCG(1, uint64(rate)))
		due := time.Now()
		untimed := int(float64(rate) * lead.Seconds())
		for c := range load.commands(p.newSeries()) {
			due = due.Add(time.Duration(random.ExpFloat64() / float64(rate) * float64(time.Second)))
			if sleep(pacing, time.Until(due)) != nil {
				return
			}

			sent := time.Now()
			p.send(ctx, p.immediate, c)
			untimed--
			if untimed < 0 && random.IntN(rate) < maxProbeRate {
				probes <- probe{command: c, sent: sent}
			}
		}
	}()

	latencies, err := p.watch(ctx, probes)
	stopPacing()
	for range probes { // waits for the sender
	}
	if err != nil {
		return nil, err
	}

	if _, err := p.drain(ctx); err != nil || isFallingBehind(latencies) {
		return nil, err
	}

	return latencies, nil
}

// watch polls for the rows of the probes, and returns their latencies in ms. It returns nil if it gives up.
//
// Between two polls, it pauses for 3% of the recent latency, but at least 0.3 ms. So the relative error is about the
// same for all programs, and a slow program does not pay for more polls than a fast one.
func (p *pipeline) watch(ctx context.Context, probes <-chan probe) ([]float64, error) {
	var pending []probe
	var latencies []float64
	recent := 10 * time.Millisecond
	for {
		if len(pending) == 0 {
			next, ok := <-probes
			if !ok {
				return latencies, nil
			}

			pending = append(pending, next)
		}

		time.Sleep(min(max(300*time.Microsecond, recent*3/100), 50*time.Millisecond))
		for len(probes) > 0 {
			pending = append(pending, <-probes)
		}

		versions, err := p.readVersions(ctx, pending)
		if err != nil {
			return nil, err
		}

		now := time.Now()
		pending = slices.DeleteFunc(pending, func(timed probe) bool {
			if versions[timed.order] < timed.version {
				return false
			}

			latency := now.Sub(timed.sent)
			latencies = append(latencies, results.Round(1000*latency.Seconds(), 1))
			recent = (3*recent + latency) / 4
			return true
		})
		if len(pending) > 0 && now.Sub(pending[0].sent) > giveUpAfter {
			return nil, nil
		}
	}
}

// readVersions returns the versions of those orders of the probes that have a row.
func (p *pipeline) readVersions(ctx context.Context, probes []probe) (map[string]int64, error) {
	var orders []string
	for _, timed := range probes {
		orders = append(orders, timed.order)
	}

	rows, err := p.db.Query(ctx, `SELECT id, version FROM `+p.list+` WHERE id = ANY ($1)`, orders)
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	var order string
	var version int64
	versions := map[string]int64{}
	_, err = pgx.ForEachRow(rows, []any{&order, &version}, func() error {
		versions[order] = version
		return nil
	})
	return versions, err
}

// isFallingBehind reports whether the last commands have waited in a queue that would have continued to grow.
func isFallingBehind(latencies []float64) bool {
	if len(latencies) == 0 {
		return true
	}

	last := latencies[len(latencies)*9/10:]
	return results.Percentile(last, 50) > float64(behindMedian.Milliseconds())
}
