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

// batchSize is the number of customers per request. Each sends at most three commands.
const batchSize = 100

// Visits simulates the visits of customers to a shop.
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
	// Send sends a batch of commands to the HTTP API, one per line, and returns one line of response for each.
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

// commandResult contains the fields of the response to a command that this package uses.
type commandResult struct {
	Status   int    `json:"status"`
	Code     string `json:"code"`
	Detail   string `json:"detail"`
	Position string `json:"position"`
}

// Run simulates the visits. A run that was interrupted can be repeated, because commands have the same IDs each
// time and are applied only once. It returns an error if a request fails or a command is refused.
func (v *Visits) Run(ctx context.Context) (Report, error) {
	if err := v.People.Check(); err != nil {
		return Report{}, err
	}

	var mu sync.Mutex
	report := Report{Latest: map[string]event.Position{}}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(max(1, v.Concurrent))
	for from := 0; from < v.Customers && groupCtx.Err() == nil; from += batchSize {
		group.Go(func() error {
			part, err := v.visit(groupCtx, from, min(from+batchSize, v.Customers))
			mu.Lock()
			defer mu.Unlock()
			report.add(part)
			return err
		})
	}

	if err := group.Wait(); err != nil {
		return report, err
	}

	return report, ctx.Err()
}

func (r *Report) add(other Report) {
	r.Customers += other.Customers
	r.Paid += other.Paid
	r.Cancelled += other.Cancelled
	r.ToppedUp += other.ToppedUp
	for partition, position := range other.Latest {
		if r.Latest[partition].Offset <= position.Offset {
			r.Latest[partition] = position
		}
	}
}

// visit sends one request with the commands of the customers from (inclusive) to to (exclusive).
func (v *Visits) visit(ctx context.Context, from, to int) (Report, error) {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	sent := []line{}
	report := Report{Latest: map[string]event.Position{}}
	for n := from; n < to; n++ {
		shopper := New(v.Seed, n)
		if v.Occasion != "" {
			shopper.Order += "-" + v.occasion()
		}

		commands, response := shopper.lines(v.Variant(shopper.ID), v.People)
		for _, command := range commands {
			if err := encoder.Encode(command); err != nil {
				return report, err
			}
		}

		sent = append(sent, commands...)
		report.Customers++
		switch {
		case !response.Pays:
			report.Cancelled++
		case response.Add > 0:
			report.ToppedUp++
			report.Paid++
		default:
			report.Paid++
		}
	}

	results, err := v.sendUntilAccepted(ctx, lines.Bytes(), sent)
	if err != nil {
		return Report{}, err
	}

	for _, result := range results {
		position, err := event.ParsePosition(result.Position)
		if err != nil {
			return Report{}, err
		}

		report.add(Report{Latest: map[string]event.Position{strconv.Itoa(int(position.Partition)): position}})
	}

	return report, nil
}

// occasion returns a short hash of Occasion, because it is part of the command IDs.
func (v *Visits) occasion() string {
	h := fnv.New32a()
	_, _ = h.Write([]byte(v.Occasion)) // it never fails
	return fmt.Sprintf("%08x", h.Sum32())
}

// maxAttempts is how often a request is sent if its commands are not decided in time, because the shop is busy.
const maxAttempts = 5

// retryDelay is the pause after the first attempt. The pause grows linearly.
const retryDelay = 200 * time.Millisecond

// sendUntilAccepted sends the commands until all are accepted. They have the same IDs each time, so none is applied
// twice. It returns an error if a request fails or a command is refused.
func (v *Visits) sendUntilAccepted(ctx context.Context, lines []byte, sent []line) ([]commandResult, error) {
	for attempt := 1; ; attempt++ {
		text, err := v.Send(ctx, lines)
		if err != nil {
			return nil, err
		}

		results, temporary, err := parseResults(text, sent)
		if err == nil || !temporary || attempt == maxAttempts {
			return results, err
		}

		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Duration(attempt) * retryDelay):
		}
	}
}

// parseResults parses the responses to the commands in sent. temporary reports that the error may be temporary, so that
// the same commands can be sent again.
func parseResults(text []byte, sent []line) (results []commandResult, temporary bool, err error) {
	lines := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	if len(lines) != len(sent) {
		return nil, false, fmt.Errorf("%w: %d lines were sent, but the response has %d",
			event.ErrCorrupt, len(sent), len(lines))
	}

	for i, data := range lines {
		var result commandResult
		if err := json.Unmarshal(data, &result); err != nil {
			return nil, false, fmt.Errorf("response to %s of %s: %w", sent[i].Command, sent[i].ID, err)
		}

		if result.Status != http.StatusOK {
			temporary := result.Status == http.StatusServiceUnavailable || result.Status == http.StatusGatewayTimeout
			return nil, temporary, fmt.Errorf("%s of %s: %s (%s)",
				sent[i].Command, sent[i].ID, result.Detail, result.Code)
		}

		results = append(results, result)
	}

	return results, false, nil
}

// lines returns the commands of a customer, who places the order, sees what it costs, and responds.
func (s Shopper) lines(variant string, people People) ([]line, Response) {
	newLine := func(command string, data any) line {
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

	response := s.Respond(variant, people)
	commands := []line{newLine("place", map[string]any{"customer": s.ID, "lines": items})}
	if response.Add > 0 {
		commands = append(commands, newLine("add-line", map[string]any{
			"sku":      "cd-more",
			"name":     "CD",
			"quantity": 1,
			"price":    amount(response.Add),
		}))
	}

	if response.Pays {
		return append(commands, newLine("pay", nil)), response
	}

	return append(commands, newLine("cancel", map[string]any{"reason": "too expensive"})), response
}
