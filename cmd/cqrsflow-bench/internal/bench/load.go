package bench

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Load is a closed loop of Clients, each of which sends a command as soon as its last one is done, or an open loop of
// Rate commands per second. The zero Load sends nothing.
type Load struct {
	Clients int `json:"clients,omitempty"`
	Rate    int `json:"rate,omitempty"`
}

// String returns, for example, "32 clients".
func (l Load) String() string {
	switch {
	case l.Clients == 1:
		return "1 client"
	case l.Clients > 0:
		return fmt.Sprint(l.Clients, " clients")
	case l.Rate > 0:
		return fmt.Sprint(l.Rate, " a second")
	}

	return "idle"
}

// target is a server that takes the shop's commands.
type target struct {
	url string
	// kafka counts its requests to Kafka, and settled waits for what it does after its responses. Both are nil for the
	// table.
	kafka   *requests
	settled func(ctx context.Context, commands int64) error

	sent   atomic.Int64
	mu     sync.Mutex
	unpaid []string
}

var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 4096}}

// command pays an order that has been placed, or else places one, and returns when its row can be read.
func (t *target) command(ctx context.Context) error {
	n := t.sent.Add(1)
	id := ""
	name := "pay"
	body := []byte("{}")
	t.mu.Lock()
	if n%2 == 0 && len(t.unpaid) > 0 {
		id, t.unpaid = t.unpaid[0], t.unpaid[1:]
	}
	t.mu.Unlock()
	if id == "" {
		var err error
		if body, err = schemas.JSON(customers{rand.New(rand.NewPCG(1, uint64(n)))}.place()); err != nil {
			return err
		}

		id, name = fmt.Sprint("o-", n), "place"
	}

	header, err := t.call(ctx, http.MethodPost, id+"/"+name, body, http.Header{
		"Content-Type":    {"application/json"},
		"Idempotency-Key": {fmt.Sprint("c-", n)},
	})
	if position := header.Get("Cqrs-Position"); err == nil && position != "" {
		_, err = t.call(ctx, http.MethodGet, id, nil, http.Header{"Cqrs-After": {position}})
	}

	if err == nil && name == "place" {
		t.mu.Lock()
		t.unpaid = append(t.unpaid, id)
		t.mu.Unlock()
	}

	return err
}

func (t *target) call(ctx context.Context, method, path string, body []byte, header http.Header) (http.Header, error) {
	r, err := http.NewRequestWithContext(ctx, method, t.url+"/v1/orders/"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}

	r.Header = header
	resp, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, r.URL.Path, resp.Status, text)
	}

	return resp.Header, err
}

// send applies a load for some time, and returns how long each command took. In an open loop, that counts from when it
// was due.
func (t *target) send(ctx context.Context, load Load, length time.Duration) (took []time.Duration, err error) {
	var mu sync.Mutex
	all, ctx := errgroup.WithContext(ctx)
	one := func(due time.Time) error {
		err := t.command(ctx)
		mu.Lock()
		defer mu.Unlock()
		took = append(took, time.Since(due))
		return err
	}
	began := time.Now()
	for range load.Clients {
		all.Go(func() (err error) {
			for err == nil && time.Since(began) < length {
				err = one(time.Now())
			}

			return err
		})
	}

	all.Go(func() error {
		if err := pace(ctx, load.Rate, int(length.Seconds()*float64(load.Rate)), func(_ int, due time.Time) error {
			all.Go(func() error { return one(due) })
			return nil
		}); err != nil {
			return err
		}

		return backoff.Sleep(ctx, length-time.Since(began))
	})
	err = all.Wait()
	return took, err
}

// counters are totals at some moment, or their differences.
type counters struct {
	cpu, machine           time.Duration
	requests, transactions int64
}

// turn is one measurement.
type turn struct {
	counters
	length time.Duration
	took   []time.Duration
}

type meter struct{ db pgschema.DB }

// turn applies a load, and counts until the read models have caught up.
func (m meter) turn(ctx context.Context, t *target, load Load, length time.Duration) (out turn, err error) {
	before, err := m.read(ctx, t)
	if err != nil {
		return out, err
	}

	began := time.Now()
	if out.took, err = t.send(ctx, load, length); err != nil {
		return out, err
	}

	if t.settled != nil {
		if err := t.settled(ctx, t.sent.Load()); err != nil {
			return out, err
		}
	}

	out.length = time.Since(began)
	after, err := m.read(ctx, t)
	out.counters = counters{
		after.cpu - before.cpu, after.machine - before.machine, after.requests - before.requests,
		after.transactions - before.transactions,
	}
	return out, err
}

// read reads the counters. A transaction of PostgreSQL gets an ID when it first writes, so IDs count them, for the
// whole server.
func (m meter) read(ctx context.Context, t *target) (c counters, err error) {
	c.cpu, c.machine = cpu(), machineCPU()
	if t.kafka != nil {
		c.requests = t.kafka.Load()
	}

	if err := m.db.QueryRow(ctx, `SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint`).
		Scan(&c.transactions); err != nil {
		return c, fmt.Errorf("count transactions: %w", err)
	}

	return c, nil
}

// machineCPU returns the CPU time of all processes of a Linux machine (proc_stat(5)); 0 elsewhere.
func machineCPU() (sum time.Duration) {
	text, _ := os.ReadFile("/proc/stat")
	if fields := bytes.Fields(text); len(fields) > 7 {
		for _, busy := range []int{1, 2, 3, 6, 7} { // user, nice, system, irq, softirq
			ticks, _ := strconv.Atoi(string(fields[busy]))
			sum += time.Duration(ticks) * 10 * time.Millisecond
		}
	}

	return sum
}

// ShopReport is the result of the benchmark "shop".
type ShopReport struct {
	Bench  string         `json:"bench"`
	Inputs map[string]any `json:"inputs"`
	Loads  []LoadReport   `json:"loads"`
}

// LoadReport has both sides at one load. The table is not measured while it is idle.
type LoadReport struct {
	Load  Load  `json:"load"`
	Ours  Costs `json:"ours"`
	Table Costs `json:"table,omitzero"`
}

// Costs are the figures of all turns of one side together. CPU time and counts are per command or, without any, per
// second.
type Costs struct {
	Figures
	// MachineCPU is the CPU time of the whole machine in µs, which includes the servers if they run there; 0 if it is
	// not known.
	MachineCPU float64 `json:"machineCpuUs,omitempty"`
	// Requests counts those to Kafka, Transactions those of PostgreSQL that write.
	Requests     float64 `json:"kafkaRequests"`
	Transactions float64 `json:"sqlTransactions"`
}

func costsOf(turns []turn) Costs {
	if len(turns) == 0 {
		return Costs{}
	}

	var all turn
	for _, t := range turns {
		all = turn{
			counters{
				all.cpu + t.cpu, all.machine + t.machine, all.requests + t.requests,
				all.transactions + t.transactions,
			},
			all.length + t.length,
			append(all.took, t.took...),
		}
	}

	units := cmp.Or(float64(len(all.took)), all.length.Seconds())
	per := func(n int64) float64 { return math.Round(100*float64(n)/units) / 100 }
	c := Costs{percentiles(all.took), per(all.machine.Microseconds()), per(all.requests), per(all.transactions)}
	c.Rate = rate(len(all.took), all.length)
	c.CPU = per(all.cpu.Microseconds())
	return c
}

// Table writes the report as a table.
func (r *ShopReport) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(tw, "shop\t\trate/s\tp50 ms\tp99 ms\tCPU ms\twith servers\tKafka requests\tSQL transactions")
	for _, l := range r.Loads {
		for i, c := range []Costs{l.Ours, l.Table} {
			if c != (Costs{}) {
				fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", l.Load, []string{"cqrsflow", "table"}[i],
					cell(c.Rate, 0), cell(c.P50Ms, 1), cell(c.P99Ms, 1),
					cell(c.CPU/1000, 2), cell(c.MachineCPU/1000, 2), cell(c.Requests, 2), cell(c.Transactions, 2))
			}
		}
	}

	fmt.Fprintln(tw, "\nCPU time and counts are per command; when idle, per second.")
	return tw.Flush()
}
