package decider_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// keyedCourses have a title that is unique within a partition key.
var keyedCourses = decider.New[*schoolv1.Course]("course", decider.KeyedBoundary("terms"),
	decider.UniquePerKey("title"),
	decider.Deletable(),
	decider.Records[*schoolv1.CourseOpened](decider.Creates),
	decider.Records[*schoolv1.SeatTaken](),
	decider.Records[*decider.Deleted](),
	decider.Apply(func(s *schoolv1.Course, e *schoolv1.CourseOpened) { s.Title = e.Title }),
	decider.Ignore[*schoolv1.SeatTaken]())

// keyedScenario has the course "spring:go". Enrol and Withdraw change the course that they name, and JoinCourse only
// reads it.
func keyedScenario(t *testing.T, options ...decider.Option) *decidertest.Streams {
	courses := keyedCourses.With(options...).With(
		decider.Transaction(func(tx *decider.Tx, cmd *schoolv1.OpenCourse) error {
			_, err := keyedCourses.Do(tx, tx.Stream, &schoolv1.CourseOpened{Title: cmd.Title})
			return err
		}),
		decider.Transaction(func(tx *decider.Tx, cmd *schoolv1.Enrol) error {
			_, err := keyedCourses.Do(tx, event.StreamID(cmd.Course), &schoolv1.SeatTaken{})
			return err
		}),
		decider.Transaction(func(tx *decider.Tx, cmd *schoolv1.Withdraw) error {
			_, err := keyedCourses.Do(tx, event.StreamID(cmd.Course), decider.Delete())
			return err
		}),
		decider.Transaction(func(tx *decider.Tx, cmd *schoolv1.JoinCourse) error {
			keyedCourses.Read(tx, event.StreamID(cmd.Course))
			return nil
		}))
	return decidertest.NewStreams(t, courses).Do(courses, "spring:go", openGo)
}

var openGo = &schoolv1.OpenCourse{Title: "Go", Capacity: 1}

func TestATransactionStaysWithinItsKey(t *testing.T) {
	enrol := &schoolv1.Enrol{Course: "spring:go"}
	for _, target := range []event.StreamID{"spring", "spring:", "spring:sql", "spring:a:b"} {
		keyedScenario(t).When(keyedCourses, target, enrol).
			Then(decidertest.In(keyedCourses, "spring:go", &schoolv1.SeatTaken{}))
	}

	for _, target := range []event.StreamID{"autumn:go", "springs", ":spring", "go"} {
		keyedScenario(t).
			When(keyedCourses, target, enrol).ThenRejected("outside_partition_key").
			When(keyedCourses, target, &schoolv1.JoinCourse{Course: "spring:go"}).ThenRejected("outside_partition_key")
	}
}

func TestUniquePerKey(t *testing.T) {
	keyedScenario(t).
		When(keyedCourses, "spring:golang", openGo).ThenRejected("not_unique").
		When(keyedCourses, "autumn:go", openGo).
		Then(decidertest.In(keyedCourses, "autumn:go", &schoolv1.CourseOpened{Title: "Go"}))
}

func TestRecords(t *testing.T) {
	enrolInMissing := &schoolv1.Enrol{Course: "spring:og"}
	t.Run("a missing stream", func(t *testing.T) {
		keyedScenario(t).When(keyedCourses, "spring", enrolInMissing).ThenRejected("stream_missing")
	})
	t.Run("a missing stream without a creation event", func(t *testing.T) {
		keyedScenario(t, decider.NoCreationEvent()).When(keyedCourses, "spring", enrolInMissing).
			Then(decidertest.In(keyedCourses, "spring:og", &schoolv1.SeatTaken{}))
	})
	t.Run("a second creation", func(t *testing.T) {
		keyedScenario(t).When(keyedCourses, "spring:go", openGo).ThenRejected("stream_exists")
	})
	t.Run("a deleted stream", func(t *testing.T) {
		keyedScenario(t).Do(keyedCourses, "spring", &schoolv1.Withdraw{Course: "spring:go"}).
			When(keyedCourses, "spring", &schoolv1.Enrol{Course: "spring:go"}).ThenRejected("stream_deleted")
	})
	t.Run("the event as a command", func(t *testing.T) {
		keyedScenario(t).When(keyedCourses, "spring:go", &schoolv1.SeatTaken{}).ThenRejected("step_only")
	})
}

func TestMistakesWithKeysAndRecords(t *testing.T) {
	accept := func(*decider.Tx, *schoolv1.Enrol) error { return nil }
	for want, option := range map[string]decider.Option{
		"use decider.UniquePerKey":              decider.Unique("capacity"),
		"needs decider.KeyedBoundary":           decider.Boundary("terms"),
		"must name the field with its subject":  decider.Ignore[*schoolv1.EmailChanged](),
		"neither decider.Apply nor":             decider.Records[*schoolv1.SeatFreed](),
		"only for decider.Records":              decider.Transaction(accept, decider.Creates),
		"cannot replace or add decider.Records": decider.Variant("v2", decider.Records[*schoolv1.SeatTaken]()),
	} {
		assert.ErrorContains(t, keyedCourses.With(option).Err(), want)
	}

	unkeyed := decider.New[*schoolv1.Counter]("counter", decider.Boundary("terms"), decider.Transaction(accept))
	_, err := aggregates.Logs([]*aggregates.Type{aggregates.MustTypeOf(keyedCourses), aggregates.MustTypeOf(unkeyed)})
	assert.ErrorContains(t, err, "only one of them has decider.KeyedBoundary")
}
