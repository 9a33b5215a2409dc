package measure

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// httpPrograms take commands over HTTP. Each is one process, which has the name of the program.
var httpPrograms = []*program{
	{name: results.Cqrsflow, partitions: 2, prepare: prepareCqrsflowForHTTP, commandLines: allRolesCommandLines},
	{name: results.Table, partitions: 2, prepare: prepareTable, commandLines: goPeerCommandLines},
}

// operatorToken authenticates the clients, because cqrsflow serves no API without authentication.
var operatorToken = rand.Text()

// prepareCqrsflowForHTTP turns policies and signatures off, because the table of events has neither.
func prepareCqrsflowForHTTP(ctx context.Context, p *pipeline) (layout, error) {
	if err := p.reserveAddresses(p.program.name); err != nil {
		return layout{}, err
	}

	p.environ = append(p.environ, "CQRSFLOW_POLICY_MODE=off", "CQRSFLOW_TOKEN="+operatorToken)
	return prepareAnyCqrsflow(ctx, p)
}

func allRolesCommandLines(p *pipeline) map[string][]string {
	name := p.program.name
	return map[string][]string{name: p.serve("command,project,api", "--http", p.addresses[name])}
}

// outboxTables changes the tables of the peers into those of the table of events.
const outboxTables = `DROP INDEX peer.events_command_idx;
	CREATE UNIQUE INDEX ON peer.events (stream, command);
	CREATE TABLE peer.outbox (LIKE peer.events, position bigserial PRIMARY KEY)`

func prepareTable(ctx context.Context, p *pipeline) (layout, error) {
	if err := p.reserveAddresses(p.program.name); err != nil {
		return layout{}, err
	}

	if err := p.createPeerTopic(ctx, "events", nil); err != nil {
		return layout{}, err
	}

	tables := p.peerLayout()
	tables.commandsTopic = ""
	_, err := p.db.Exec(ctx, peerTables+outboxTables)
	return tables, err
}

// httpLoad is either a closed loop, in which each client sends a command as soon as its previous one is done, or an
// open loop with a rate of commands per second.
type httpLoad struct {
	name          string
	clients, rate int
}

var (
	httpLoads = []httpLoad{{name: "One client", clients: 1}, {name: "100 commands per second", rate: 100}}
	// warmUpLoad has enough clients to use all partitions, and to fill the pools of connections.
	warmUpLoad = httpLoad{clients: 32}
)

// table measures HTTP commands under light load, beside a table of events in PostgreSQL.
func (b *bench) table(ctx context.Context) error {
	if err := b.warmBrokers(ctx); err != nil {
		return err
	}

	latencies := map[results.Figure][]float64{}
	for _, prog := range alternate(httpPrograms, b.Rounds) {
		err := b.withPipeline(ctx, prog, results.PartTable, func(ctx context.Context, p *pipeline) error {
			return p.measureHTTPCommands(ctx, latencies)
		})
		if err != nil {
			return err
		}
	}

	for _, prog := range httpPrograms {
		for _, load := range httpLoads {
			figure := load.figure(prog)
			result := results.Result{Figure: figure, Flags: b.flags(prog)}
			result.Median = results.Round(results.Percentile(latencies[figure], 50), 2)
			if err := b.record(result); err != nil {
				return err
			}
		}
	}

	return nil
}

func (l httpLoad) figure(prog *program) results.Figure {
	return results.Figure{Part: results.PartTable, Case: l.name, Program: prog.name}
}

// measureHTTPCommands runs one round, and adds its latencies to those of the earlier rounds.
func (p *pipeline) measureHTTPCommands(ctx context.Context, latencies map[results.Figure][]float64) error {
	if err := p.awaitResponse(ctx, p.orderRequest("unknown"), http.StatusNotFound); err != nil {
		return err
	}

	turn := p.Turn * 3 / 10
	read := func() compilerTimes { return p.compilerTimes(true) }
	if _, err := warmUntilQuiet(p.WarmUp/4, read, func() error {
		_, err := p.timeHTTPCommands(ctx, warmUpLoad, turn)
		return err
	}); err != nil {
		return err
	}

	for _, load := range httpLoads {
		before := p.cpuTimes()
		took, err := p.timeHTTPCommands(ctx, load, turn)
		if err != nil {
			return err
		}

		log.Printf("%s, %q: median %.1f ms, p99 %.1f ms; CPU time in µs: %v", p.program.name, load.name,
			results.Percentile(took, 50), results.Percentile(took, 99), p.cpuPerCommand(before, len(took)))
		figure := load.figure(p.program)
		latencies[figure] = slices.Concat(latencies[figure], took)
	}

	return p.verifyRows(ctx)
}

// timeHTTPCommands applies a load, and returns the latency of each command in ms. In an open loop, it counts from the
// time when the command was due. When it returns, the program has no work left.
func (p *pipeline) timeHTTPCommands(ctx context.Context, load httpLoad, duration time.Duration) ([]float64, error) {
	sender := &httpSender{pipeline: p, series: p.newSeries()}
	group, sending := errgroup.WithContext(ctx)
	began := time.Now()
	for range load.clients {
		group.Go(func() error {
			for {
				if err := sender.timeNext(sending, time.Now()); err != nil || time.Since(began) >= duration {
					return err
				}
			}
		})
	}

	for i := range int(duration.Seconds() * float64(load.rate)) {
		due := began.Add(time.Duration(i) * time.Second / time.Duration(load.rate))
		if sleep(sending, time.Until(due)) != nil {
			break
		}

		group.Go(func() error { return sender.timeNext(sending, due) })
	}

	if err := cmp.Or(group.Wait(), ctx.Err()); err != nil {
		return nil, err
	}
	if p.commandsTopic == "" {
		return sender.latencies, p.awaitOutbox(ctx)
	}

	_, err := p.drain(ctx)
	return sender.latencies, err
}

// awaitOutbox waits until the events topic of the table of events has a record for each command.
func (p *pipeline) awaitOutbox(ctx context.Context) error {
	return awaitServer(ctx, "the outbox", func(ctx context.Context) error {
		ends, err := p.servers.admin.ListEndOffsets(ctx, p.eventsTopic)
		if err = cmp.Or(err, ends.Error()); err != nil {
			return err
		}

		var records int
		ends.Each(func(end kadm.ListedOffset) { records += int(end.Offset) })
		if records != p.placed+p.paid {
			return fmt.Errorf("the topic has %d events instead of %d", records, p.placed+p.paid)
		}

		return nil
	})
}

// httpSender places and pays a series of orders. It is safe for concurrent use.
type httpSender struct {
	pipeline *pipeline
	series   string

	// mu guards the following fields, and the pipeline's counts of commands.
	mu        sync.Mutex
	sent      int
	unpaid    []int
	latencies []float64
}

// next returns a payment for every second command, unless no order is waiting for one.
func (s *httpSender) next() command {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.sent++
	if s.sent%2 == 1 || len(s.unpaid) == 0 {
		s.pipeline.placed++
		return newCommand("place", s.series, s.sent, placed)
	}

	number := s.unpaid[0]
	s.unpaid = s.unpaid[1:]
	s.pipeline.paid++
	return newCommand("pay", s.series, number, paid)
}

func (s *httpSender) timeNext(ctx context.Context, due time.Time) error {
	c := s.next()
	if err := s.pipeline.postAndRead(ctx, c); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.latencies = append(s.latencies, 1000*time.Since(due).Seconds())
	if c.version == placed {
		s.unpaid = append(s.unpaid, c.number)
	}

	return nil
}

// orderRequest returns a request for a path below the orders.
func (p *pipeline) orderRequest(path string) request {
	header := http.Header{"Authorization": {"Bearer " + operatorToken}}
	return request{process: p.program.name, path: "/v1/orders/" + path, header: header}
}

// postAndRead sends a command, and returns when the row of its order can be read.
func (p *pipeline) postAndRead(ctx context.Context, c command) error {
	name, body := "pay", []byte("{}")
	if c.version == placed {
		name = "place"
		body, _ = protojson.Marshal(placeOrder(c.number % customers)) // is valid
	}

	post := p.orderRequest(c.order + "/" + name)
	post.body = body
	post.header.Set("Content-Type", "application/json")
	post.header.Set("Idempotency-Key", c.id)
	header, err := p.call(ctx, post, http.StatusOK, io.Discard)
	if err != nil || p.program.name == results.Table { // It writes the row before it responds.
		return err
	}

	get := p.orderRequest(c.order)
	get.header.Set("Cqrs-After", header.Get("Cqrs-Position"))
	_, err = p.call(ctx, get, http.StatusOK, io.Discard)
	return err
}
