package replay_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

func tableOf(t *testing.T, report *replay.Report) string {
	t.Helper()
	var text strings.Builder
	require.NoError(t, report.Table(&text))
	return text.String()
}

// promoted returns the orders of a release in which v2 is the default.
func promoted() *aggregates.Type {
	return aggregates.MustTypeOf(order.Aggregate.With(decider.DefaultVariant(order.V2)))
}

// sell places and pays an order that costs more with v2.
func (f liveSystem) sell(id string) {
	f.do("place", id, place("11.77"))
	f.do("pay", id, &orderv1.PayOrder{})
}

func TestEachVariantIsCheckedAgainstTheReleasesInWhichItWasTheDefault(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2)
	first, second := orders(t, nil), promoted()
	for i, step := range []struct {
		name            string
		serving         *aggregates.Type
		control         string
		checked, differ int64
	}{
		{"before the deployment", first, "v1", 2, 1},
		{"after the deployment", second, "v2", 2, 2},
		{"after a rollback", first, "v1", 4, 3},
	} {
		f.serve(step.serving, func(f liveSystem) { f.sell(fmt.Sprint("o-", i)) })
		for _, diverge := range []bool{false, true} {
			r := f.run(second, func(c *replay.Config) { c.Diverge = diverge })
			assert.Equal(t, step.control, r.Control, step.name)
			assert.True(t, r.Deterministic, step.name)
			assert.Equal(t, step.checked, r.Determinism.Checked, step.name)
			assert.Equal(t, step.differ, r.Differ, step.name)
		}
	}
}

// A repeated import leaves many outcomes without a decision at the end of the topic.
func TestTheLiveVariantIsFoundBeforeManyRepetitions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.serve(orders(t, nil), func(f liveSystem) {
		for range 100 {
			f.sell("o-1")
		}
	})
	assert.Equal(t, "v1", f.run(promoted()).Control)
}

// A handler that reads a clock can make the same decision as another variant, which must not excuse it.
func TestADefaultThatDependsOnItsSurroundingsIsFound(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.serve(ordersWithDefault(t, withShipping), func(f liveSystem) { f.sell("o-1") })

	r := f.run(orders(t, nil))
	assert.False(t, r.Deterministic)
	assert.EqualValues(t, 1, r.Determinism.Differ)
}

func TestDecisionsWithoutARecordedDefaultAreCheckedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	w := f.newRecordWriter()
	w.defaults = ""
	placed := firstEvent(t, decideDefault, place("11.77"), &orderv1.OrderState{})
	state := order.Aggregate.Evolve(&orderv1.OrderState{}, placed)
	w.commitDecision("o-1", place("11.77"), "", placed)
	w.commitDecision("o-1", &orderv1.PayOrder{}, "", firstEvent(t, decideDefault, &orderv1.PayOrder{}, state))

	r := f.run(promoted())
	assert.True(t, r.Deterministic)
	assert.Equal(t, replay.Determinism{Unattributed: 2, Examples: []replay.Example{}}, r.Determinism)
	assert.Contains(t, tableOf(t, r), "name that variant with --served")

	r = f.run(promoted(), func(c *replay.Config) { c.Served = order.V1 })
	assert.Equal(t, "v1", r.Control)
	assert.Equal(t, replay.Determinism{Checked: 2, Examples: []replay.Example{}}, r.Determinism)
}

// Students are compared, but the default variant of the courses has changed, whose steps are part of an enrolment.
func TestStepsOfOtherTypesAreDecidedByTheDefaultOfTheirTime(t *testing.T) {
	t.Parallel()
	closed := decider.Variant("closed", decider.Handle(
		func(decider.CommandInfo, *schoolv1.Course, *schoolv1.TakeSeat) (decider.Events, error) {
			return nil, event.Reject("closed", "the course is closed")
		}))
	students := aggregates.MustTypeOf(school.Students)
	release := func(courses ...decider.Option) *aggregates.Type {
		logs, err := aggregates.Logs([]*aggregates.Type{
			aggregates.MustTypeOf(school.Courses.With(courses...)),
			students,
			aggregates.MustTypeOf(school.Counters),
			aggregates.MustTypeOf(school.Invoices),
		})
		require.NoError(t, err)
		return logs[0]
	}

	f := newFixture(t, 1)
	f.serve(release(closed, decider.DefaultVariant("closed")), func(f liveSystem) {
		do := func(aggregate string, id event.StreamID, body proto.Message) (code string) {
			data, err := proto.Marshal(body)
			require.NoError(t, err)
			command := wire.Command{Boundary: "school", Aggregate: aggregate, Stream: id, Type: codec.Name(body)}
			outcome, err := f.pub.Do(f.context(), command, aggregate, record.Protobuf, data)
			require.NoError(t, err)
			return outcome.Code
		}
		require.Empty(t, do("course", "go", &schoolv1.OpenCourse{Title: "Go", Capacity: 1, Price: 1}))
		require.Empty(t, do("student", "ada", &schoolv1.RegisterStudent{Name: "x", Email: "ada@example.org"}))
		require.Equal(t, "closed", do("student", "ada", &schoolv1.Enrol{Course: "go"}))
	})

	for name, tc := range map[string]struct {
		log     *aggregates.Type
		checked int64
	}{
		"no longer the default": {release(closed), 2},
		"removed":               {release(), 1},
	} {
		r := f.run(students, func(c *replay.Config) {
			c.Log = tc.log
			c.Candidate = "v1"
			c.Metrics = nil
		})
		assert.True(t, r.Deterministic, name)
		assert.Equal(t, tc.checked, r.Determinism.Checked, name)
	}
}
