//go:build integration || full

package application_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/account"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// One partition has minutes of work. Those who would wait in vain are refused, and nobody else.
func TestOverload(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	const work, backlog = 100 * time.Millisecond, 2_000
	var isFast atomic.Bool
	defer isFast.Store(true)
	deposit := func(c decider.CommandInfo, s *benchv1.AccountState, cmd *benchv1.Deposit) (decider.Events, error) {
		if !isFast.Load() {
			<-time.After(work)
		}

		return account.Deposit(c, s, cmd)
	}
	slow := decider.New[*benchv1.AccountState]("account", decider.Handle(deposit),
		decider.Apply(func(s *benchv1.AccountState, e *benchv1.Deposited) { s.Balance += e.Amount }))

	isOverloaded := make(chan struct{})
	subscriberErr := make(chan error, 1)
	forward := func(ctx context.Context, e *event.Recorded, _ *benchv1.Deposited) error {
		if e.Version > 1 {
			return nil
		}

		select {
		case <-isOverloaded:
		case <-ctx.Done():
			return ctx.Err()
		}

		select {
		case subscriberErr <- depositWithin(ctx, cqrsflow.FromContext(ctx), slow, time.Second):
		default: // only the first attempt counts
		}

		return nil
	}
	registry := prometheus.NewRegistry()
	app := runWith(t, cqrsflow.Config{Metrics: registry}, cqrsflow.Aggregate(slow),
		cqrsflow.Policies(`@id("all") permit (principal, action, resource);`),
		subscriber.Part(subscriber.Spec{
			Name: "forward", BeginAt: consumers.Start, On: []subscriber.Handler{subscriber.On(forward)},
		}))
	require.NoError(t, app.Ready(t.Context()))
	post := func(prefer string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, "/v1/accounts/a-1/deposit", strings.NewReader(`{"amount":1}`))
		r.SetBasicAuth("ada", "")
		r.Header.Set("Prefer", prefer)
		w := httptest.NewRecorder()
		app.ServeHTTP(w, r)
		return w
	}

	first := post("wait=60")
	require.Equal(t, http.StatusOK, first.Code, first.Body.String())
	for range backlog {
		require.Equal(t, http.StatusAccepted, post("respond-async").Code)
	}

	var refused *httptest.ResponseRecorder
	poll.Until(t, "a command is refused", func() bool {
		refused = post("wait=0")
		return refused.Code == http.StatusServiceUnavailable && strings.Contains(refused.Body.String(), "overloaded")
	})
	require.NotEmpty(t, refused.Header().Get("Retry-After"))
	require.Contains(t, metricText(t, registry, "cqrsflow_commands_shed_total"), "account")

	require.ErrorIs(t, depositWithin(t.Context(), app, slow, 10*time.Second), event.ErrUnavailable)
	require.Equal(t, http.StatusAccepted, post("respond-async, wait=1").Code)

	close(isOverloaded)
	require.ErrorIs(t, <-subscriberErr, event.ErrOutcomeUnknown)
}

// depositWithin sends a deposit from Go, and waits at most for the timeout.
func depositWithin(
	ctx context.Context, app *cqrsflow.App, accounts *decider.Aggregate[*benchv1.AccountState], timeout time.Duration,
) error {
	client, err := cqrsflow.Client(app, accounts)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err = client.Do(ctx, "a-1", &benchv1.Deposit{Amount: 1})
	return err
}
