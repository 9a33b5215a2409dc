package bench

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Shop configures the benchmark "shop". Zero values mean the defaults, which are in the comments.
type Shop struct {
	// SQL has the URL of the database. Its Orders are not used.
	SQL
	// Kafka has the options for connecting to Kafka. Required.
	Kafka []kgo.Opt
	// Features are added to the shop.
	Features []*app.Feature
	// Loads are measured one after the other. Required.
	Loads []Load
	// Each side has Turns (3) of the length Turn (5 s) at each load.
	Turns int
	Turn  time.Duration
	// Replication is that of the topics; 1.
	Replication int16
}

// RunShop measures the sample shop with all its roles in this process, from the request over HTTP until the order's row
// can be read, in turns with a table of events that has the same decider and the same rows.
func RunShop(ctx context.Context, c Shop) (*ShopReport, error) {
	def(&c.Turns, 3)
	def(&c.Turn, 5*time.Second)
	def(&c.Replication, 1)
	c.Orders = Orders{Count: 1}
	d, err := c.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	c.Run = d.Run
	handler, err := newTable(ctx, d)
	if err != nil {
		return nil, err
	}

	server := httptest.NewServer(handler)
	defer server.Close()
	table := &target{url: server.URL}
	ours, stop, err := c.start(ctx, d)
	defer stop()
	if err != nil {
		return nil, err
	}

	m := meter{db: d.Store.Pool()}
	// so that neither is measured while it prepares statements and compiles rules
	for _, t := range []*target{ours, table} {
		if _, err := m.turn(ctx, t, Load{Clients: 4}, min(c.Turn, 2*time.Second)); err != nil {
			return nil, err
		}
	}

	r := &ShopReport{Bench: "shop", Inputs: map[string]any{"turns": c.Turns, "turnSeconds": c.Turn.Seconds()}}
	for i, load := range c.Loads {
		var turns [2][]turn
		for n := range 2 * c.Turns {
			c.Progress("measuring", 2*i*c.Turns+n, 2*len(c.Loads)*c.Turns)
			side := (n + n/2) % 2
			if side == 1 && load == (Load{}) {
				continue
			}

			done, err := m.turn(ctx, []*target{ours, table}[side], load, c.Turn)
			if err != nil {
				return nil, err
			}

			turns[side] = append(turns[side], done)
		}

		r.Loads = append(r.Loads, LoadReport{Load: load, Ours: costsOf(turns[0]), Table: costsOf(turns[1])})
	}

	return r, nil
}

// requests is a hook that counts the requests to Kafka.
type requests struct{ atomic.Int64 }

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (r *requests) OnBrokerWrite(kgo.BrokerMetadata, int16, int, time.Duration, time.Duration, error) {
	r.Add(1)
}

// start runs the shop on topics of its own. stop ends it and removes them; it must also be called after an error.
func (c Shop) start(ctx context.Context, d *Database) (_ *target, stop func(), err error) {
	var undo []func()
	stop = func() {
		for _, f := range slices.Backward(undo) {
			f()
		}
	}
	cl, err := kafkaclient.New(c.Kafka...)
	if err != nil {
		return nil, stop, err
	}

	b := &bed{run: c.Run, prefix: Name("-"), cl: cl, adm: kadm.NewClient(cl)}
	undo = append(undo, b.close)
	if b.dir, err = os.MkdirTemp("", "cqrsflow-bench-"); err != nil {
		return nil, stop, err
	}

	parts := shop.Parts()
	for _, f := range c.Features {
		parts = append(parts, app.FeaturePart[cqrsflow.Part](*f))
	}

	program, err := app.NewProgram(parts...)
	if err != nil {
		return nil, stop, err
	}

	topics := topology.New(cl, topology.Config{
		Prefix:      b.prefix,
		Partitions:  8,
		Replication: c.Replication,
	}, program.Names())
	plan, err := topics.Plan(ctx)
	if err != nil {
		return nil, stop, err
	}

	if err := topics.PlanSchemasTopic(ctx, &plan); err != nil {
		return nil, stop, err
	}

	if err := topics.Apply(ctx, &plan); err != nil {
		return nil, stop, err
	}

	t := &target{kafka: new(requests)}
	running, err := cqrsflow.New(cqrsflow.Config{
		Kafka:         append(slices.Clip(c.Kafka), kgo.WithHooks(t.kafka)),
		Postgres:      d.Store.Pool().Config(),
		Prefix:        b.prefix,
		Partitions:    8,
		Data:          b.dir,
		OpsAddr:       "127.0.0.1:0",
		Logger:        c.Logger,
		Roles:         []string{"command", "project", "react", "api"},
		StartWait:     time.Minute,
		PrincipalKeys: "bench:" + base64.StdEncoding.EncodeToString([]byte(rand.Text() + rand.Text())[:32]),
		Authenticate: func(*http.Request) (principal.Principal, error) {
			return principal.Principal{Kind: principal.User, ID: "bench", Roles: []string{"clerk"}}, nil
		},
	}, parts...)
	if err != nil {
		return nil, stop, err
	}

	alive, end := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		end(running.Run(alive))
	}()
	server := httptest.NewServer(running)
	undo = append(undo, func() { end(nil); <-ended }, server.Close)
	if err := running.Ready(alive); err != nil {
		return nil, stop, errors.Join(err, context.Cause(alive))
	}

	t.url = server.URL
	t.settled = settled(pgschema.DB{Pool: d.Store.Pool().Pool, Names: pgschema.Names{Prefix: b.prefix}})
	return t, stop, nil
}

// settled returns a function that waits until the history has a number of events.
func settled(db pgschema.DB) func(ctx context.Context, events int64) error {
	return func(ctx context.Context, events int64) error {
		for {
			var there int64
			err := db.QueryRow(ctx,
				`SELECT coalesce(sum(last + 1), 0) FROM (SELECT max(command_offset) AS last FROM {meta}.checkpoints
				WHERE projection = 'history' AND source = 'events' AND aggregate = 'order' GROUP BY partition) p`).
				Scan(&there)
			if err != nil || there >= events {
				return err
			}

			if err := backoff.Sleep(ctx, 20*time.Millisecond); err != nil {
				return fmt.Errorf("the history has %d of %d events: %w", there, events, err)
			}
		}
	}
}
