package random_test

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// knownFailure is a fault of cqrsflow that the laws find, and that has not been fixed yet. A run logs its violations
// and continues, so that it can still find other faults. Remove the entry together with the fault.
type knownFailure struct {
	name string
	// violation is a part of the law's message.
	violation string
	// after lists actions. The violation is known only if one of them has begun.
	after []string
	// seed is that of a plan that shows the failure on embedded servers.
	seed int
}

var knownFailures = []knownFailure{
	{
		name:      "a replay carries out a rejected command",
		violation: "was carried out after its rejection was settled",
		after:     []string{"seek", "retry"}, // a retry of a forged dead letter is a replay, too
		seed:      114,
	},
	{
		name:      "after a restore, a seek by time replays the whole log",
		violation: "are as new as its target",
		after:     []string{"restore"},
		seed:      95,
	},
	{
		name:      "a forged cause blocks an erasure",
		violation: "wait for the dead letters of forged records",
		after:     []string{"forge"},
		seed:      83,
	},
	{
		name:      "after a restore, a receipt is complete without the event Forgotten",
		violation: "the other system has the name",
		after:     []string{"restore"},
		seed:      27,
	},
	{
		name:      "a seek beyond the window repeats an effect",
		violation: "was carried out again after the deduplication window",
		after:     []string{"seek"},
		seed:      352,
	},
	{
		name:      "a seek beyond the window brings an erased name back",
		violation: "has brought back the erased name",
		after:     []string{"seek"},
		seed:      83,
	},
	{
		name:      "the repetition of an accepted command is denied",
		violation: "but its repetition got the response permission_denied",
		after:     []string{"card", "kill-in-commit", "freeze-in-commit", "kill-in-handover", "freeze-in-handover"},
		seed:      53,
	},
}

// withoutKnownFailures records the known failures among the joined errors, and returns the other errors.
func (r *run) withoutKnownFailures(err error) error {
	if joined, isJoined := err.(interface{ Unwrap() []error }); isJoined {
		var others []error
		for _, part := range joined.Unwrap() {
			others = append(others, r.withoutKnownFailures(part))
		}

		return errors.Join(others...)
	}

	if !errors.Is(err, errFinal) {
		return err
	}

	for _, known := range knownFailures {
		if strings.Contains(err.Error(), known.violation) && r.journal.read().performedAny(known.after...) {
			r.journal.record(func(f *facts) { f.known[known.name] = cmp.Or(f.known[known.name], err) })
			return nil
		}
	}

	return err
}

// TestKnownFailures requires that each known failure still occurs, so that no entry outlives its fault.
func TestKnownFailures(t *testing.T) {
	testmode.RequireFull(t)
	for _, known := range knownFailures {
		t.Run(known.name, func(t *testing.T) {
			t.Parallel()

			// The timing of a run is not reproducible.
			const attempts = 4
			var found error
			for attempt := 1; attempt <= attempts && found == nil; attempt++ {
				t.Run(fmt.Sprint("attempt ", attempt), func(t *testing.T) {
					got := execute(t, embedded, plans(embedded).Example(known.seed), "")
					assert.NoError(t, got.violation)
					found = got.known[known.name]
				})
			}

			assert.Error(t, found, "the seed %d no longer shows the failure; remove the entry, or change the seed",
				known.seed)
			t.Logf("RESULT seed %d: %v", known.seed, found)
		})
	}
}
