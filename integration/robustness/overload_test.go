//go:build full

package robustness_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

// BenchmarkOverload finds the highest rate that a deployment sustains, and then offers 0.8 and 3 times that rate for 30
// seconds each. It reports the shares of refused and of late requests, and the rate of answers as a share of the
// maximum. Either a command processor with a tenth of a core is the bottleneck, or one process with all roles competes
// with the clients for the machine. Run the benchmarks with -benchtime 1x.
func BenchmarkOverload(b *testing.B) {
	for _, lines := range []int{1, 200} {
		b.Run(fmt.Sprintf("processor/%d lines", lines), func(b *testing.B) {
			shop := newOverloadedShop(b)
			shop.serve(b, 0, "api,project")
			shop.serve(b, 0.1, "command")
			shop.measure(b, 1024/min(lines, 8), shop.placeOrder(lines))
		})
		b.Run(fmt.Sprintf("one process/%d lines", lines), func(b *testing.B) {
			shop := newOverloadedShop(b)
			shop.serve(b, 0, "api,command,project")
			shop.measure(b, 1024/min(lines, 8), shop.placeOrder(lines))
		})
	}

	b.Run("searches", func(b *testing.B) {
		shop := newOverloadedShop(b)
		shop.serve(b, 0, "api,command,project")
		for shop.orders.Load() < 50_000 {
			shop.saturate(b, 512, time.Second, shop.placeOrder(1))
		}

		harness.Exec(b, shop.Postgres, "VACUUM ANALYZE")
		const search = "/v1/orders?q=cd&facets=status,customer"
		shop.measure(b, 4, func() int { return shop.send(http.MethodGet, search, "") })
	})
}

// BenchmarkTakeoverUnderLoad kills a command processor, and offers 0.8 of its highest rate while another takes over.
func BenchmarkTakeoverUnderLoad(b *testing.B) {
	shop := newOverloadedShop(b)
	shop.serve(b, 0, "api,project")
	doomed := shop.serve(b, 0.1, "command", "--processor-instance", "doomed")
	request := shop.placeOrder(200)
	shop.saturate(b, 128, 10*time.Second, request)
	highest := shop.saturate(b, 128, 10*time.Second, request)
	shop.serve(b, 0.1, "command")
	shop.awaitList(b)

	require.NoError(b, doomed.Kill(b.Context()))
	shop.offer(b, 0.8*highest, request).report(b, "takeover", highest)
}

// overloadedShop is the sample shop, with a client for many concurrent requests.
type overloadedShop struct {
	*harness.System
	client *http.Client
	orders atomic.Int64
}

func newOverloadedShop(b *testing.B) *overloadedShop {
	brokers := strings.Join(containers.Kafka(b).Brokers, ",")
	servers := harness.Servers{Brokers: brokers, Postgres: containers.Postgres(b).URL}
	system := harness.NewSystem(b, servers, "CQRSFLOW_PARTITIONS=2")
	const connections = 8_000 // With many more, the clients spend their time on finding free ports.
	transport := &http.Transport{MaxConnsPerHost: connections, MaxIdleConnsPerHost: connections}
	b.Cleanup(transport.CloseIdleConnections)
	return &overloadedShop{System: system, client: &http.Client{Transport: transport, Timeout: time.Minute}}
}

// serve starts a process with the chart's memory limit. Unless cores is 0, its CPU time is limited, too.
func (s *overloadedShop) serve(b *testing.B, cores float64, roles string, flags ...string) *harness.Limited {
	process := s.Limited(b, 1<<30, roles, flags...)
	process.Cores = cores
	process.Start(b)
	process.AwaitReady(b, 2*harness.Timeout)
	return process
}

// send returns the status of a request, or 0 if there was no response.
func (s *overloadedShop) send(method, path, body string) int {
	request, err := http.NewRequest(method, s.API+path, strings.NewReader(body)) //nolint:noctx // see Client.Timeout
	if err != nil {
		return 0
	}

	request.Header.Set("Authorization", "Bearer "+harness.Token)
	response, err := s.client.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return 0
	}

	return response.StatusCode
}

// placeOrder returns a function that places a new order with a number of lines.
func (s *overloadedShop) placeOrder(lines int) func() int {
	items := make([]string, lines)
	for i := range items {
		items[i] = fmt.Sprintf(`{"sku":"cd-%d","quantity":1,"price":{"amount":"1.00","currency":"USD"}}`, i)
	}

	rest := `","lines":[` + strings.Join(items, ",") + "]}"
	return func() int {
		n := s.orders.Add(1)
		return s.send(http.MethodPost, fmt.Sprintf("/v1/orders/o-%d/place", n), fmt.Sprint(`{"customer":"c`, n%5_000, rest))
	}
}

// awaitList waits until the read models have caught up, so that a phase does not pay for the one before.
func (s *overloadedShop) awaitList(b *testing.B) {
	var orders errgroup.Group
	for range 10 { // These orders reach both partitions.
		path := fmt.Sprintf("/v1/orders/o-%d/place", s.orders.Add(1))
		orders.Go(func() error {
			_, err := harness.Request(b.Context(), http.MethodPost, s.API+path, smallOrder,
				"Cqrs-Wait-For: sql,history", "Prefer: wait=60")
			return err
		})
	}

	require.NoError(b, orders.Wait())
}

func (s *overloadedShop) measure(b *testing.B, clients int, request func() int) {
	s.saturate(b, clients, 10*time.Second, request) // The broker's compiler needs to warm up.
	highest := s.saturate(b, clients, 15*time.Second, request)
	b.ReportMetric(highest, "highest/s")
	for _, load := range []float64{0.8, 3} {
		s.offer(b, load*highest, request).report(b, fmt.Sprint(load, "x"), highest)
	}
}

// saturate returns the rate of the answers to clients that each send one request after the other. A rate is sustainable
// only if the read models keep up, so their time is included.
func (s *overloadedShop) saturate(b *testing.B, clients int, duration time.Duration, request func() int) float64 {
	var answered atomic.Int64
	var all sync.WaitGroup
	began := time.Now()
	for range clients {
		all.Go(func() {
			for time.Since(began) < duration {
				if request() == http.StatusOK {
					answered.Add(1)
				}
			}
		})
	}

	all.Wait()
	s.awaitList(b)
	require.Positive(b, answered.Load(), "no request was answered")
	return float64(answered.Load()) / time.Since(began).Seconds()
}

// responses contains the latencies of a phase by status. took is the time until its last response.
type responses struct {
	byStatus map[int][]time.Duration
	count    int
	took     time.Duration
}

// offer sends requests at a fixed rate for 30 seconds, without waiting for the responses.
func (s *overloadedShop) offer(b *testing.B, perSecond float64, request func() int) *responses {
	r := &responses{byStatus: map[int][]time.Duration{}, count: int(30 * perSecond)}
	var mu sync.Mutex
	var all sync.WaitGroup
	began := time.Now()
	for i := range r.count {
		<-time.After(time.Until(began.Add(time.Duration(float64(i) / perSecond * float64(time.Second)))))
		all.Go(func() {
			sent := time.Now()
			status := request()
			mu.Lock()
			defer mu.Unlock()
			r.byStatus[status] = append(r.byStatus[status], time.Since(sent))
		})
	}

	all.Wait()
	r.took = time.Since(began)
	s.awaitList(b)
	return r
}

func (r *responses) report(b *testing.B, phase string, highest float64) {
	for status, latencies := range r.byStatus {
		slices.Sort(latencies)
		b.Logf("%s: %d of %d have the status %d; median %v, longest %v; the phase took %v", phase, len(latencies),
			r.count, status, latencies[len(latencies)/2], latencies[len(latencies)-1], r.took)
	}

	percent := func(status int) float64 { return 100 * float64(len(r.byStatus[status])) / float64(r.count) }
	b.ReportMetric(percent(http.StatusServiceUnavailable), "%503@"+phase)
	b.ReportMetric(percent(http.StatusGatewayTimeout), "%504@"+phase)
	b.ReportMetric(float64(len(r.byStatus[http.StatusOK]))/r.took.Seconds()/highest, "useful@"+phase)
}
