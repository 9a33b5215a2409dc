package replay_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

// The variant belongs to one step of a transaction whose subject is another aggregate type. Each transaction is
// replayed on the states that existed when it was decided.
func TestTransactionsAreCompared(t *testing.T) {
	t.Parallel()
	overbooked := school.Courses.With(decider.Variant("overbooked",
		decider.Handle(func(_ decider.CommandInfo, s *schoolv1.Course, _ *schoolv1.TakeSeat) (decider.Events, error) {
			if s.Taken > s.Capacity {
				return nil, event.Reject("course_full", "it is overbooked")
			}

			return decider.Events{&schoolv1.SeatTaken{}}, nil
		})))
	courses := aggregates.MustTypeOf(overbooked)
	invoices := aggregates.MustTypeOf(school.Invoices.With(decider.Variant("renamed",
		decider.Handle(func(
			_ decider.CommandInfo, _ *schoolv1.Invoice, cmd *schoolv1.IssueInvoice,
		) (decider.Events, error) {
			invoice := proto.CloneOf(cmd.Invoice)
			invoice.Course = "Course " + invoice.Course
			return decider.Events{&schoolv1.InvoiceIssued{Invoice: invoice}}, nil
		}))))
	logs, err := aggregates.Logs([]*aggregates.Type{
		courses,
		aggregates.MustTypeOf(school.Students),
		aggregates.MustTypeOf(school.Counters),
		invoices,
	})
	if err != nil {
		t.Fatal(err)
	}

	f := newFixture(t, 1)
	f.serve(logs[0], func(f liveSystem) {
		do := func(aggregate string, id event.StreamID, body proto.Message) {
			data, _ := proto.Marshal(body)
			if _, err := f.pub.Do(f.context(), wire.Command{
				Boundary:  "school",
				Aggregate: aggregate,
				Stream:    id,
				Type:      codec.Name(body),
			}, aggregate, record.Protobuf, data); err != nil {
				t.Fatal(err)
			}
		}
		do("course", "go", &schoolv1.OpenCourse{Title: "Go", Capacity: 1, Price: 1})
		for _, id := range []event.StreamID{"ada", "bob", "eve"} {
			do("student", id, &schoolv1.RegisterStudent{Name: "x", Email: string(id) + "@example.org"})
			do("student", id, &schoolv1.Enrol{Course: "go"})
		}

		do("student", "ada", &schoolv1.Withdraw{Course: "go"})
		do("student", "eve", &schoolv1.Enrol{Course: "go"})
	})
	r := f.run(courses, func(c *replay.Config) { c.Log, c.Metrics = logs[0], nil })
	assert.Equal(t, int64(6), r.Commands)
	assert.Equal(t, int64(2), r.Differ)
	assert.True(t, r.Deterministic)
	require.Len(t, r.Differences, 1)
	assert.Equal(t, "school.v1.Enrol", r.Differences[0].Command)

	// With Diverge, bob takes the extra seat, so the candidate also rejects eve's first enrolment.
	r = f.run(courses, func(c *replay.Config) {
		c.Log = logs[0]
		c.Metrics = nil
		c.Diverge = true
	})
	assert.Equal(t, int64(6), r.Commands)
	require.NotEmpty(t, r.Differences)
	assert.Equal(t, int64(1), r.Differences[0].Count)

	// Ignored fields apply to the events of each step, and may belong to any member of the boundary.
	for _, diverge := range []bool{false, true} {
		r = f.run(invoices, ignoring("invoice.course", "CourseJoined.course"), func(c *replay.Config) {
			c.Log = logs[0]
			c.Metrics = nil
			c.Diverge = diverge
		})
		assert.Zero(t, r.Differ)
		assert.Equal(t, int64(2), r.Ignored.Commands)
		assert.True(t, r.Deterministic)
	}
}
