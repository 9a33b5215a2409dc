//go:build integration || full

package topics_test

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

var allocatedHeap = regexp.MustCompile(`(?m)^# HeapAlloc = (\d+)$`)

// liveHeap returns the size of the process's heap after a garbage collection, in bytes.
func (p *process) liveHeap(t *testing.T) (size float64) {
	const profile = "/debug/pprof/heap?gc=1&debug=1"
	size = math.Inf(1)
	// A pool keeps its buffers for one more collection, and a batch of retries may be in progress.
	for range 5 {
		err := harness.Target{API: p.ops}.Get(t.Context(), profile, func(body []byte) error {
			sample, err := strconv.ParseFloat(string(allocatedHeap.FindSubmatch(body)[1]), 64)
			size = min(size, sample)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	return size
}

// awaitOffsets waits until the inbound "credits" has read a number of records. Polling the status instead would count
// all waiting records each time, and so distort the measurement.
func (s *system) awaitOffsets(want int64) {
	conn, err := pgx.Connect(s.t.Context(), s.Postgres)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close(s.t.Context())

	query := `SELECT sum(next) FROM ` + s.Prefix + `_inbound.inbounds, unnest(offsets) AS next WHERE name = 'credits'`
	poll.Eventually(s.t, longTimeout, "all records are read", func() error {
		var got int64
		if err := conn.QueryRow(s.t.Context(), query).Scan(&got); err != nil || got >= want {
			return err
		}

		return fmt.Errorf("got %d of %d", got, want)
	})
}

func TestWaitingRecordsCostNeitherMemoryNorSpeed(t *testing.T) {
	testmode.RequireFull(t)
	count := recordCount(t)
	team := newOtherTeam(t)
	team.create("openings", "credits", "published")
	s := team.newSystem()
	s.Must(t, "topology", "apply")
	reader := s.serve("api")
	s.serve("command")

	var purses []string
	for n := range count / 20 {
		purses = append(purses, fmt.Sprint("open-", n))
	}

	team.open(purses...)
	s.awaitRead("openings", 0)
	amount := 0
	// timeOtherKeys returns how long good records take while some records wait.
	timeOtherKeys := func(waiting int) time.Duration {
		var records []*kgo.Record
		for n := range count {
			amount++
			records = append(records, creditRecord(purses[n%len(purses)], amount))
		}

		began := time.Now()
		team.write("credits", records...)
		s.awaitOffsets(int64(amount))
		took := time.Since(began)
		s.awaitRead("credits", waiting)
		return took
	}
	timeOtherKeys(0) // fills the caches
	timeBefore := timeOtherKeys(0)
	heapBefore := reader.liveHeap(t)

	// Each record has its own key, so each is retried. Their values have a kilobyte.
	var early []*kgo.Record
	for n := range count {
		amount++
		record := creditRecord(fmt.Sprint("late-", n), amount)
		record.Value = append(record.Value, strings.Repeat(" ", 1000)...)
		early = append(early, record)
	}

	team.write("credits", early...)
	s.awaitRead("credits", count)
	timeAfter := timeOtherKeys(count)
	heapAfter := reader.liveHeap(t)

	t.Logf("%d good records: %v, and %v while as many wait; live heap: %.1f MB, and %.1f MB",
		count, timeBefore, timeAfter, heapBefore/1e6, heapAfter/1e6)
	if heapAfter > heapBefore+10e6 {
		t.Errorf("the heap grew from %.0f to %.0f bytes, want at most 10 MB more", heapBefore, heapAfter)
	}

	// The bound is far above the noise of a busy machine. It fails if the work for a record grows with the table.
	if timeAfter > 3*timeBefore+5*time.Second {
		t.Errorf("other keys took %v instead of %v", timeAfter, timeBefore)
	}
}
