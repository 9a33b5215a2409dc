package faults

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Victim is a process to be killed while it works.
type Victim struct {
	Name string
	// Moments are the fractions of Total at which the process is killed, in ascending order.
	Moments []float64
	// Done returns how much of Total the process has done. It must also work while the process is dead.
	Done  func() (int64, error)
	Total int64
	// Kill kills the process. Start restarts the process without waiting until it is ready.
	Kill  func() error
	Start func()
}

// KillRecord describes one kill. Before and After are the victim's progress before and after the kill. After is read
// while the process is dead, so work was left if After is less than Total.
type KillRecord struct {
	Victim string
	Before int64
	After  int64
	Total  int64
}

func (k KillRecord) String() string {
	return fmt.Sprintf("%s killed at %d to %d of %d",
		k.Victim, k.Before, k.After, k.Total)
}

// KillAll kills each victim at each of its moments and restarts it immediately. It fails the test if a kill comes too
// late to find any work left, or if not all kills happen within the given time. It must run in the test's goroutine.
func KillAll(t testing.TB, timeout time.Duration, victims ...*Victim) []KillRecord {
	t.Helper()
	deadline := time.After(timeout)
	var kills []KillRecord
	remaining := 0
	for _, victim := range victims {
		remaining += len(victim.Moments)
	}

	for remaining > 0 {
		var status strings.Builder
		for _, victim := range victims {
			if len(victim.Moments) == 0 {
				continue
			}

			killAt := int64(victim.Moments[0] * float64(victim.Total))
			done, err := victim.Done()
			fmt.Fprintf(&status, "%s: %d of %d, to be killed at %d (%v); ",
				victim.Name, done, victim.Total, killAt, err)
			if err != nil || done < killAt || done == 0 {
				continue // try again if a server is slow to respond
			}

			if err := victim.Kill(); err != nil {
				t.Fatal(err)
			}

			kill := KillRecord{Victim: victim.Name, Before: done, Total: victim.Total}
			if kill.After, err = victim.Done(); err != nil {
				t.Fatalf("progress of %s after its kill: %v", victim.Name, err)
			}

			victim.Start()
			t.Log(kill)
			if kill.After >= kill.Total {
				t.Fatalf("%s came too late to find any work left", kill)
			}

			kills = append(kills, kill)
			victim.Moments = victim.Moments[1:]
			remaining--
		}

		select {
		case <-deadline:
			t.Fatalf("not all kills happened within %v: %s", timeout, status.String())
		case <-time.After(10 * time.Millisecond):
		}
	}

	return kills
}
