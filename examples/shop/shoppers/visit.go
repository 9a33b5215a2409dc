package shoppers

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"net/http"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
)

// batch is the number of customers per request. Each sends at most three commands.
const batch = 100

// Visits lets customers come to a shop.
type Visits struct {
	// Seed and Customers determine the customers, who are the same each time.
	Seed      uint64
	Customers int
	People    People
	// Occasion distinguishes the orders of these visits from those that the same customers placed earlier, such as in
	// another experiment.
	Occasion string
	// Variant returns the variant that a customer sees.
	Variant func(customer string) string
	// Send sends a batch of commands to the HTTP API, one per line, and returns an answer for each, also one per line.
	Send func(ctx context.Context, lines []byte) ([]byte, error)
	// Concurrent is the number of concurrent requests (default 1).
	Concurrent int
}

// Report is the result of the visits.
type Report struct {
	Customers int
	Paid      int
	Cancelled int
	// ToppedUp is the number of customers who bought more to avoid the fee. They are included in Paid.
	ToppedUp int
	// Latest are the positions that a query has to wait for to include all orders, by partition.
	Latest map[string]event.Position
}

// line is a command in a batch.
type line struct {
	Aggregate string `json:"aggregate"`
	ID        string `json:"id"`
	Command   string `json:"command"`
	CommandID string `json:"commandId"`
	Unit      string `json:"unit"`
	Data      any    `json:"data,omitempty"`
}

// answer has the fields of an answer that are used here.
type answer struct {
	Status   int    `json:"status"`
	Code     string `json:"code"`
	Detail   string `json:"detail"`
	Position string `json:"position"`
}

// Run lets the customers come. A run that was interrupted can be repeated, because commands have the same IDs each
// time and are applied only once. It returns an error if a request fails or a command is not accepted.
func (v *Visits) Run(ctx context.Context) (Report, error) {
	if err := v.People.Check(); err != nil {
		return Report{}, err
	}

	var mu sync.Mutex
	report := Report{Latest: map[string]event.Position{}}
	group, going := errgroup.WithContext(ctx)
	group.SetLimit(max(1, v.Concurrent))
	for from := 0; from < v.Customers && going.Err() == nil; from += batch {
		group.Go(func() error {
			part, err := v.visit(going, from, min(from+batch, v.Customers))
			mu.Lock()
			defer mu.Unlock()
			report.add(part)
			return err
		})
	}

	err := group.Wait()
	if err == nil {
		err = ctx.Err()
	}

	return report, err
}

func (r *Report) add(p Report) {
	r.Customers += p.Customers
	r.Paid += p.Paid
	r.Cancelled += p.Cancelled
	r.ToppedUp += p.ToppedUp
	for partition, at := range p.Latest {
		if r.Latest[partition].Offset <= at.Offset {
			r.Latest[partition] = at
		}
	}
}

// visit sends one request with the commands of the customers from (inclusive) to to (exclusive).
func (v *Visits) visit(ctx context.Context, from, to int) (Report, error) {
	var lines bytes.Buffer
	out := json.NewEncoder(&lines)
	sent := []line{}
	r := Report{Latest: map[string]event.Position{}}
	for n := from; n < to; n++ {
		s := New(v.Seed, n)
		if v.Occasion != "" {
			s.Order += "-" + v.occasion()
		}

		all, response := s.lines(v.Variant(s.ID), v.People)
		for _, l := range all {
			if err := out.Encode(l); err != nil {
				return r, err
			}
		}

		sent = append(sent, all...)
		r.Customers++
		switch {
		case !response.Pays:
			r.Cancelled++
		case response.Add > 0:
			r.ToppedUp++
			fallthrough
		default:
			r.Paid++
		}
	}

	answers, err := v.ask(ctx, lines.Bytes(), sent)
	if err != nil {
		return Report{}, err
	}

	for _, a := range answers {
		at, err := event.ParsePosition(a.Position)
		if err != nil {
			return Report{}, err
		}

		r.add(Report{Latest: map[string]event.Position{strconv.Itoa(int(at.Partition)): at}})
	}

	return r, nil
}

// occasion returns a short hash of Occasion, because it is part of the command IDs.
func (v *Visits) occasion() string {
	h := fnv.New32a()
	_, _ = h.Write([]byte(v.Occasion)) // it never fails
	return fmt.Sprintf("%08x", h.Sum32())
}

// attempts is how often a request is sent if its commands are not decided in time, because the shop is busy.
const attempts = 5

// ask sends the commands until all are accepted. They have the same IDs each time, so none is applied twice. It
// returns an error if a request fails or a command is refused.
func (v *Visits) ask(ctx context.Context, lines []byte, sent []line) ([]answer, error) {
	for attempt := 1; ; attempt++ {
		text, err := v.Send(ctx, lines)
		if err != nil {
			return nil, err
		}

		answers, late, err := read(text, sent)
		if err == nil || !late || attempt == attempts {
			return answers, err
		}

		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Duration(attempt) * 200 * time.Millisecond):
		}
	}
}

// read parses the answers to the commands in sent. late reports that the error may be temporary, so that the same
// commands can be sent again.
func read(text []byte, sent []line) (answers []answer, late bool, err error) {
	all := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	if len(all) != len(sent) {
		return nil, false, fmt.Errorf("%w: %d lines were sent, but %d were answered",
			event.ErrCorrupt, len(sent), len(all))
	}

	for i, b := range all {
		var a answer
		if err := json.Unmarshal(b, &a); err != nil {
			return nil, false, fmt.Errorf("answer to %s of %s: %w", sent[i].Command, sent[i].ID, err)
		}

		if a.Status != http.StatusOK {
			late := a.Status == http.StatusServiceUnavailable || a.Status == http.StatusGatewayTimeout
			return nil, late, fmt.Errorf("%s of %s: %s (%s)", sent[i].Command, sent[i].ID, a.Detail, a.Code)
		}

		answers = append(answers, a)
	}

	return answers, false, nil
}

// lines returns the commands of a customer, who places the order, sees what it costs, and responds.
func (s Shopper) lines(variant string, p People) ([]line, Response) {
	send := func(command string, data any) line {
		return line{
			Aggregate: order.Name,
			ID:        s.Order,
			Command:   command,
			CommandID: s.Order + "-" + command,
			Unit:      s.ID,
			Data:      data,
		}
	}
	var items []any
	for i, cents := range s.Items {
		items = append(items, map[string]any{
			"sku":      fmt.Sprint("cd-", i+1),
			"name":     "CD",
			"quantity": 1,
			"price":    amount(cents),
		})
	}

	r := s.Respond(variant, p)
	all := []line{send("place", map[string]any{"customer": s.ID, "lines": items})}
	if r.Add > 0 {
		all = append(all, send("add-line", map[string]any{
			"sku":      "cd-more",
			"name":     "CD",
			"quantity": 1,
			"price":    amount(r.Add),
		}))
	}

	if r.Pays {
		return append(all, send("pay", nil)), r
	}

	return append(all, send("cancel", map[string]any{"reason": "too expensive"})), r
}
