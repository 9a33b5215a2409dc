package random_test

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// knownFailure is a fault of cqrsflow that the laws find, and that has not been fixed yet. A run logs its violations
// and continues, so that it can still find other faults. Remove the entry together with the fault.
type knownFailure struct {
	name string
	// violation matches the law's message. It must be narrow, so that it hides no other fault.
	violation *regexp.Regexp
	// isExplained reports whether the steps so far can have caused the failure. It gets the submatches of violation. If
	// it is nil, the message is enough.
	isExplained func(f facts, match []string) bool
	// seed is that of a plan that shows the failure on embedded servers.
	seed int
}

var knownFailures = []knownFailure{
	{
		name:      "a replay carries out a rejected command",
		violation: regexp.MustCompile(`(\w+) has carried out \S+ after its rejection was settled`),
		isExplained: func(f facts, match []string) bool {
			hasRetriedAForgery := match[1] == bank.Reactor && f.performedAny("forge") && f.performedAny("retry")
			return hasRetriedAForgery || hasMoved(f, match)
		},
		seed: 114,
	},
	{
		name:      "after a restore, a seek by time replays the whole log",
		violation: regexp.MustCompile("are as new as its target, which is before a restore"),
		seed:      95,
	},
	{
		name:      "a forged cause blocks an erasure",
		violation: regexp.MustCompile("wait for the dead letters of forged records"),
		seed:      83,
	},
	{
		name:        "after a restore, a receipt is complete without the event Forgotten",
		violation:   regexp.MustCompile("the other system has the name, and its account has no event Forgotten"),
		isExplained: func(f facts, _ []string) bool { return len(f.undone) > 0 },
		seed:        27,
	},
	{
		name:        "a seek beyond the window repeats an effect",
		violation:   regexp.MustCompile(`(\w+) has carried out .* again after the deduplication window`),
		isExplained: hasMoved,
		seed:        352,
	},
	{
		name:        "a seek beyond the window brings an erased name back",
		violation:   regexp.MustCompile(`a repeated command of (\w+) has brought back the erased name`),
		isExplained: hasMoved,
		seed:        2151,
	},
	{
		name:      "the repetition of a command that ends its sender's permission is denied",
		violation: regexp.MustCompile(`(Issued|Given) \S+ is recorded, but its repetition got permission_denied`),
		seed:      53,
	},
}

// hasMoved reports whether a step has sought the consumer in the first submatch.
func hasMoved(f facts, match []string) bool { return f.moved[match[1]] }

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
		match := known.violation.FindStringSubmatch(err.Error())
		if match != nil && (known.isExplained == nil || known.isExplained(r.journal.read(), match)) {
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
