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

// Load is either a closed loop of Clients or an open loop of Rate commands per second. In a closed loop, each client
// sends a command as soon as its previous command is done. The zero Load sends nothing.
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

// target is a server that accepts the shop's commands.
type target struct {
	url string
	// kafka counts the server's requests to Kafka. settled waits for the work that the server does after it has
	// responded. Each is nil if the server has no such requests or work.
	kafka   *requestCounter
	settled func(ctx context.Context, commands int64) error

	sent   atomic.Int64 // the number of commands so far
	mu     sync.Mutex   // guards unpaid
	unpaid []string     // the IDs of the orders that are placed but not paid
}

// client keeps enough idle connections for all concurrent clients, so that no measurement includes connecting.
var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 4096}}

// command sends one command, and returns when the order's row can be read. Every second command pays an order, if there
// is an unpaid order. The other commands place orders.
func (t *target) command(ctx context.Context) error {
	number := t.sent.Add(1)
	id := ""
	name := "pay"
	body := []byte("{}")
	t.mu.Lock()
	if number%2 == 0 && len(t.unpaid) > 0 {
		id, t.unpaid = t.unpaid[0], t.unpaid[1:]
	}
	t.mu.Unlock()
	if id == "" {
		var err error
		if body, err = schemas.JSON(orderGenerator{rand.New(rand.NewPCG(1, uint64(number)))}.place()); err != nil {
			return err
		}

		id, name = fmt.Sprint("o-", number), "place"
	}

	header, err := t.call(ctx, http.MethodPost, id+"/"+name, body, http.Header{
		"Content-Type":    {"application/json"},
		"Idempotency-Key": {fmt.Sprint("c-", number)},
	})
	if err != nil {
		return err
	}

	if position := header.Get("Cqrs-Position"); position != "" {
		if _, err := t.call(ctx, http.MethodGet, id, nil, http.Header{"Cqrs-After": {position}}); err != nil {
			return err
		}
	}

	if name == "place" {
		t.mu.Lock()
		t.unpaid = append(t.unpaid, id)
		t.mu.Unlock()
	}

	return nil
}

// call sends a request to a path below /v1/orders/.
func (t *target) call(ctx context.Context, method, path string, body []byte, header http.Header) (http.Header, error) {
	return request(ctx, method, t.url+"/v1/orders/"+path, body, header)
}

// request sends a request, and returns the response's header. A status other than 200 is an error.
func request(ctx context.Context, method, url string, body []byte, header http.Header) (http.Header, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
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
	if err != nil {
		return resp.Header, err
	}
	if resp.StatusCode != http.StatusOK {
		return resp.Header, fmt.Errorf("%s %s: %s: %s", method, r.URL.Path, resp.Status, text)
	}

	return resp.Header, nil
}

// send applies a load for the given length of time and returns the latency of each command. In an open loop, latency
// counts from the time when the command was due.
func (t *target) send(ctx context.Context, load Load, duration time.Duration) (took []time.Duration, err error) {
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	timeCommand := func(due time.Time) error {
		err := t.command(ctx)
		mu.Lock()
		defer mu.Unlock()
		took = append(took, time.Since(due))
		return err
	}
	began := time.Now()
	for range load.Clients {
		group.Go(func() error {
			for time.Since(began) < duration {
				if err := timeCommand(time.Now()); err != nil {
					return err
				}
			}

			return nil
		})
	}

	group.Go(func() error {
		count := int(duration.Seconds() * float64(load.Rate))
		startCommand := func(_ int, due time.Time) error {
			group.Go(func() error { return timeCommand(due) })
			return nil
		}
		if err := pace(ctx, load.Rate, count, startCommand); err != nil {
			return err
		}

		return backoff.Sleep(ctx, duration-time.Since(began))
	})
	err = group.Wait()
	return took, err
}

// counters contains the totals at some moment, or the differences between two moments.
type counters struct {
	cpu, machine           time.Duration // the CPU time of this process, and of the whole machine
	requests, transactions int64         // requests to Kafka, and PostgreSQL transactions that write
}

// turn is one measurement.
type turn struct {
	counters
	length time.Duration   // the duration of the measurement
	took   []time.Duration // the latency of each command
}

// meter takes measurements. It reads the transaction counter from db.
type meter struct{ db pgschema.DB }

// turn applies a load and measures its cost until the read models have caught up.
func (m meter) turn(ctx context.Context, server *target, load Load, length time.Duration) (measured turn, err error) {
	before, err := m.read(ctx, server)
	if err != nil {
		return measured, err
	}

	began := time.Now()
	if measured.took, err = server.send(ctx, load, length); err != nil {
		return measured, err
	}

	if server.settled != nil {
		if err := server.settled(ctx, server.sent.Load()); err != nil {
			return measured, err
		}
	}

	measured.length = time.Since(began)
	after, err := m.read(ctx, server)
	measured.counters = counters{
		cpu:          after.cpu - before.cpu,
		machine:      after.machine - before.machine,
		requests:     after.requests - before.requests,
		transactions: after.transactions - before.transactions,
	}
	return measured, err
}

// read returns the current counters. PostgreSQL assigns an ID to a transaction when it first writes, so the next ID
// counts the writing transactions of the whole server.
func (m meter) read(ctx context.Context, server *target) (current counters, err error) {
	current.cpu = processCPU()
	current.machine = machineCPU()
	if server.kafka != nil {
		current.requests = server.kafka.Load()
	}

	if err := m.db.QueryRow(ctx, `SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint`).
		Scan(&current.transactions); err != nil {
		return current, fmt.Errorf("count transactions: %w", err)
	}

	return current, nil
}

// machineCPU returns the CPU time of all processes of a Linux machine (proc_stat(5)); 0 elsewhere.
func machineCPU() (sum time.Duration) {
	text, _ := os.ReadFile("/proc/stat")
	if fields := bytes.Fields(text); len(fields) > 7 {
		for _, busy := range []int{1, 2, 3, 6, 7} { // user, nice, system, irq, softirq
			ticks, _ := strconv.Atoi(string(fields[busy]))
			sum += time.Duration(ticks) * 10 * time.Millisecond // a tick is 10 ms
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

// LoadReport holds the costs of the shop, the bare pipeline and the table of events at one load. Only the shop is
// measured while it is idle.
type LoadReport struct {
	Load  Load  `json:"load"`
	Ours  Costs `json:"ours"`
	Bare  Costs `json:"bare,omitzero"`
	Table Costs `json:"table,omitzero"`
}

// Costs are the combined figures of all turns of one side. CPU time and counts are per command. If no command was sent,
// they are per second.
type Costs struct {
	Figures
	// MachineCPU is the CPU time of the whole machine in µs, which includes the servers if they run there; 0 if it is
	// not known.
	MachineCPU float64 `json:"machineCpuUs,omitempty"`
	// Requests counts the requests to Kafka. Transactions counts the PostgreSQL transactions that write.
	Requests     float64 `json:"kafkaRequests"`
	Transactions float64 `json:"sqlTransactions"`
}

// costsOf adds up the turns of one side.
func costsOf(turns []turn) Costs {
	if len(turns) == 0 {
		return Costs{}
	}

	var all turn
	for _, t := range turns {
		all.cpu += t.cpu
		all.machine += t.machine
		all.requests += t.requests
		all.transactions += t.transactions
		all.length += t.length
		all.took = append(all.took, t.took...)
	}

	// Divide by the number of commands or, if there were none, by the number of seconds.
	units := cmp.Or(float64(len(all.took)), all.length.Seconds())
	per := func(n int64) float64 { return math.Round(100*float64(n)/units) / 100 }
	c := Costs{
		Figures:      percentiles(all.took),
		MachineCPU:   per(all.machine.Microseconds()),
		Requests:     per(all.requests),
		Transactions: per(all.transactions),
	}
	c.Rate = rate(len(all.took), all.length)
	c.CPU = per(all.cpu.Microseconds())
	return c
}

// Table writes the report as a table.
func (r *ShopReport) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(tw, "shop\t\trate/s\tp50 ms\tp99 ms\tCPU ms\twith servers\tKafka requests\tSQL transactions")
	sideNames := []string{"cqrsflow", "bare pipeline", "table"}
	for _, l := range r.Loads {
		for i, c := range []Costs{l.Ours, l.Bare, l.Table} {
			if c != (Costs{}) {
				fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", l.Load, sideNames[i],
					formatCell(c.Rate, 0), formatCell(c.P50Ms, 1), formatCell(c.P99Ms, 1),
					formatCell(c.CPU/1000, 2), formatCell(c.MachineCPU/1000, 2), formatCell(c.Requests, 2),
					formatCell(c.Transactions, 2))
			}
		}
	}

	fmt.Fprintln(tw, "\nCPU time and counts are per command; when idle, per second.")
	return tw.Flush()
}
