//go:build integration || full

package topics_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// workload is a sequence of foreign records, with the result that it must have.
type workload struct {
	records []*kgo.Record
	// open are the purses that exist from the beginning. The first record of each late purse comes too early.
	open, late []string
	// credits contains the amounts that each purse must receive, in order. No amount occurs twice.
	credits map[string][]int
	garbage []*kgo.Record
}

// newWorkload returns count records, of which 5 % are duplicates, 1 % garbage and 1 % too early. A duplicate can come
// long after its original, and records that are not too early themselves can follow one that is.
func newWorkload(random *rand.Rand, count int) *workload {
	w := &workload{credits: map[string][]int{}}
	for n := range count / 50 {
		w.open = append(w.open, fmt.Sprint("open-", n))
	}

	purses := slices.Clone(w.open)
	var good []*kgo.Record
	for n := 1; n <= count; n++ {
		purse := purses[random.IntN(len(purses))]
		var record *kgo.Record
		switch {
		case n%20 == 10:
			original := good[random.IntN(len(good))]
			record = kgo.KeySliceRecord(original.Key, original.Value)
		case n%100 == 33:
			record = kgo.KeyStringRecord(purse, fmt.Sprint("\xff\x00 garbage ", n))
			w.garbage = append(w.garbage, record)
		default:
			if n%100 == 66 {
				purse = fmt.Sprint("late-", n)
				w.late = append(w.late, purse)
				purses = append(purses, purse)
			}

			record = creditRecord(purse, n)
			good = append(good, record)
			w.credits[purse] = append(w.credits[purse], n)
		}

		w.records = append(w.records, record)
	}

	return w
}

// percent returns the part of a slice between two percentages.
func percent[T any](all []T, from, to int) []T { return all[len(all)*from/100 : len(all)*to/100] }

func TestForeignRecordsUnderFaults(t *testing.T) {
	testmode.RequireFull(t)
	count := recordCount(t)
	w := newWorkload(faults.Random(t), count)
	team := newOtherTeam(t)
	team.create("openings", "credits", "published")
	live := team.newSystem()
	live.Must(t, "topology", "apply")
	roles := strings.Join(harness.AllRoles, ",")
	first := live.serve(roles)
	team.open(w.open...)
	live.awaitRead("openings", 0)
	first.Stop(t)

	// The topic grows while nobody reads it, and keys move even between its old partitions.
	team.write("credits", percent(w.records, 0, 20)...)
	team.grow("credits", 6)
	team.write("credits", percent(w.records, 20, 40)...)
	first.start()
	live.serve(roles)
	ownerAt := func(percentage int) *process {
		goal := fmt.Sprint(percentage, " % are read")
		status := live.await("credits", goal, func(status operator.ConsumerStatus) bool {
			return status.Running && status.Inbound.Read >= int64(count*percentage/100)
		})
		t.Logf("fault at %d records, with a lag of %d and %d waiting",
			status.Inbound.Read, status.Lag, status.Waiting)
		isOwner := func(p *process) bool { return p.name == status.Inbound.Partitions[0].Owner }
		return live.processes[slices.IndexFunc(live.processes, isOwner)]
	}
	restart := func(p *process) {
		team.must(p.Kill9())
		p.start()
	}
	restart(ownerAt(5))

	// It grows again while it is being read, and while records wait.
	team.write("credits", percent(w.records, 40, 50)...)
	team.grow("credits", 7)
	team.write("credits", percent(w.records, 50, 60)...)
	team.open(percent(w.late, 0, 30)...)
	restart(ownerAt(45))

	// An owner that is frozen for longer than its lease wakes up with records in progress.
	frozen := ownerAt(60)
	team.write("credits", percent(w.records, 60, 75)...)
	ownerAt(61)
	team.must(syscall.Kill(frozen.PID(), syscall.SIGSTOP))
	if frozen == live.processes[0] {
		slices.Reverse(live.processes)
	}

	live.await("credits", "another owner", func(status operator.ConsumerStatus) bool {
		return status.Running && status.Inbound.Partitions[0].Owner != frozen.name
	})
	team.must(syscall.Kill(frozen.PID(), syscall.SIGCONT))

	// The backup is taken under load, and has waiting records and dead letters.
	ownerAt(70)
	team.write("credits", percent(w.records, 75, 90)...)
	backup := t.TempDir()
	live.Must(t, "backup", backup)
	team.write("credits", percent(w.records, 90, 100)...)
	team.open(percent(w.late, 30, 100)...)
	restart(ownerAt(92))

	live.checkResult(w)
	live.awaitOutbound()
	checkCredits(t, "published", w, team.published().credits())
	for _, p := range live.processes {
		p.Stop(t)
	}

	restored := team.newSystem("CQRSFLOW_PARTITIONS=3")
	announced := restored.restore(backup)
	restored.serve(roles)
	restored.checkResult(w)
	restored.awaitOutbound()
	team.checkRepeats(w, announced)
}

// checkResult waits until all records are processed, and compares the events and the dead letters with the workload.
func (s *system) checkResult(w *workload) {
	s.t.Helper()
	s.awaitRead("openings", 0)
	s.awaitRead("credits", 0)
	checkCredits(s.t, "recorded", w, s.recordedCredits())

	var got []string
	for _, job := range s.operator().Jobs().List(s.t, "--state", "dead") {
		var details jobs.Details
		s.operator().Do(s.t, http.MethodGet, "/v1/pipeline/jobs/show?id="+string(job.ID), "").Decode(s.t, &details)
		require.NotNil(s.t, details.Record, job.ID)
		got = append(got, fmt.Sprintf("%d %d %x %x", job.Partition, job.Offset, details.Record.Key,
			details.Record.Value))
	}

	var want []string
	for _, r := range w.garbage {
		want = append(want, fmt.Sprintf("%d %d %x %x", r.Partition, r.Offset, r.Key, r.Value))
	}

	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		s.t.Errorf("got %d dead letters, want copies of exactly the %d bad records", len(got), len(want))
	}
}

func checkCredits(t *testing.T, kind string, w *workload, got map[string][]int) {
	t.Helper()
	total := 0
	for _, purse := range slices.Sorted(maps.Keys(w.credits)) {
		total += len(got[purse])
		if !slices.Equal(got[purse], w.credits[purse]) {
			t.Fatalf("%s credits of %s: got %v, want %v", kind, purse, got[purse], w.credits[purse])
		}
	}

	t.Logf("%d credits are %s once and in order", total, kind)
}

// recordedCredits reads the amounts of each purse from the log.
func (s *system) recordedCredits() map[string][]int {
	credits := map[string][]int{}
	// Each record is its key, a space, the length of its value in four bytes, and the value.
	for out := kcat(s.t, s.Brokers, s.Topic("purse.events"), "%k %R%s"); len(out) > 0; {
		purse, rest, _ := bytes.Cut(out, []byte(" "))
		end := 4 + binary.BigEndian.Uint32(rest)
		var credited schoolv1.Credited
		if err := proto.Unmarshal(rest[4:end], &credited); err != nil {
			s.t.Fatal(err)
		}

		if credited.Amount > 0 { // the event that opens a purse is empty
			credits[string(purse)] = append(credits[string(purse)], int(credited.Amount))
		}

		out = rest[end:]
	}

	return credits
}

// kcat returns the committed records of a topic in kcat's format.
func kcat(t *testing.T, brokers, topic, format string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "kcat", "-C", "-q", "-e", "-b", brokers, "-t", topic,
		"-X", "isolation.level=read_committed", "-f", format)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("kcat: %v: %s", err, &stderr)
	}

	return out
}

// publicRecord is a record of the outbound topic.
type publicRecord struct {
	purse, id string
	amount    int
}

type publicRecords []publicRecord

func (records publicRecords) credits() map[string][]int {
	credits := map[string][]int{}
	for _, r := range records {
		credits[r.purse] = append(credits[r.purse], r.amount)
	}

	return credits
}

var publicLine = regexp.MustCompile(`(?m)^(\S+) .*ce_id=([^,]+).* \{"amount": ?(\d+)\}$`)

func (o *otherTeam) published() (records publicRecords) {
	out := string(kcat(o.t, o.servers.Brokers, o.prefix+"published", "%k %h %s\n"))
	for _, match := range publicLine.FindAllStringSubmatch(out, -1) {
		amount, _ := strconv.Atoi(match[3])
		records = append(records, publicRecord{purse: match[1], id: match[2], amount: amount})
	}

	if lines := strings.Count(out, "\n"); lines != len(records) {
		o.t.Fatalf("got %d public records in %d lines that begin with %.500s", len(records), lines, out)
	}

	return records
}

// awaitOutbound waits until the outbound topic has published all events.
func (s *system) awaitOutbound() {
	began := time.Now()
	poll.Eventually(s.t, longTimeout, "the outbound topic has caught up", func() error {
		return harness.Target{API: s.processes[0].api}.Get(s.t.Context(), "/v1/pipeline", func(body []byte) error {
			var status operator.PipelineStatus
			if err := json.Unmarshal(body, &status); err != nil {
				return err
			}

			for _, c := range status.Consumers {
				caughtUp := len(c.Reads) > 0 && c.Lag == 0 && c.DeadLettered == 0
				if c.Name == "published" && caughtUp && status.Time.After(began) {
					return nil
				}
			}

			return fmt.Errorf("got %+v", status.Consumers)
		})
	})
}

// announcement contains the upper bounds of the repeats that a restore has printed.
type announcement struct {
	// sameEvents are published again with their IDs. newEvents are the effects of records that are processed again.
	sameEvents, newEvents int
}

func (s *system) restore(backup string) announcement {
	out := s.Must(s.t, "restore", backup).Stdout
	s.t.Log(out)
	s.ResumeAfterLoss(s.t)
	number := func(pattern string) int {
		match := regexp.MustCompile(pattern).FindStringSubmatch(out)
		if match == nil {
			return 0
		}

		n, _ := strconv.Atoi(strings.ReplaceAll(match[1], ",", ""))
		return n
	}

	return announcement{
		sameEvents: number(`published will handle ([\d,]+) events`),
		newEvents:  number(`credits will process up to (\d+) records`),
	}
}

// checkRepeats checks the outbound topic after a restore.
func (o *otherTeam) checkRepeats(w *workload, announced announcement) {
	var got announcement
	var firsts publicRecords
	seenIDs := map[string]bool{}
	seenAmounts := map[int]bool{}
	for _, r := range o.published() {
		switch {
		case seenIDs[r.purse+" "+r.id]:
			got.sameEvents++
		case seenAmounts[r.amount]:
			got.newEvents++
		default:
			firsts = append(firsts, r)
		}

		seenIDs[r.purse+" "+r.id] = true
		seenAmounts[r.amount] = true
	}

	checkCredits(o.t, "first published", w, firsts.credits())
	o.t.Logf("repeats: %+v; announced: %+v", got, announced)
	if got.sameEvents > announced.sameEvents || got.newEvents > announced.newEvents {
		o.t.Errorf("got the repeats %+v, want at most the announced %+v", got, announced)
	}
}
