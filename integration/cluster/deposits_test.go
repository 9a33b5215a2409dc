//go:build full

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	// walletCount is large enough for the wallets to be in all partitions.
	walletCount     = 8
	depositInterval = 2 * time.Second
	readInterval    = 500 * time.Millisecond
)

// readModels are the paths of the list and of the index. Both return the balances of all wallets.
var readModels = []string{"/v1/wallets", "/v1/balances"}

// deposits is the load for the program in internal/wallets. Each wallet has a client that deposits 1 again and again,
// and reads its own writes. Further clients only read. deposits is also the bank that the program's subscriber calls.
type deposits struct {
	// bank is an address of this machine that pods can reach.
	bank *net.TCPAddr
	api  string
	// stop ends the clients, and waits for them.
	stop func()
	// completed counts the deposits that their clients have read back.
	completed atomic.Int64
	// wrongCalls counts the calls of the subscriber with a negative amount.
	wrongCalls atomic.Int64

	mu struct {
		sync.Mutex
		// unreported has the times at which those deposits began for which the subscriber has not called yet.
		unreported map[string]time.Time
		// seen has the highest balances that readers have seen, by read model and wallet.
		seen map[string]map[string]int64
		// waits (by kind of request) and problems are those since the last check.
		waits    map[string]waits
		problems []string
	}
}

// waits summarizes the requests of one kind.
type waits struct {
	count, repetitions int
	longest            time.Duration
	// reason is why the longest request was last repeated.
	reason string
}

// newDeposits starts the bank, at the address from which this machine reaches a Service of the cluster.
func newDeposits(t *testing.T, serviceIP string) *deposits {
	t.Helper()
	route, err := net.Dial("udp", serviceIP+":9") // sends nothing
	require.NoError(t, err)
	defer route.Close()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: route.LocalAddr().(*net.UDPAddr).IP})
	require.NoError(t, err)

	d := &deposits{bank: listener.Addr().(*net.TCPAddr)}
	d.mu.unreported = map[string]time.Time{}
	d.mu.waits = map[string]waits{}
	d.mu.seen = map[string]map[string]int64{}
	for _, model := range readModels {
		d.mu.seen[model] = map[string]int64{}
	}

	server := &http.Server{Handler: http.HandlerFunc(d.receiveCall)}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return d
}

// receiveCall records a call of the subscriber. Its wait is measured from the first attempt of the command.
func (d *deposits) receiveCall(_ http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.FormValue("amount"), "-") {
		d.wrongCalls.Add(1)
	}

	d.mu.Lock()
	began, isFirst := d.mu.unreported[r.FormValue("deposit")]
	delete(d.mu.unreported, r.FormValue("deposit"))
	d.mu.Unlock()
	if isFirst {
		d.recordWait("call of the subscriber", time.Since(began), nil)
	}
}

// start starts the clients.
func (d *deposits) start(t *testing.T, api string) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	d.api = api
	d.stop = func() {
		cancel()
		clients.Wait()
	}
	t.Cleanup(d.stop)

	for i := range walletCount {
		wallet := fmt.Sprintf("w%d", i)
		var balance int64
		clients.Go(func() {
			d.repeat(ctx, depositInterval, func() error {
				balance++
				return d.deposit(ctx, wallet, balance)
			})
		})
	}

	for _, model := range readModels {
		clients.Go(func() {
			d.repeat(ctx, readInterval, func() error {
				_, err := d.read(ctx, "GET "+model, model)
				return err
			})
		})
	}
}

// repeat calls step at an interval until ctx ends, and records its errors.
func (d *deposits) repeat(ctx context.Context, interval time.Duration, step func() error) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}

		if err := step(); err != nil && ctx.Err() == nil {
			d.mu.Lock()
			d.mu.problems = append(d.mu.problems, fmt.Sprintf("%s %v", time.Now().Format(clock), err))
			d.mu.Unlock()
		}
	}
}

// deposit raises a wallet to the balance, and reads that balance from each read model.
func (d *deposits) deposit(ctx context.Context, wallet string, balance int64) error {
	id := fmt.Sprintf("%s-%d", wallet, balance)
	d.mu.Lock()
	d.mu.unreported[id] = time.Now()
	d.mu.Unlock()

	path := "/v1/wallets/" + wallet + "/deposit"
	resp, err := d.send(ctx, "command", http.MethodPost, path, `{"amount": 1}`, "Idempotency-Key: "+id)
	if err != nil {
		return err
	}

	for _, model := range readModels {
		after := "Cqrs-After: " + resp.Header.Get("Cqrs-Position")
		balances, err := d.read(ctx, "GET "+model+" with Cqrs-After", model, after)
		if err != nil {
			return err
		}
		if balances[wallet] != balance {
			return fmt.Errorf("%s has the balance %d after the deposit %s", model, balances[wallet], id)
		}
	}

	d.completed.Add(1)
	return nil
}

// read returns the balances in a read model. It fails if one is lower than any reader has seen before.
func (d *deposits) read(ctx context.Context, kind, model string, headers ...string) (map[string]int64, error) {
	d.mu.Lock()
	before := maps.Clone(d.mu.seen[model])
	d.mu.Unlock()

	resp, err := d.send(ctx, kind, http.MethodGet, model, "", headers...)
	if err != nil {
		return nil, err
	}

	var page struct {
		Items []struct {
			ID      string `json:"id"`
			Balance int64  `json:"balance,string"`
		} `json:"items"`
	}
	if err := json.Unmarshal(resp.Body, &page); err != nil {
		return nil, fmt.Errorf("%s: %w: %s", kind, err, resp)
	}

	balances := map[string]int64{}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, item := range page.Items {
		balances[item.ID] = item.Balance
		d.mu.seen[model][item.ID] = max(d.mu.seen[model][item.ID], item.Balance)
	}

	for wallet, earlier := range before {
		if balances[wallet] < earlier {
			return nil, fmt.Errorf("%s: the balance of %s went back from %d to %d",
				kind, wallet, earlier, balances[wallet])
		}
	}

	return balances, nil
}

// send repeats a request after 503, 504 and a broken connection, and records how long that takes. It fails unless the
// last response has the status 200.
func (d *deposits) send(
	ctx context.Context, kind, method, path, body string, headers ...string,
) (resp harness.Response, err error) {
	began := time.Now()
	var failures []error
	err = poll.Try(harness.Timeout, func() (err error) {
		resp, err = harness.Request(ctx, method, d.api+path, body, headers...)
		if resp.Status == http.StatusServiceUnavailable || resp.Status == http.StatusGatewayTimeout {
			err = fmt.Errorf("%d %s", resp.Status, resp.Body)
		}
		if err == nil || ctx.Err() != nil {
			return nil
		}

		failures = append(failures, err)
		return err
	})
	d.recordWait(kind, time.Since(began), failures)
	switch {
	case err != nil:
		return resp, fmt.Errorf("%s: %w", kind, err)
	case resp.Status != http.StatusOK:
		return resp, fmt.Errorf("%s: %s", kind, resp)
	}

	return resp, nil
}

// recordWait records a request that has ended. failures are the errors of the attempts that were repeated.
func (d *deposits) recordWait(kind string, took time.Duration, failures []error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.mu.waits[kind]
	w.count++
	w.repetitions += len(failures)
	if took > w.longest {
		w.longest = took
		w.reason = ""
		if len(failures) > 0 {
			w.reason = fmt.Sprintf(", until %s, after %v", time.Now().Format(clock), failures[len(failures)-1])
		}
	}

	d.mu.waits[kind] = w
}

// awaitMore waits for further deposits, and for the subscriber's calls for all that have begun so far.
func (d *deposits) awaitMore(t *testing.T) {
	t.Helper()
	harness.AwaitMore(t, "deposits are read back", 3*walletCount, d.completed.Load)
	now := time.Now()
	poll.Eventually(t, harness.Timeout, "the subscriber reports the deposits", func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		for id, began := range d.mu.unreported {
			if began.Before(now) {
				return fmt.Errorf("there was no call for %s of %s", id, began.Format(clock))
			}
		}

		return nil
	})
}

// check lets the load continue for a moment. It then logs the waits since the last check, and fails the test if one was
// too long, or if a client has had a problem.
func (d *deposits) check(t *testing.T) {
	t.Helper()
	defer d.report(t) // also if the load has stalled
	d.awaitMore(t)
}

func (d *deposits) report(t *testing.T) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, kind := range slices.Sorted(maps.Keys(d.mu.waits)) {
		w := d.mu.waits[kind]
		t.Logf("%s: %d times, %d repetitions; the longest took %.1f s%s",
			kind, w.count, w.repetitions, w.longest.Seconds(), w.reason)
		assert.LessOrEqual(t, w.longest, maxWait, "the longest wait of: %s", kind)
	}

	assert.Empty(t, d.mu.problems[:min(len(d.mu.problems), maxLoggedRetries)], "the first problems of the clients")
	clear(d.mu.waits)
	d.mu.problems = nil
}
