package processor

import (
	"testing"
	"time"
)

func TestOnlyBusyWorkersLinger(t *testing.T) {
	for _, c := range []struct {
		name                 string
		commands, batchLimit int
		want                 time.Duration
	}{
		{"a single client", 1, 5000, 0},
		{"a light load", 2, 5000, 0},
		{"a moderate load", 5, 5000, 10 * time.Millisecond},
		{"a heavy load", 200, 5000, maxLinger},
		{"a backlog", 500, 5000, 0},
		{"a backlog with small batches", 10, 10, 0},
	} {
		if got := lingerAfter(c.commands, c.batchLimit); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
