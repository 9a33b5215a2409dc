package aggregates_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
)

func TestTheTimeOfADeadlineComesFromTheState(t *testing.T) {
	due := time.Date(1993, time.August, 20, 0, 0, 0, 0, time.UTC)
	now := due.AddDate(30, 0, 0)
	target := aggregates.Snapshot{State: &lendingv1.Loan{NextReview: timestamppb.New(due.Add(-time.Nanosecond))}}

	fromOldRow := wire.Command{Deadline: "nextReview", Time: due.AddDate(0, -1, 0)}
	aggregates.CompleteCommand(&fromOldRow, target, now)
	assert.Equal(t, due, fromOldRow.Time, "the time is rounded up")

	firing := wire.Command{Deadline: "nextReview"}
	aggregates.CompleteCommand(&firing, target, now)
	assert.Equal(t, now, firing.Time)
}
