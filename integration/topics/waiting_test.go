package topics_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

var allocatedHeap = regexp.MustCompile(`(?m)^# HeapAlloc = (\d+)$`)

// liveHeap returns the size of the process's heap after a garbage collection, in bytes.
func (p *process) liveHeap(t *testing.T) (size float64) {
	const profile = "/debug/pprof/heap?gc=1&debug=1"
	err := harness.Target{API: p.ops}.Get(t.Context(), profile, func(body []byte) (err error) {
		size, err = strconv.ParseFloat(string(allocatedHeap.FindSubmatch(body)[1]), 64)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	return size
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
		s.awaitRead("credits", waiting)
		return time.Since(began)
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
