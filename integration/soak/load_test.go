//go:build integration || full

package soak_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	callers = 24
	// commandsPerSecond is low, because three brokers nearly fill a machine with two cores.
	commandsPerSecond = 15
)

// load sends commands, and remembers their responses.
type load struct {
	t      *testing.T
	system *system
	bank   *kgo.Client
	// lastKey is the number of the latest key or ID. requests chooses the process for the next request.
	lastKey, requests atomic.Int64
	// queries counts the queries that were checked.
	queries atomic.Int64

	mu sync.Mutex
	// calls are the calls that have their response, by the ID that their command has in the log.
	calls map[string]*call
	// waiting are the other calls, by their key.
	waiting map[string]*call
}

func newLoad(t *testing.T, s *system) *load {
	return &load{t: t, system: s, bank: s.Kafka(t), calls: map[string]*call{}, waiting: map[string]*call{}}
}

// openSchools creates the streams that the random commands need.
func (l *load) openSchools() {
	ctx := l.t.Context()
	l.do(ctx, 0, command{viaAPI, "", pound, "set", &schoolv1.SetRate{Cents: rates[0]}})
	var opened sync.WaitGroup
	for _, tenant := range l.system.tenants {
		opened.Go(func() {
			for _, next := range opening(tenant) {
				l.do(ctx, 0, next)
			}
		})
	}

	opened.Wait()
	require.False(l.t, l.t.Failed(), "the schools must open")
	for _, tenant := range l.system.tenants {
		for n := range studentsPerTenant {
			wallet := stream{tenant, "wallet", fmt.Sprint("s", n)}
			poll.Eventually(l.t, harness.Timeout, "the subscriber opens "+wallet.String(), func() error {
				resp, _, err := l.retry(ctx, http.MethodGet, wallet.path(), "", "Cqrs-Tenant: "+tenant)
				if err == nil && resp.Status != http.StatusOK {
					return fmt.Errorf("%s", resp)
				}

				return err
			})
		}
	}
}

// start starts the callers. stop returns when each caller has the response to its last command.
func (l *load) start(random *rand.Rand) (stop func()) {
	ctx := l.t.Context()
	stopped, cancel := context.WithCancel(ctx)
	turns := time.Tick(time.Second / commandsPerSecond)
	var running sync.WaitGroup
	for caller := range callers {
		own := rand.New(rand.NewPCG(random.Uint64(), 0))
		running.Go(func() {
			for range turns {
				if stopped.Err() != nil {
					return
				}

				tenant := l.system.tenants[own.IntN(len(l.system.tenants))]
				for _, next := range randomCommands(own, tenant, fmt.Sprint("n", l.lastKey.Add(1))) {
					l.do(ctx, caller, next)
				}
			}
		})
	}

	stop = func() {
		cancel()
		running.Wait()
	}
	l.t.Cleanup(stop)
	return stop
}

// do sends a command until it has a definite response, and records the call.
func (l *load) do(ctx context.Context, caller int, next command) {
	c := &call{command: next, caller: caller, key: fmt.Sprint("k", l.lastKey.Add(1)), began: time.Now()}
	if topUp, ok := next.body.(*schoolv1.TopUp); ok {
		c.key = topUp.Payment
	}

	l.mu.Lock()
	l.waiting[c.key] = c
	l.mu.Unlock()

	// If the context has ended, the test has already failed.
	if err := l.send(ctx, c); err != nil && ctx.Err() == nil {
		l.t.Errorf("%v: %v", c, err)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.waiting, c.key)
	l.calls[c.commandID()] = c
}

// awaitProgress waits until 60 new calls have their responses, and so do all calls that began before them. By then,
// it is practically certain that each tenant has had a command decided.
func (l *load) awaitProgress() {
	l.t.Helper()
	harness.AwaitMore(l.t, "commands get responses", 60+callers, func() int64 {
		l.mu.Lock()
		defer l.mu.Unlock()
		return int64(len(l.calls))
	})

	now := time.Now()
	poll.Eventually(l.t, harness.Timeout, "all earlier commands get responses", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for key, c := range l.waiting {
			if c.began.Before(now) {
				return fmt.Errorf("%s (%s %v) has none", key, c.verb, c.stream)
			}
		}

		return nil
	})
}

// completed returns the calls that have their response.
func (l *load) completed() map[string]*call {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.calls)
}

func (l *load) counts() map[string]int {
	counts := map[string]int{"queries with Cqrs-After": int(l.queries.Load())}
	for _, c := range l.completed() {
		counts["all commands"]++
		counts[c.verb+": "+cmp.Or(c.code, "accepted")]++
		if c.attempts > 1 {
			counts["all commands that needed a retry"]++
		}
	}

	return counts
}
