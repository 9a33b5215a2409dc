package replay

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/account"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
)

// Memory stays within its limit, however many streams there are. Streams that were moved out of memory come back
// unchanged.
func TestStatesAreBounded(t *testing.T) {
	typ, err := aggregates.TypeOf(account.Aggregate)
	if err != nil {
		t.Fatal(err)
	}

	const streams, limit = 5_000, 100 << 10
	s := newStates(typ, 2, limit)
	at := time.Date(1997, 1, 1, 0, 0, 0, 123456000, time.UTC)
	id := func(i int) []byte { return fmt.Append(nil, "acct-", i) }
	for i := range streams {
		e, err := s.get(event.StreamKey(id(i)))
		if err != nil {
			t.Fatal(err)
		}

		for which := range e.snapshots {
			e.snapshots[which] = aggregates.Snapshot{
				State:        &benchv1.AccountState{Balance: int64(i + which)},
				Version:      7,
				RecordedTime: at,
			}
		}

		e.split = i%2 == 0
		if i%3 == 0 {
			e.sums = []sums{{1, 2, 3, float64(i)}, {}}
		}
		if i%500 == 7 {
			e.broken = "an event cannot be read"
		}

		s.grow(e, 100)
		if err := s.trim(); err != nil {
			t.Fatal(err)
		}
		if s.used > limit || len(s.entries) > limit/entryOverhead {
			t.Fatalf("after %d streams %d are in memory, %d bytes", i+1, len(s.entries), s.used)
		}
	}

	for i := range streams {
		e, err := s.get(event.StreamKey(id(i)))
		if err != nil {
			t.Fatal(err)
		}

		switch {
		case i%500 == 7:
			if e.broken != "an event cannot be read" {
				t.Fatalf("%d is no longer broken", i)
			}

			continue
		case e.broken != "" || e.split != (i%2 == 0) || (e.sums != nil) != (i%3 == 0):
			t.Fatalf("%d came back as %+v", i, e)
		case e.sums != nil && (e.sums[0] != sums{1, 2, 3, float64(i)} || e.sums[1] != sums{}):
			t.Fatalf("%d has counted %v", i, e.sums)
		}

		for which, snap := range e.snapshots {
			if which == 1 && !e.split {
				break
			}

			if snap.State.(*benchv1.AccountState).GetBalance() != int64(i+which) || snap.Version != 7 ||
				!snap.RecordedTime.Equal(at) {
				t.Fatalf("%d came back with %+v", i, snap)
			}
		}

		if err := s.trim(); err != nil {
			t.Fatal(err)
		}
	}

	if err := s.close(); err != nil {
		t.Fatal(err)
	}

	if _, err := os.Stat(s.dir); !os.IsNotExist(err) {
		t.Errorf("the temporary folder is still there: %v", err)
	}
}
