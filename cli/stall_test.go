package cli

import (
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

func TestStallDetector(t *testing.T) {
	type version = operator.ProjectionVersion
	var detector stallDetector
	now := time.Now()
	for _, step := range []struct {
		name    string
		elapsed time.Duration
		version version
		want    bool
	}{
		{"the first observation", 0, version{Members: 1, Lag: 9}, false},
		{"a short pause", stallWarningDelay / 2, version{Members: 1, Lag: 9}, false},
		{"a long pause", stallWarningDelay / 2, version{Members: 1, Lag: 9}, true},
		{"the same pause again", stallWarningDelay, version{Members: 1, Lag: 9}, false},
		{"progress", stallWarningDelay, version{Members: 1, Done: 5, Lag: 4}, false},
		{"no builder", stallWarningDelay, version{Done: 5, Lag: 4}, false},
		{"another long pause", stallWarningDelay, version{Members: 1, Done: 5, Lag: 4}, true},
		{"the end of the log", 0, version{Members: 1, Done: 9}, false},
		{"nothing to do", stallWarningDelay, version{Members: 1, Done: 9}, false},
	} {
		now = now.Add(step.elapsed)
		if got := detector.observe(step.version, now); got != step.want {
			t.Errorf("%s: got %t, want %t", step.name, got, step.want)
		}
	}
}
