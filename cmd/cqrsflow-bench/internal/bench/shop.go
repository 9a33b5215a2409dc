package bench

import (
	"context"
	"fmt"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// shopPartitions is the number of partitions of each topic in the benchmark "shop".
const shopPartitions = 8

// Shop configures the benchmark "shop". A zero field selects its default.
type Shop struct {
	// SQL contains the URL of the database. Its Orders are not used.
	SQL
	// Kafka contains the options for connecting to Kafka. Required.
	Kafka []kgo.Opt
	// Features are added to the shop.
	Features []*app.Feature
	// Loads are measured one after the other. Required.
	Loads []Load
	// Turns is how often each side is measured at each load. The default is 3.
	Turns int
	// Turn is the duration of each measurement. The default is 5 seconds.
	Turn time.Duration
	// Replication is the replication factor of the topics. The default is 1.
	Replication int16
}

// RunShop measures the sample shop, with all its roles in this process, from the HTTP request until the order's row can
// be read. It alternates between the shop, a bare pipeline through Kafka, and a table of events. All three have the
// same decider and the same rows.
func RunShop(ctx context.Context, cfg Shop) (*ShopReport, error) {
	setDefault(&cfg.Turns, 3)
	setDefault(&cfg.Turn, 5*time.Second)
	setDefault(&cfg.Replication, 1)
	cfg.Orders = Orders{Count: 1}
	db, err := cfg.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	cfg.Run = db.Run
	handler, err := newTable(ctx, db)
	if err != nil {
		return nil, err
	}

	server := httptest.NewServer(handler)
	defer server.Close()
	table := &target{url: server.URL}
	ours, stop, err := cfg.start(ctx, db)
	defer stop()
	if err != nil {
		return nil, err
	}

	// If the pipeline fails, its requests would wait forever.
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	bare, stopPipeline, err := cfg.startPipeline(ctx, db, fail)
	if err != nil {
		return nil, fmt.Errorf("start the bare pipeline: %w", err)
	}
	defer stopPipeline()

	report, err := cfg.measure(ctx, meter{db: db.Store.Pool()}, [...]*target{ours, bare, table})
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}

	return report, err
}

// The sides of the benchmark "shop".
const (
	oursSide = iota
	bareSide
	tableSide
	sideCount
)

// measure measures each side at each load.
func (c Shop) measure(ctx context.Context, m meter, targets [sideCount]*target) (*ShopReport, error) {
	// Warm up, so that no side is measured while it prepares statements and compiles rules.
	for _, t := range targets {
		if _, err := m.turn(ctx, t, Load{Clients: 4}, min(c.Turn, 2*time.Second)); err != nil {
			return nil, err
		}
	}

	report := &ShopReport{Bench: "shop", Inputs: map[string]any{
		"turns":       c.Turns,
		"turnSeconds": c.Turn.Seconds(),
		"replication": c.Replication,
	}}
	turnsPerLoad := sideCount * c.Turns
	for i, load := range c.Loads {
		var turns [sideCount][]turn
		for n := range turnsPerLoad {
			c.Progress("measuring", i*turnsPerLoad+n, len(c.Loads)*turnsPerLoad)
			side := (n + n/sideCount) % sideCount // 0 1 2, 1 2 0, and so on, so that the sides take turns to go first
			if side != oursSide && load == (Load{}) {
				continue
			}

			done, err := m.turn(ctx, targets[side], load, c.Turn)
			if err != nil {
				return nil, err
			}

			turns[side] = append(turns[side], done)
		}

		report.Loads = append(report.Loads, LoadReport{
			Load:  load,
			Ours:  costsOf(turns[oursSide]),
			Bare:  costsOf(turns[bareSide]),
			Table: costsOf(turns[tableSide]),
		})
	}

	return report, nil
}

// startPipeline runs the bare pipeline on new topics. It calls fail if the pipeline stops with an error. stop ends the
// pipeline and removes the topics.
func (c Shop) startPipeline(
	ctx context.Context,
	db *Database,
	fail context.CancelCauseFunc,
) (_ *target, stop func(), err error) {
	env, err := c.newEnvironment(ctx, c.Kafka, orderType, shopPartitions, c.Replication)
	if err != nil {
		return nil, nil, err
	}

	requests := new(requestCounter)
	kafka := append(slices.Clip(c.Kafka), kgo.WithHooks(requests))
	bare, err := newPipeline(ctx, db, env, kafka)
	if err != nil {
		env.close()
		return nil, nil, err
	}

	runCtx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		err := bare.run(runCtx, kafka)
		if runCtx.Err() == nil {
			fail(fmt.Errorf("bare pipeline: %w", err))
		}
	})
	server := httptest.NewServer(bare.handler())
	stop = func() {
		server.Close()
		cancel()
		running.Wait()
		env.close()
	}
	return &target{url: server.URL, kafka: requests}, stop, nil
}

// requestCounter is a hook that counts the requests to Kafka.
type requestCounter struct{ atomic.Int64 }

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (r *requestCounter) OnBrokerWrite(kgo.BrokerMetadata, int16, int, time.Duration, time.Duration, error) {
	r.Add(1)
}

// start runs the shop on new topics. stop ends the shop and removes the topics. The caller must call stop even after an
// error.
func (c Shop) start(ctx context.Context, db *Database) (_ *target, stop func(), err error) {
	parts := shop.Parts()
	for _, f := range c.Features {
		parts = append(parts, app.FeaturePart[cqrsflow.Part](*f))
	}

	running, err := c.startApplication(ctx, db, Name("-"), []string{"command", "project", "react", "api"}, parts)
	if err != nil {
		return nil, running.stop, err
	}

	server := httptest.NewServer(running)
	running.cleanups = append(running.cleanups, server.Close)
	settled := historyWaiter(pgschema.DB{Pool: db.Store.Pool().Pool, Names: pgschema.Names{Prefix: running.env.prefix}})
	return &target{url: server.URL, kafka: &running.requests, settled: settled}, running.stop, nil
}

// historyWaiter returns a function that waits until the history contains the given number of events.
func historyWaiter(db pgschema.DB) func(ctx context.Context, events int64) error {
	return func(ctx context.Context, events int64) error {
		for {
			var applied int64
			err := db.QueryRow(ctx,
				`SELECT coalesce(sum(last + 1), 0) FROM (SELECT max(command_offset) AS last FROM {meta}.checkpoints
				WHERE consumer = 'history' AND source = 'events' AND aggregate = 'order' GROUP BY partition) p`).
				Scan(&applied)
			if err != nil || applied >= events {
				return err
			}

			if err := backoff.Sleep(ctx, 20*time.Millisecond); err != nil {
				return fmt.Errorf("the history has %d of %d events: %w", applied, events, err)
			}
		}
	}
}
