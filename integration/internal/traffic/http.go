// Package traffic sends commands over HTTP while servers and processes fail. Like a careful client, it gives every
// command an idempotency key, and repeats the command until it gets a response.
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
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// HTTP sends orders over HTTP. Set the exported fields, then call Run once.
type HTTP struct {
	// API is the base URL of the HTTP API.
	API string
	// Orders is the number of orders that are placed, paid, annotated and shipped.
	Orders int
	// Stop, when closed, ends the traffic early. Orders that have been started are still completed.
	Stop <-chan struct{}
	// Clients is the number of concurrent clients.
	Clients int
	// Name is the prefix of the IDs of the orders.
	Name string
	// Wait is how many seconds the server may wait for an outcome. If 0, it is 5.
	Wait int
	// RetryTimeout is how long a request is repeated while it gets no final response.
	RetryTimeout time.Duration
	// Read makes the clients read each order after its last command: as a row, through a search, and as a history. The
	// clients then also wait until the read models are available.
	Read bool
	// OnRetry, if set, is called with the reason before a request is repeated. Clients call it concurrently.
	OnRetry func(path string, took time.Duration, why error)

	// acknowledged is the number of commands that got a final response.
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

// steps are the commands for each order. The first "ship" is rejected, because the order is not paid yet.
var steps = []struct {
	command   string
	body      string
	rejection string
	version   int64
}{
	{command: "place", version: 1},
	{command: "ship", body: `{}`, rejection: "order_not_paid", version: 1},
	{command: "pay", body: `{}`, version: 2},
	{command: "annotate", body: `{"text":"ring twice"}`, version: 3},
	{command: "ship", body: `{}`, version: 4},
}

// Total returns the number of commands that Run sends.
func (h *HTTP) Total() int64 { return int64(h.Orders * len(steps)) }

// Acknowledged returns the number of commands that got a final response.
func (h *HTTP) Acknowledged() int64 { return h.acknowledged.Load() }

// Repeated returns the number of requests that got no final response and were repeated.
func (h *HTTP) Repeated() int64 { return h.Unavailable() + h.TimedOut() + h.Broken() }

// Unavailable returns the number of responses with status 503.
func (h *HTTP) Unavailable() int64 { return h.unavailable.Load() }

// TimedOut returns the number of responses with status 504.
func (h *HTTP) TimedOut() int64 { return h.timedOut.Load() }

// Broken returns the number of requests whose connection failed.
func (h *HTTP) Broken() int64 { return h.broken.Load() }

// Slowest returns the duration of the slowest request that got a final response.
func (h *HTTP) Slowest() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.slowest
}

// AtLeast returns an error if fewer than n commands were acknowledged.
func (h *HTTP) AtLeast(n int64) error {
	if got := h.Acknowledged(); got < n {
		return fmt.Errorf("%d of %d commands were acknowledged", got, n)
	}

	return nil
}

// Run places the orders and returns the expected result. Its error lists the unexpected responses.
func (h *HTTP) Run(ctx context.Context) (model.Shop, error) {
	h.mu.shop = model.Shop{}
	numbers := make(chan int)
	var clients sync.WaitGroup
	for range h.Clients {
		clients.Go(func() {
			for n := range numbers {
				id := fmt.Sprintf("%s-%d", h.Name, n)
				o, err := h.sendOrder(ctx, id, n)
				h.mu.Lock()
				h.mu.shop[id] = o
				if err != nil {
					h.mu.errs = append(h.mu.errs, fmt.Errorf("order %s: %w", id, err))
				}
				h.mu.Unlock()
			}
		})
	}

	h.dispatch(numbers)
	close(numbers)
	clients.Wait()
	return h.mu.shop, errors.Join(h.mu.errs...)
}

// dispatch sends the numbers of the orders to the clients.
func (h *HTTP) dispatch(to chan<- int) {
	for n := range h.Orders {
		select {
		case to <- n:
		case <-h.Stop:
			return
		}
	}
}

// sendOrder sends all commands of one order. The order's number determines its customer, quantity and price.
func (h *HTTP) sendOrder(ctx context.Context, id string, number int) (model.Order, error) {
	units := int64(1 + number%3)
	price := int64(100 + number)
	order := model.Order{
		Customer: fmt.Sprintf("%s-buyer-%d", h.Name, number%7),
		Status:   "shipped",
		Version:  4,
		Units:    units,
		Cents:    units * price,
	}
	line := fmt.Sprintf(`{"sku":"cd","name":"Thing","quantity":%d,"price":{"amount":"%d.%02d","currency":"USD"}}`,
		units, price/100, price%100)
	place := fmt.Sprintf(`{"customer":%q,"lines":[%s]}`, order.Customer, line)
	position := ""
	for i, step := range steps {
		body := step.body
		if body == "" {
			body = place
		}

		resp, err := h.send(ctx, http.MethodPost, "/v1/orders/"+id+"/"+step.command, body,
			fmt.Sprintf("Idempotency-Key: %s-%d", id, i))
		if err != nil {
			return order, err
		}

		h.acknowledged.Add(1)
		var got struct {
			Version int64
			Code    string
			State   struct{ PaidAt string }
		}
		if err := json.Unmarshal(resp.Body, &got); err != nil {
			return order, fmt.Errorf("%s: %w: %s", step.command, err, resp)
		}

		want := http.StatusOK
		if step.rejection != "" {
			want = http.StatusConflict
		}

		if resp.Status != want || got.Code != step.rejection || got.Version != step.version {
			return order, fmt.Errorf("%s: want %d %q and version %d: %s",
				step.command, want, step.rejection, step.version, resp)
		}

		if step.command == "pay" {
			order.Day = got.State.PaidAt[:len("2026-01-31")]
		}

		position = resp.Header.Get("Cqrs-Position")
	}

	if !h.Read {
		return order, nil
	}

	return order, h.read(ctx, id, number, position)
}

// read verifies that the row, a search and the history all contain an order's last event at the given position. The
// order of the three reads rotates. Only the first read is likely to wait, because the other read models catch up in
// the meantime.
func (h *HTTP) read(ctx context.Context, id string, n int, position string) error {
	row := fmt.Sprintf(`"id":%q,"version":4,`, id)
	reads := []struct{ path, want string }{
		{"/v1/orders/" + id, row},
		{harness.Query("/v1/orders", "q", `"`+id+`" twice`, "status", "shipped"), row},
		{"/v1/orders/" + id + "/events", "order.v1.OrderShipped"},
	}
	for i := range reads {
		r := reads[(n+i)%len(reads)]
		resp, err := h.send(ctx, http.MethodGet, r.path, "", "Cqrs-After: "+position)
		if err != nil {
			return err
		}
		if resp.Status != http.StatusOK || !strings.Contains(string(resp.Body), r.want) {
			return fmt.Errorf("%s after the command at %s lacks %s: %s", r.path, position, r.want, resp)
		}
	}

	return nil
}

// send repeats a request until it gets a final response. Status 503, status 504 and a broken connection are not final.
func (h *HTTP) send(ctx context.Context, method, path, body, header string) (resp harness.Response, err error) {
	err = poll.Try(h.RetryTimeout, func() error {
		if ctx.Err() != nil {
			return nil
		}

		began := time.Now()
		resp, err = harness.Request(ctx, method, h.API+path, body, header,
			fmt.Sprintf("Prefer: wait=%d", cmp.Or(h.Wait, 5)))
		switch {
		case err != nil:
			h.broken.Add(1)
		case resp.Status == http.StatusServiceUnavailable:
			h.unavailable.Add(1)
		case resp.Status == http.StatusGatewayTimeout:
			h.timedOut.Add(1)
		default: // the caller checks whether the response is correct
			h.mu.Lock()
			h.mu.slowest = max(h.mu.slowest, time.Since(began))
			h.mu.Unlock()
			return nil
		}

		if err == nil {
			err = fmt.Errorf("no final response: %s", resp)
		}
		if h.OnRetry != nil {
			h.OnRetry(path, time.Since(began), err)
		}

		return err
	})
	return resp, errors.Join(err, ctx.Err())
}
