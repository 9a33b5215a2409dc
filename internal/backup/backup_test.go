//go:build integration || full

package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
)

// ignorePositions compares events without their positions in the log.
var ignorePositions = cmp.Options{
	cmpopts.IgnoreFields(event.Envelope{}, "Partition", "Offset", "CommandOffset"),
	cmpopts.EquateEmpty(),
}

// enrol fills two organisations of the school with some students.
func enrol(l *fixture, from, to int) {
	for _, tenant := range []string{"acme", "gone"} {
		l.send("open", tenant+"/course/go", &schoolv1.OpenCourse{Title: "Go", Capacity: 100, Price: 5})
		for n := from; n < to; n++ {
			student := fmt.Sprint(tenant, "/student/", n)
			l.send("register", student, &schoolv1.RegisterStudent{Name: "x", Email: fmt.Sprint(n, "@example.org")})
			l.send("enrol", student, &schoolv1.Enrol{Course: "go"})
			l.send("same", student, &schoolv1.ChangeEmail{Email: fmt.Sprint(n, "@example.org")})
		}
	}
}

func TestIncrementsAreRestored(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 2, school.Parts())
	dir := t.TempDir()
	stores := t.TempDir()
	stop := live.startProcessor(stores)
	enrol(live, 0, 3)
	first, early := live.take(dir), live.events()
	enrol(live, 3, 5)
	second, all := live.take(dir), live.events()
	if third := live.take(dir); first.Events != 32 || second.Events != 20 || third.Events != 0 || third.Number != 3 {
		t.Errorf("got %+v, %+v, %+v, want 32, 20 and 0 events in three increments", first, second, third)
	}

	stop()
	_, err := restore(t.Context(), live.System, Options{Path: dir})
	live.assertError(err, event.ErrConfig, "has records")

	earlier := newFixture(t, 1, school.Parts())
	earlier.restore(Options{Path: dir, Increment: 1})
	if diff := cmp.Diff(early, earlier.events(), ignorePositions); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}

	_, err = restore(t.Context(), earlier.System, Options{Path: dir})
	earlier.assertError(err, event.ErrConfig, "another restore")
	_, err = Take(t.Context(), earlier.System, dir)
	earlier.assertError(err, event.ErrConfig, "a backup of other topics")

	l := newFixture(t, 4, school.Parts())
	if r := l.restore(Options{Path: dir, WithoutTenants: []string{"gone"}}); r.Events != 26 || r.LeftOut != 26 {
		t.Errorf("got %+v, want 26 events restored and 26 left out", r)
	}

	restored := l.events()
	if diff := cmp.Diff(all[:26], restored, ignorePositions); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}

	l.startProcessor(stores) // these stores belong to the former log
	if !l.send("enrol", "acme/student/1", &schoolv1.Enrol{Course: "go"}).Replayed ||
		!l.send("same", "acme/student/1", &schoolv1.ChangeEmail{Email: "1@example.org"}).Replayed {
		t.Error("a repeated command was decided again")
	}

	taken := l.send("", "acme/student/1", &schoolv1.ChangeEmail{Email: "4@example.org"})
	if taken.Code != wire.CodeNotUnique {
		t.Errorf("got %+v, want %s", taken, wire.CodeNotUnique)
	}

	// A query that waits for a new command must not be satisfied by an old one.
	if o := l.send("", "acme/student/1", &schoolv1.Withdraw{Course: "go"}); slices.ContainsFunc(restored,
		func(e event.Envelope) bool {
			return e.CommandOffset >= o.Position.Offset
		}) {
		t.Errorf("the position %s is not new", o.Position)
	}
}

// This test cannot use the school, because backups have no digests of the commands of aggregates with personal fields.
func TestReusedCommandIDIsRejectedAfterRestore(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 1, saga.Parts(false))
	live.startProcessor(t.TempDir())
	live.send("first", "purse/a", &schoolv1.OpenWallet{})
	dir := t.TempDir()
	live.take(dir)

	l := newFixture(t, 1, saga.Parts(false))
	l.restore(Options{Path: dir})
	l.startProcessor(t.TempDir())
	if o := l.send("first", "purse/a", &schoolv1.Transfer{To: "b", Amount: 1}); o.Code != wire.CodeCommandIDReused {
		t.Errorf("got %+v, want %s", o, wire.CodeCommandIDReused)
	}
}

func TestPermanentIDsSurviveRestores(t *testing.T) {
	t.Parallel()
	pay := &schoolv1.Transfer{To: "b", Amount: 1}
	l := newFixture(t, 1, saga.Parts(false))
	l.startProcessor(t.TempDir())
	l.send("open", "purse/a", &schoolv1.OpenWallet{})
	require.NotEmpty(t, l.send("once:pay", "purse/a", pay).Events)

	for range 2 { // The second backup is taken from a restored log.
		dir := t.TempDir()
		l.take(dir)
		l = newFixture(t, 3, saga.Parts(false))
		l.restore(Options{Path: dir})
		l.startProcessor(t.TempDir())
		require.True(t, l.send("once:pay", "purse/a", pay).Replayed)
	}
}

func TestABackupOfAnUnknownFormatIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/format-2")))
	text := []byte(`{"format": 1}`)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "000001", manifestFile), text, 0o600))
	sum := fmt.Appendf(nil, "%x  %s\n", sha256.Sum256(text), manifestFile)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "000001", sumFile), sum, 0o600))

	_, err := readManifests(dir, 0)
	require.ErrorContains(t, err, "has format 1, but this program reads only format 2")
}

// Pending reactions happen once after a restore. The purses also move into a boundary and into a tenant, which changes
// the IDs of the reactor's commands.
func TestPendingReactionsHappenOnce(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 3, saga.Parts(true))
	dir := t.TempDir()
	stopProcessor := live.startProcessor(t.TempDir())
	for _, id := range []string{"a", "b", "c", "d"} {
		live.send("", "purse/"+id, &schoolv1.OpenWallet{})
	}

	transfer := func(from, to string, amount int32) {
		live.send("", "purse/"+from, &schoolv1.Transfer{To: to, Amount: amount})
	}
	r, stopReactor := live.startReactor()
	transfer("a", "ghost", 1)                    // a/3: rejected
	transfer("a", "d", 1)                        // a/5: done
	transfer("b", "d", saga.PoisonEventAmount)   // b/3
	transfer("b", "d", 1)                        // b/5: dead-lettered behind b/3
	transfer("c", "d", saga.PoisonCommandAmount) // c/3
	poll.Until(t, "four reactions are dead-lettered", func() bool { return len(live.jobsOf(r)) == 4 })
	live.awaitEvents(1, &schoolv1.Credited{})
	stopReactor()
	live.send("", "purse/ghost", &schoolv1.OpenWallet{})
	transfer("a", "d", 2) // a/7: sent, but not decided
	stopProcessor()
	r, stopReactor = live.startReactor()
	poll.Until(t, "it is sent", func() bool { return r.Status().Commands == 1 })
	stopReactor()
	live.take(dir)
	live.startProcessor(t.TempDir())
	live.awaitEvents(2, &schoolv1.Credited{})
	transfer("a", "d", 3) // a/9: not read
	live.take(dir)

	for increment, want := range []string{"a/5 a/7 b/3 b/5 c/3", "a/5 a/7 a/9 b/3 b/5 c/3"} {
		l := newFixture(t, 2, append(saga.Parts(false, decider.Boundary("bank")), cqrsflow.Tenants()))
		l.assertRestoreFails(Options{Path: dir}, event.ErrConfig, "--tenant")
		if r := l.restore(Options{
			Path:      dir,
			Tenant:    "acme",
			Increment: increment + 1,
		}); r.Pending["credits"] != 4 {
			t.Errorf("got %+v, want 4 pending reactions of credits", r)
		}

		l.startProcessor(t.TempDir())
		l.startReactor()
		got := strings.Fields(strings.NewReplacer("acme/", "", "purse/", "").
			Replace(strings.Join(l.awaitEvents(len(strings.Fields(want)), &schoolv1.Credited{}), " ")))
		slices.Sort(got)
		if strings.Join(got, " ") != want {
			t.Errorf("increment %d: the credits are for %v, want %s", increment+1, got, want)
		}
	}
}

// A backup lists the ends of the partitions one after the other. Here it lists the partition of the cause before the
// cause is written, and the partition of the effect afterwards. The backup must still contain the cause.
func TestBackupContainsTheCausesOfItsEvents(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 2, saga.Parts(false))
	dir := t.TempDir()
	live.startProcessor(t.TempDir())
	live.startReactor()
	payer := live.send("", "purse/a", &schoolv1.OpenWallet{})
	payee := live.send("", "purse/d", &schoolv1.OpenWallet{})
	if payer.Partition == payee.Partition {
		t.Fatal("the purses must be on different partitions")
	}

	before, err := live.listOffsets(t.Context(), live.admin.ListEndOffsets)
	live.must(err)
	live.send("", "purse/a", &schoolv1.Transfer{To: "d", Amount: 1})
	live.awaitEvents(1, &schoolv1.Credited{})
	now, err := live.listOffsets(t.Context(), live.admin.ListEndOffsets)
	live.must(err)
	topic := live.topics("purse").Events
	now.ListedOffsets[topic][payer.Partition] = before.ListedOffsets[topic][payer.Partition]
	var once sync.Once
	live.cluster.ControlKey(int16(kmsg.ListOffsets), func(r kmsg.Request) (resp kmsg.Response, _ error, handled bool) {
		live.cluster.KeepControl()
		if len(r.(*kmsg.ListOffsetsRequest).Topics) == 3 {
			once.Do(func() {
				resp = listOffsetsResponse(r.(*kmsg.ListOffsetsRequest), now)
				handled = true
			})
		}

		return resp, nil, handled
	})
	if i := live.take(dir); i.Events != 5 {
		t.Errorf("the backup has %d events, want the transfer's two, too", i.Events)
	}
}

// listOffsetsResponse returns the response to r that reports the offsets o.
func listOffsetsResponse(r *kmsg.ListOffsetsRequest, o offsets) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.ListOffsetsResponse)
	for _, topic := range r.Topics {
		resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{Topic: topic.Topic})
		for _, p := range topic.Partitions {
			last := &resp.Topics[len(resp.Topics)-1]
			last.Partitions = append(last.Partitions, kmsg.ListOffsetsResponseTopicPartition{
				Partition: p.Partition,
				Offset:    o.of(topic.Topic, p.Partition),
			})
		}
	}

	return resp
}

func TestInterruptedBackupAndRestoreResume(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 1, school.Parts())
	dir := t.TempDir()
	live.startProcessor(t.TempDir())
	enrol(live, 0, 4)
	// The third file cannot be written.
	third := filepath.Join(dir, unfinishedDir, "school-0-3.jsonl.zst")
	live.must(os.MkdirAll(filepath.Join(third, "obstacle"), 0o700))
	_, err := Take(t.Context(), live.System, dir)
	live.assertError(err, syscall.ENOTEMPTY, third)
	_, err = Verify(t.Context(), live.System, dir)
	live.assertError(err, event.ErrNotFound, "no complete backup")
	kept, err := os.Stat(filepath.Join(dir, unfinishedDir, "school-0-2.jsonl.zst"))
	live.must(errors.Join(err, os.RemoveAll(third)))
	live.take(dir)
	if now, err := os.Stat(filepath.Join(dir, "000001", kept.Name())); err != nil || now.ModTime() != kept.ModTime() {
		t.Errorf("a complete file was copied again: %v", err)
	}

	l := newFixture(t, 3, school.Parts())
	for _, step := range []string{"writing", "writing", "comparing"} {
		ctx, interrupt := context.WithCancel(t.Context())
		s := l.System
		s.Progress = func(at string, _, _ int64) {
			if at == step {
				interrupt()
			}
		}
		_, err := restore(ctx, s, Options{Path: dir})
		interrupt()
		l.assertError(err, context.Canceled, "Repeat the command")
		_, err = l.topology.Check(t.Context())
		l.assertError(err, event.ErrConfig, "was interrupted")
	}

	_, err = restore(t.Context(), l.System, Options{Path: dir, WithoutTenants: []string{"gone"}})
	l.assertError(err, event.ErrConfig, "other files or flags")
	l.restore(Options{Path: dir})
	diff := cmp.Diff(live.events(), l.events(), ignorePositions)
	if diff != "" || !l.restore(Options{Path: dir}).AlreadyDone {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}
}

var update = flag.Bool("update", false,
	"add the backup of a new format to testdata; those that are there must never change")

// Every later version must restore the backups in testdata.
func TestBackupsOfEarlierVersions(t *testing.T) {
	t.Parallel()
	if *update {
		dir := fmt.Sprint("testdata/format-", formatVersion)
		if _, err := os.Stat(dir); err != nil {
			live := newFixture(t, 2, school.Parts())
			live.startProcessor(t.TempDir())
			enrol(live, 0, 1)
			live.take(dir)
			enrol(live, 1, 2)
			live.take(dir)
			live.must(os.Remove(filepath.Join(dir, lockFile)))
			live.must(os.Remove(filepath.Join(dir, ".gitignore")))
		}
	}

	for f := 2; f <= formatVersion; f++ {
		l := newFixture(t, 3, school.Parts())
		r := l.restore(Options{Path: fmt.Sprint("testdata/format-", f)})
		l.startProcessor(t.TempDir())
		l.send("", "acme/student/new", &schoolv1.RegisterStudent{Name: "x", Email: "new@example.org"})
		if o := l.send("", "acme/student/new", &schoolv1.Enrol{Course: "go"}); r.Events != 22 || len(o.Events) != 4 ||
			o.Events[1].Version != 4 {
			t.Errorf("got %+v, %+v, want 22 restored events, and 4 new events with the course at version 4", r, o)
		}
	}
}

func TestInvalidBackupsAndOptionsAreRejected(t *testing.T) {
	t.Parallel()
	const good = "testdata/format-2"
	l := newFixture(t, 1, school.Parts())
	events, _ := filepath.Glob(good + "/000002/*.zst")
	edit := func(f func([]byte) []byte) func(string) error {
		return func(path string) error {
			text, err := os.ReadFile(path)
			if err != nil {
				return err
			}

			return os.WriteFile(path, f(text), 0o600)
		}
	}
	flip := edit(func(b []byte) []byte { b[len(b)/3] ^= 1; return b })
	halve := edit(func(b []byte) []byte { return b[:len(b)/2] })
	for _, name := range []string{
		strings.TrimPrefix(events[0], good), "000002/" + manifestFile, "000002/" + sumFile,
		"000001/" + schemasFile, "000001",
	} {
		for _, damage := range []func(string) error{os.RemoveAll, flip, halve} {
			dir := filepath.Join(t.TempDir(), "backup")
			l.must(os.CopyFS(dir, os.DirFS(good)))
			if damage(filepath.Join(dir, name)) != nil { // a folder can only be removed
				continue
			}

			_, err := Verify(t.Context(), l.System, dir)
			l.assertError(err, event.ErrCorrupt, "is damaged or incomplete")
			l.assertRestoreFails(Options{Path: dir}, event.ErrCorrupt, "is damaged or incomplete")
		}
	}

	broken := filepath.Join(t.TempDir(), "backup")
	l.must(errors.Join(os.CopyFS(broken, os.DirFS(good)),
		halve(filepath.Join(broken, strings.TrimPrefix(events[0], good)))))
	_, err := Take(t.Context(), l.System, broken)
	l.assertError(err, event.ErrCorrupt, "bytes instead of")
	l.assertRestoreFails(Options{Path: good, Increment: 3}, event.ErrInvalid, "it has 2")
	l.assertRestoreFails(Options{Path: good + "/000001"}, event.ErrInvalid, "the folder above")
	l.assertRestoreFails(Options{Path: t.TempDir()}, event.ErrInvalid, "neither a complete backup")
	l.assertRestoreFails(Options{Path: good, WithoutTenants: []string{"amce"}}, event.ErrInvalid, `no tenant "amce"`)
	l.assertError(NewRestorer(l.System, Options{Path: good, WithoutTenants: []string{"amce"}}).Check(t.Context()),
		event.ErrInvalid, `no tenant "amce"`)
	_, err = Take(t.Context(), l.System, filepath.Dir(writeLines(t)))
	l.assertError(err, event.ErrInvalid, "has other files")
	l.assertRestoreFails(Options{Path: good, Tenant: "acme"}, event.ErrInvalid, "has no effect")
	l.Settings.Processor.EventBytes = 10
	l.assertRestoreFails(Options{Path: good}, event.ErrInvalid, "processor.event_bytes allows 10")

	tenants := cqrsflow.Tenants()
	students := cqrsflow.Aggregate(school.Students)
	invoices := cqrsflow.Aggregate(school.Invoices)
	courses := cqrsflow.Aggregate(school.Courses)
	counters := cqrsflow.Aggregate(school.Counters)
	counter := func(options ...decider.Option) cqrsflow.Part {
		return cqrsflow.Aggregate(decider.New[*schoolv1.Counter]("counter", append(options,
			decider.Handle(func(decider.CommandInfo, *schoolv1.Counter, *schoolv1.DrawNumber) (decider.Events, error) {
				return nil, nil
			}))...))
	}
	for text, parts := range map[string][]cqrsflow.Part{
		`no aggregate type "counter"`: {tenants, students, invoices, courses},
		`"school.v1.NumberDrawn", which this program does no`: {
			tenants,
			students,
			invoices,
			courses,
			counter(decider.Boundary("school"), decider.Ignore[*schoolv1.Debited]()),
		},
		"must have them in one decider.Boundary": {
			tenants,
			students,
			invoices,
			courses,
			counter(decider.Ignore[*schoolv1.NumberDrawn]()),
		},
		"this program's courses have none": {students, invoices, courses, counters},
	} {
		category := event.ErrConfig
		if strings.Contains(text, `"`) {
			category = event.ErrUnknownType
		}

		newFixture(t, 1, append(parts, personaldata.Part())).assertRestoreFails(Options{Path: good}, category, text)
	}
}
