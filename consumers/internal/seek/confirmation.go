package seek

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// ErrPlanChanged means that a seek would no longer do what the operator has confirmed.
var ErrPlanChanged = fmt.Errorf("%w: nothing was changed, because the seek would no longer do what its plan has "+
	"said; read the plan again, and confirm the new one", event.ErrInvalid)

// Confirmation identifies the effect of a plan, so that any process can execute exactly that plan later. It consists of
// a digest of the moves, followed by their new offsets. A digest alone could never be confirmed while the log grows.
func Confirmation(moves []operator.Move) string {
	digest := sha256.New()
	var offsets strings.Builder
	for _, move := range sorted(moves) {
		fmt.Fprintln(digest, move.Topic, move.Partition, move.To, move.Repeats, move.Skips)
		fmt.Fprintf(&offsets, "-%d", move.To)
	}

	return fmt.Sprintf("%.6x%s", digest.Sum(nil), offsets.String())
}

// LimitsAt returns the new offsets of some moves.
func LimitsAt(moves []operator.Move) Limits {
	limits := Limits{}
	for _, move := range moves {
		limits[Partition{move.Topic, move.Partition}] = move.To
	}

	return limits
}

// LimitsOf returns the offsets in a confirmation. current are the moves of a new plan for the same request. The error
// is ErrPlanChanged if the confirmation cannot belong to their partitions.
func LimitsOf(confirmation string, current []operator.Move) (Limits, error) {
	offsets := strings.Split(confirmation, "-")[1:]
	if len(offsets) != len(current) {
		return nil, ErrPlanChanged
	}

	limits := Limits{}
	for i, move := range sorted(current) {
		offset, err := strconv.ParseInt(offsets[i], 10, 64)
		if err != nil {
			return nil, ErrPlanChanged
		}

		limits[Partition{move.Topic, move.Partition}] = offset
	}

	return limits, nil
}

// IsReached reports whether a consumer already has exactly these positions, so that the moves would change nothing.
func (l Limits) IsReached(moves []operator.Move) bool {
	return !slices.ContainsFunc(moves, func(move operator.Move) bool {
		limit := l[Partition{move.Topic, move.Partition}]
		return move.From == nil || *move.From != limit || move.To != limit || move.Repeats+move.Skips > 0
	})
}

func sorted(moves []operator.Move) []operator.Move {
	return slices.SortedFunc(slices.Values(moves), func(a, b operator.Move) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}
