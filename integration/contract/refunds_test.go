//go:build integration || full

package contract_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// The subscriber "refunds" refunds all paid orders for one event, 100 in each call, in the order of their IDs.
var refunds = consumer{"refunds", "subscriber"}

func orderID(number int) string { return fmt.Sprintf("o%05d", number) }

// newRefundSystem starts a system with paid orders.
func newRefundSystem(t *testing.T, orders int) *system {
	t.Parallel()
	s := newStoppedSystem(t)
	s.Settings = append(s.Settings, "CONTRACT_REFUNDS=1")
	s.usePrefix("refunds")
	s.must(t, "topology", "apply")
	s.start()

	var buyers errgroup.Group
	buyers.SetLimit(64)
	for number := range orders {
		buyers.Go(func() error { return s.tryPost("/v1/orders/"+orderID(number)+"/note", `{"text": "paid"}`) })
	}

	require.NoError(t, buyers.Wait())
	return s
}

func (s *system) cancelConcert() { s.post(s.t, "/v1/orders/concert/anonymize", "{}") }

// requireRefundedOnce requires that each order has exactly one event after its payment.
func (s *system) requireRefundedOnce(orders int) {
	s.awaitIdle(s.t, refunds)
	records, err := validate.ReadTopic(s.t.Context(), s.Target, s.Topic("order.events"))
	require.NoError(s.t, err)

	events := map[string]int{}
	for _, record := range records {
		events[record.Key]++
	}

	for number := range orders {
		require.Equal(s.t, 2, events[orderID(number)], "the events of %s", orderID(number))
	}
}

func TestOneEventRefundsManyOrders(t *testing.T) {
	testmode.RequireFull(t)
	const orders = 20_000
	s := newRefundSystem(t, orders)
	processes := []*harness.Process{s.process}
	began := time.Now()
	s.cancelConcert()

	s.awaitCalls(t, refunds, orderID(orders/4), 1)
	t.Logf("the first %d refunds took %v", orders/4, time.Since(began))
	require.NoError(t, s.process.Kill9())
	s.start()
	processes = append(processes, s.process)

	s.awaitCalls(t, refunds, orderID(orders/2), 1)
	s.restoreBackup()
	processes = append(processes, s.process)
	lastCalls := s.functions.count(call{refunds.name, orderID(orders - 1)})
	require.Zero(t, lastCalls, "the backup must have an unfinished event")

	s.awaitCalls(t, refunds, orderID(orders-1), 1)
	s.requireRefundedOnce(orders)
	for _, process := range processes {
		for line := range strings.Lines(process.Stderr.String()) {
			if strings.Contains(line, "a subscriber has failed") {
				assert.Contains(t, line, "only repeated earlier commands", "only a list that is behind delays a call")
			}
		}
	}

	var allCalls int
	for number := range orders {
		calls := s.functions.count(call{refunds.name, orderID(number)})
		allCalls += calls
	}

	t.Logf("%d refunds took %v, with %d calls to the provider", orders, time.Since(began), allCalls)
}

func TestAnEventThatContinuesIsFinishedAfterARestoreOrARefusedRedo(t *testing.T) {
	const orders = 450
	for name, replay := range map[string]func(*system){
		"restore": func(s *system) { s.restoreBackup() },
		"redo": func(s *system) {
			plan := s.jobs().Plan(s.t, "redo", refunds.name, "--stream", "order/concert")
			require.Contains(s.t, plan.Text, "The plan has no jobs", "the event is unfinished")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRefundSystem(t, orders)
			s.functions.behave(orderID(0), "rejected")
			s.functions.behave(orderID(100), unavailable)
			s.cancelConcert()
			s.awaitCalls(t, refunds, orderID(100), 1)
			s.must(t, "consumer", "pause", refunds.name)

			replay(s)
			s.functions.behave(orderID(100), succeed)
			s.awaitIdle(t, consumer{"orders", "projection"})
			s.must(t, "consumer", "resume", refunds.name, "--yes")
			s.requireRefundedOnce(orders)
		})
	}
}
