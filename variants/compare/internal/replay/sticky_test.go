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

// allSticky implements the experiments of a processor.
type allSticky struct{}

func (allSticky) IsSticky(string, string) bool { return true }

func (allSticky) Loaded() <-chan struct{} {
	loaded := make(chan struct{})
	close(loaded)
	return loaded
}

// A stream's own variant has decided a command and a step that have no variant header. The control decides both
// differently, but that is no sign of a handler that is not deterministic.
func TestDecisionsOfAStreamsVariantAreNotExpectedOfTheControl(t *testing.T) {
	t.Parallel()
	closed := event.Reject("closed", "the course is closed")
	takeSeat := func(decider.CommandInfo, *schoolv1.Course, *schoolv1.TakeSeat) (decider.Events, error) {
		return nil, closed
	}
	openCourse := func(c decider.CommandInfo, _ *schoolv1.Course, cmd *schoolv1.OpenCourse) (decider.Events, error) {
		if c.Version > 0 {
			return nil, closed
		}

		return decider.Events{&schoolv1.CourseOpened{Title: cmd.Title, Capacity: cmd.Capacity, Price: cmd.Price}}, nil
	}
	variant := decider.Variant("closed", decider.Handle(takeSeat), decider.Handle(openCourse))
	courses := aggregates.MustTypeOf(school.Courses.With(variant))
	logs, err := aggregates.Logs([]*aggregates.Type{
		courses,
		aggregates.MustTypeOf(school.Students),
		aggregates.MustTypeOf(school.Counters),
		aggregates.MustTypeOf(school.Invoices),
	})
	require.NoError(t, err)

	f := newFixture(t, 1)
	f.experiments = allSticky{}
	f.serve(logs[0], func(f liveSystem) {
		do := func(aggregate string, id event.StreamID, header string, body proto.Message) (code string) {
			data, err := proto.Marshal(body)
			require.NoError(t, err)
			command := wire.Command{
				Boundary: "school", Aggregate: aggregate, Stream: id, Type: codec.Name(body), Variant: header,
			}
			outcome, err := f.pub.Do(f.context(), command, aggregate, record.Protobuf, data)
			require.NoError(t, err)
			return outcome.Code
		}
		open := &schoolv1.OpenCourse{Title: "Go", Capacity: 1, Price: 1}
		require.Empty(t, do("course", "go", "seats=closed@go", open))
		require.Empty(t, do("course", "c", "", open))
		require.Empty(t, do("student", "ada", "", &schoolv1.RegisterStudent{Name: "x", Email: "ada@example.org"}))
		require.Equal(t, "closed", do("course", "go", "", open))
		require.Equal(t, "closed", do("student", "ada", "", &schoolv1.Enrol{Course: "go"}))
		require.Empty(t, do("student", "ada", "", &schoolv1.Enrol{Course: "c"}))
	})

	for _, diverge := range []bool{false, true} {
		report := f.run(courses, func(c *replay.Config) {
			c.Log = logs[0]
			c.Metrics = nil
			c.Diverge = diverge
		})
		assert.EqualValues(t, 5, report.Commands, "diverge: %t", diverge)
		assert.True(t, report.Deterministic, "diverge: %t", diverge)
		assert.Positive(t, report.Determinism.Checked, "diverge: %t", diverge)
	}
}
