package measure

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

func TestEachCommandHasTheVersionThatTheRulesGiveIt(t *testing.T) {
	versions := map[string]int64{}
	var rejections int
	for c := range (workload{events: 200, paymentDelay: 5, hasMistakes: true}).commands("s") {
		if c.version == rejected {
			assert.NotEqualValues(t, placed, versions[c.order], "the payment %s would be accepted", c.id)
			rejections++
			continue
		}

		assert.Equal(t, versions[c.order]+1, c.version, c.id)
		versions[c.order] = c.version
	}

	assert.Equal(t, 20, rejections)
	assert.Len(t, versions, 100)
	for order, version := range versions {
		assert.EqualValues(t, paid, version, order)
	}
}

func TestUUIDsAreDistinctAndUnordered(t *testing.T) {
	var orders, payments []string
	for c := range (workload{events: 200, paymentDelay: 5, hasUUIDs: true}).commands("s") {
		assert.Regexp(t, fmt.Sprintf(`^\w{8}(-\w{4}){3}-\w{4}%08x$`, c.number), c.order)
		if c.version == placed {
			orders = append(orders, c.order)
		} else {
			payments = append(payments, c.order)
		}
	}

	assert.Equal(t, orders, payments)
	assert.False(t, slices.IsSorted(orders))
}

func TestAuditFindsEachFault(t *testing.T) {
	event := func(c command, version int, body string) *kgo.Record {
		return &kgo.Record{Key: []byte(c.order), Value: []byte(body), Headers: []kgo.RecordHeader{
			{Key: "ce_causationid", Value: []byte(c.id)},
			{Key: "ce_streamversion", Value: []byte(strconv.Itoa(version))},
		}}
	}
	early := newCommand("early", "s", 1, rejected)
	place := newCommand("place", "s", 1, placed)
	pay := newCommand("pay", "s", 1, paid)
	first, second := event(place, 1, "a"), event(pay, 2, "b")
	ofKafkaStreams := pay.record()
	ofKafkaStreams.Value = []byte("2\tc-1")

	for name, test := range map[string]struct {
		records []*kgo.Record
		want    results.Events
	}{
		"right":          {[]*kgo.Record{first, second}, results.Events{}},
		"Kafka Streams":  {[]*kgo.Record{first, ofKafkaStreams}, results.Events{}},
		"another order":  {[]*kgo.Record{first, second, event(command{order: "t-1"}, 1, "")}, results.Events{}},
		"lost":           {[]*kgo.Record{first}, results.Events{Lost: 1}},
		"repeated":       {[]*kgo.Record{first, second, first}, results.Events{Repeated: 1}},
		"different copy": {[]*kgo.Record{first, second, event(pay, 2, "c")}, results.Events{Wrong: 1}},
		"wrong version":  {[]*kgo.Record{first, event(pay, 3, "b")}, results.Events{Lost: 1, Wrong: 1}},
		"not rejected":   {[]*kgo.Record{first, second, event(early, 2, "b")}, results.Events{Wrong: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			check := newAudit([]command{early, place, pay})
			for _, record := range test.records {
				check.add(record)
			}

			test.want.Expected = 2
			assert.Equal(t, test.want, check.result())
		})
	}
}

func TestRoundsHaveOppositeOrders(t *testing.T) {
	a, b := &program{name: "a"}, &program{name: "b"}
	assert.Equal(t, []*program{a, b, b, a, a, b}, alternate([]*program{a, b}, 3))
}

func TestAnOrderIsPaidOnlyAfterItWasPlaced(t *testing.T) {
	sender := &httpSender{pipeline: &pipeline{}, series: "s"}
	assert.Equal(t, "place-s-1", sender.next().id)
	assert.Equal(t, "place-s-2", sender.next().id, "the first order has no response yet")

	sender.unpaid = []int{2, 1}
	assert.Equal(t, "place-s-3", sender.next().id)
	assert.Equal(t, "pay-s-2", sender.next().id)
	assert.Equal(t, []int{1}, sender.unpaid)
}

func TestTheRatioOfAQueryComparesTurnsOfTheSameRound(t *testing.T) {
	turns := []results.Result{{Rate: 300}, {Rate: 90}, {Rate: 200}}
	ofHandler := []results.Result{{Rate: 600}, {Rate: 100}, {Rate: 100}}
	assert.Equal(t, results.Result{Rate: 200, Ratio: 0.9}, medianTurn(turns, ofHandler))
}

func TestWarmUp(t *testing.T) {
	const busySteps = 3
	warm := func(limit time.Duration) (results.WarmUp, int) {
		var steps int
		read := func() compilerTimes {
			return compilerTimes{{process: 1, thread: 2}: time.Duration(min(steps, busySteps)) * time.Hour}
		}
		warmUp, err := warmUntilQuiet(limit, read, func() error {
			steps++
			return nil
		})
		require.NoError(t, err)
		return warmUp, steps
	}

	t.Run("ends after a quiet step", func(t *testing.T) {
		warmUp, steps := warm(time.Hour)
		assert.Equal(t, busySteps+1, steps)
		assert.False(t, warmUp.HitLimit)
	})
	t.Run("reports its limit", func(t *testing.T) {
		warmUp, steps := warm(time.Nanosecond)
		assert.Equal(t, 1, steps)
		assert.True(t, warmUp.HitLimit)
	})
}

func TestAThreadThatHasEndedDoesNotHideABusyCompiler(t *testing.T) {
	earlier := compilerTimes{{process: 1, thread: 2}: time.Hour}
	later := compilerTimes{{process: 1, thread: 3}: time.Second}
	assert.Equal(t, time.Second, later.busiestSince(earlier))
}

func TestFallingBehindIsNotAStall(t *testing.T) {
	fast, slow := slices.Repeat([]float64{10}, 80), slices.Repeat([]float64{2000}, 20)
	assert.True(t, isFallingBehind(slices.Concat(fast, slow)), "the queue is long at the end")
	assert.False(t, isFallingBehind(slices.Concat(slow, fast)), "the program has caught up")
}
