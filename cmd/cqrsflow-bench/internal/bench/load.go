package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// Load is either a closed loop of Clients or an open loop of Rate commands per second. In a closed loop, each client
// sends a command as soon as its previous command is done. The zero Load sends nothing.
type Load struct {
	Clients int `json:"clients,omitempty"`
	Rate    int `json:"rate,omitempty"`
	// OneStream sends all commands to the same order.
	OneStream bool `json:"oneStream,omitempty"`
}

// parseLoad parses a value of the flag --loads.
func parseLoad(text string) (Load, error) {
	if text == "idle" {
		return Load{}, nil
	}

	digits, unit, _ := strings.Cut(text, "/")
	number, err := strconv.Atoi(digits)
	if err == nil && number > 0 {
		switch unit {
		case "":
			return Load{Clients: number}, nil
		case "s":
			return Load{Rate: number}, nil
		case "stream":
			return Load{Clients: number, OneStream: true}, nil
		}
	}

	return Load{}, fmt.Errorf("%q is not a load; examples are 32, 100/s, 128/stream and idle", text)
}

// String returns, for example, "32 clients".
func (l Load) String() string {
	switch {
	case l.Clients == 1:
		return "1 client"
	case l.OneStream:
		return fmt.Sprint(l.Clients, " clients, one stream")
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
	// catchUp waits for the work that the server does after it has responded. It is nil if there is no such work.
	catchUp func(ctx context.Context) error

	sent   atomic.Int64 // the number of commands so far
	paid   atomic.Int64 // the number of payments among them
	mu     sync.Mutex   // guards unpaid
	unpaid []string     // the IDs of the orders that are placed but not paid
}

// client keeps enough idle connections for all concurrent clients, so that no measurement includes connecting.
var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 4096}}

// busyOrder is the stream of the loads that use only one.
const busyOrder = "busy"

// command sends the next command of a load. On one stream, it replaces the order's note. Otherwise, every second
// command pays an order, if there is an unpaid order, and the other commands place orders.
func (t *target) command(ctx context.Context, load Load) error {
	number := t.sent.Add(1)
	if load.OneStream {
		return t.execute(ctx, number, busyOrder, "annotate", fmt.Appendf(nil, `{"text":"note %d"}`, number))
	}

	if number%2 == 0 {
		if id, ok := t.takeUnpaid(); ok {
			t.paid.Add(1)
			return t.execute(ctx, number, id, "pay", []byte("{}"))
		}
	}

	id := fmt.Sprint("o-", number)
	if err := t.place(ctx, number, id); err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.unpaid = append(t.unpaid, id)
	return nil
}

func (t *target) takeUnpaid() (id string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.unpaid) == 0 {
		return "", false
	}

	id = t.unpaid[0]
	t.unpaid = t.unpaid[1:]
	return id, true
}

// place places an order whose contents depend only on the command's number, so that all contenders get the same data.
func (t *target) place(ctx context.Context, number int64, id string) error {
	body, err := codec.JSON(shoptest.OrderGenerator{Rand: rand.New(rand.NewPCG(1, uint64(number)))}.Place())
	if err != nil {
		return err
	}

	return t.execute(ctx, number, id, "place", body)
}

// execute sends a command to an order with sendAndRead.
func (t *target) execute(ctx context.Context, number int64, id, name string, body []byte) error {
	return sendAndRead(ctx, t.url+"/v1/orders/"+id, name, number, body)
}

// sendAndRead sends a command to the stream at a URL, and returns when the stream's row can be read. A rejection is an
// error.
func sendAndRead(ctx context.Context, url, command string, number int64, body []byte) error {
	header, err := request(ctx, http.MethodPost, url+"/"+command, body, http.Header{
		"Content-Type":    {"application/json"},
		"Idempotency-Key": {fmt.Sprint("c-", number)},
	})
	if err != nil {
		return err
	}

	position := header.Get("Cqrs-Position")
	if position == "" { // The table of events writes the row before it responds.
		return nil
	}

	_, err = request(ctx, http.MethodGet, url, nil, http.Header{"Cqrs-After": {position}})
	return err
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
		err := t.command(ctx, load)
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
