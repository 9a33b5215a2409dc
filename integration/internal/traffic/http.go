// Package traffic sends commands over HTTP while servers and processes fail. Like a careful client, it gives every
// command an idempotency key, and repeats it until it gets an answer.
package traffic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/model"
)

// HTTP sends orders over HTTP. Set the exported fields, then call Run once.
type HTTP struct {
	API string
	// Orders is the number of orders that are placed, paid, annotated and shipped, by Clients concurrent clients. Their
	// IDs begin with Name.
	Orders int
	// Stop, when closed, ends the traffic early. Orders that have been started are still completed.
	Stop    <-chan struct{}
	Clients int
	Name    string
	// Wait is how many seconds the server may wait for an outcome. If 0, it is 5.
	Wait int
	// RetryTimeout is how long a request is repeated until it has an answer.
	RetryTimeout time.Duration
	// Read makes the clients read each order as of its last command: its row, by a search, and its history. They then
	// wait until the read models are available.
	Read bool
	// OnRetry, if set, is called with the reason before a request is repeated. Clients call it concurrently.
	OnRetry func(path string, took time.Duration, why error)

	acknowledged atomic.Int64
	// Numbers of repeated requests, by reason.
	unavailable, timedOut, broken atomic.Int64
	mu                            struct {
		sync.Mutex
		shop    model.Shop
		errs    []error
		slowest time.Duration
	}
}

// steps are the commands for each order. The first ship is rejected.
var steps = []struct {
	command string
	body    string
	refused string
	version int64
}{
	{command: "place", version: 1},
	{command: "ship", body: `{}`, refused: "order_not_paid", version: 1},
	{command: "pay", body: `{}`, version: 2},
	{command: "annotate", body: `{"text":"ring twice"}`, version: 3},
	{command: "ship", body: `{}`, version: 4},
}

// Total returns the number of commands that Run sends.
func (h *HTTP) Total() int64 { return int64(h.Orders * len(steps)) }

// Acknowledged returns the number of commands that were answered.
func (h *HTTP) Acknowledged() int64 { return h.acknowledged.Load() }

// Repeated returns the number of requests that got no answer and were repeated.
func (h *HTTP) Repeated() int64 { return h.Unavailable() + h.TimedOut() + h.Broken() }

// Unavailable returns the number of requests that were answered 503.
func (h *HTTP) Unavailable() int64 { return h.unavailable.Load() }

// TimedOut returns the number of requests that were answered 504.
func (h *HTTP) TimedOut() int64 { return h.timedOut.Load() }

// Broken returns the number of requests whose connection failed.
func (h *HTTP) Broken() int64 { return h.broken.Load() }

// Slowest returns how long the slowest answer took, without repeated requests.
func (h *HTTP) Slowest() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.slowest
}

// AtLeast returns an error if fewer than n commands were answered.
func (h *HTTP) AtLeast(n int64) error {
	if got := h.Acknowledged(); got < n {
		return fmt.Errorf("%d of %d commands were answered", got, n)
	}

	return nil
}

// Run places the orders and returns the expected result. Its error lists the wrong answers.
func (h *HTTP) Run(ctx context.Context) (model.Shop, error) {
	h.mu.shop = model.Shop{}
	numbers := make(chan int)
	var clients sync.WaitGroup
	for range h.Clients {
		clients.Go(func() {
			for n := range numbers {
				id := fmt.Sprintf("%s-%d", h.Name, n)
				o, err := h.order(ctx, id, n)
				h.mu.Lock()
				h.mu.shop[id] = o
				if err != nil {
					h.mu.errs = append(h.mu.errs, fmt.Errorf("order %s: %w", id, err))
				}
				h.mu.Unlock()
			}
		})
	}

	h.number(numbers)
	close(numbers)
	clients.Wait()
	return h.mu.shop, errors.Join(h.mu.errs...)
}

// number sends the numbers of the orders to the clients.
func (h *HTTP) number(to chan<- int) {
	for n := range h.Orders {
		select {
		case to <- n:
		case <-h.Stop:
			return
		}
	}
}

// order sends all commands of one order.
func (h *HTTP) order(ctx context.Context, id string, n int) (model.Order, error) {
	units, price := int64(1+n%3), int64(100+n)
	o := model.Order{
		Customer: fmt.Sprintf("%s-buyer-%d", h.Name, n%7),
		Status:   "shipped",
		Version:  4,
		Units:    units,
		Cents:    units * price,
	}
	place := fmt.Sprintf(`{"customer":%q,"lines":[{"sku":"cd","name":"Thing","quantity":%d,"price":{"amount":"%d.%02d","currency":"USD"}}]}`,
		o.Customer, units, price/100, price%100)
	position := ""
	for i, s := range steps {
		body := s.body
		if body == "" {
			body = place
		}

		answer, err := h.send(ctx, http.MethodPost, "/v1/orders/"+id+"/"+s.command, body,
			fmt.Sprintf("Idempotency-Key: %s-%d", id, i))
		if err != nil {
			return o, err
		}

		h.acknowledged.Add(1)
		var got struct {
			Version int64
			Code    string
			State   struct{ PaidAt string }
		}
		if err := json.Unmarshal(answer.Body, &got); err != nil {
			return o, fmt.Errorf("%s: %w: %s", s.command, err, answer)
		}

		want := http.StatusOK
		if s.refused != "" {
			want = http.StatusConflict
		}
		if answer.Status != want || got.Code != s.refused || got.Version != s.version {
			return o, fmt.Errorf("%s: want %d %q and version %d: %s", s.command, want, s.refused, s.version, answer)
		}
		if s.command == "pay" {
			o.Day = got.State.PaidAt[:len("2026-01-31")]
		}

		position = answer.Header.Get("Cqrs-Position")
	}

	if !h.Read {
		return o, nil
	}

	return o, h.read(ctx, id, n, position)
}

// read checks that the row, a search and the history have an order's last event, at one position. They take turns to be
// first, because the others catch up meanwhile.
func (h *HTTP) read(ctx context.Context, id string, n int, position string) error {
	row := fmt.Sprintf(`"id":%q,"version":4,`, id)
	reads := []struct{ path, want string }{
		{"/v1/orders/" + id, row},
		{harness.Query("/v1/orders", "q", `"`+id+`" twice`, "status", "shipped"), row},
		{"/v1/orders/" + id + "/events", "order.v1.OrderShipped"},
	}
	for i := range reads {
		r := reads[(n+i)%len(reads)]
		a, err := h.send(ctx, http.MethodGet, r.path, "", "Cqrs-After: "+position)
		if err != nil {
			return err
		}
		if a.Status != http.StatusOK || !strings.Contains(string(a.Body), r.want) {
			return fmt.Errorf("%s after the command at %s lacks %s: %s", r.path, position, r.want, a)
		}
	}

	return nil
}

// send repeats a request until it has an answer. 503, 504 and a broken connection are none.
func (h *HTTP) send(ctx context.Context, method, path, body, header string) (a harness.Response, err error) {
	err = harness.Until(h.RetryTimeout, func() error {
		if ctx.Err() != nil {
			return nil
		}

		began := time.Now()
		a, err = harness.Request(ctx, method, h.API+path, body, header,
			fmt.Sprintf("Prefer: wait=%d", cmp.Or(h.Wait, 5)))
		switch {
		case err != nil:
			h.broken.Add(1)
		case a.Status == http.StatusServiceUnavailable:
			h.unavailable.Add(1)
		case a.Status == http.StatusGatewayTimeout:
			h.timedOut.Add(1)
		default: // the caller checks whether it is right
			h.mu.Lock()
			h.mu.slowest = max(h.mu.slowest, time.Since(began))
			h.mu.Unlock()
			return nil
		}

		if err == nil {
			err = fmt.Errorf("no answer: %s", a)
		}
		if h.OnRetry != nil {
			h.OnRetry(path, time.Since(began), err)
		}

		return err
	})
	return a, errors.Join(err, ctx.Err())
}
