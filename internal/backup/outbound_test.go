//go:build integration || full

package backup

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const addressesTopic = "public.addresses"

// awaitPublished waits for count records in the outbound topic. It returns their values in order, and the ce_id of each
// value.
func (l *fixture) awaitPublished(count int) (values []string, ids map[string]string) {
	l.t.Helper()
	poll.Until(l.t, fmt.Sprint(count, " records are published"), func() bool {
		values = nil
		ids = map[string]string{}
		ends, err := l.admin.ListCommittedOffsets(l.t.Context(), addressesTopic)
		l.must(err)
		span := partitionlog.Span{Topic: addressesTopic, To: ends[addressesTopic][0].Offset}
		l.must(partitionlog.Read(l.t.Context(), l.client, span, nil, func(record *kgo.Record) error {
			i := slices.IndexFunc(record.Headers, func(h kgo.RecordHeader) bool { return h.Key == "ce_id" })
			values = append(values, string(record.Value))
			ids[string(record.Value)] = string(record.Headers[i].Value)
			return nil
		}))
		return len(values) >= count
	})
	return values, ids
}

func TestRestoreRepeatsOnlyUnpublishedEvents(t *testing.T) {
	t.Parallel()
	var fixed atomic.Bool
	address := func(e *event.Recorded, changed *schoolv1.EmailChanged) (string, *schoolv1.Student) {
		if changed.Email == "a2@example.com" && !fixed.Load() {
			panic("broken")
		}

		return e.Tenant, &schoolv1.Student{Name: changed.Email[:2]}
	}
	newSystem := func(partitions int) *fixture {
		l := newFixture(t, partitions, []cqrsflow.Part{
			cqrsflow.Tenants(),
			cqrsflow.Aggregate(school.Students),
			personaldata.Part(),
			outbound.Part(outbound.Spec{
				Name:    "addresses",
				Topic:   addressesTopic,
				BeginAt: consumers.Start,
				On:      []outbound.Handler{outbound.On(address)},
			}),
		})
		_, err := l.admin.CreateTopic(t.Context(), 1, 1, nil, addressesTopic)
		l.must(err)
		return l
	}
	// The first letter of a name is the tenant, which has one student.
	change := func(l *fixture, names ...string) {
		for _, name := range names {
			l.send("", name[:1]+"/student/s", &schoolv1.ChangeEmail{Email: name + "@example.com"})
		}
	}
	value := func(name string) string { return `{"name":"` + name + `"}` }

	live := newSystem(3)
	live.startProcessor(t.TempDir())
	for _, tenant := range []string{"a", "b"} {
		live.send("", tenant+"/student/s", &schoolv1.RegisterStudent{Name: "S", Email: "s@example.com"})
	}

	r, stop := live.startReactor()
	change(live, "a1", "b1", "a2", "a3") // a2 and a3 are dead-lettered
	poll.Until(t, "two events are dead-lettered", func() bool { return r.Status().DeadLetteredEvents == 2 })
	live.awaitPublished(2)
	stop()
	change(live, "b2", "a4") // not read
	dir := t.TempDir()
	live.take(dir)
	change(live, "b3") // lost
	live.startReactor()
	_, liveIDs := live.awaitPublished(4)

	fixed.Store(true)
	restored := newSystem(2)
	result := restored.restore(Options{Path: dir})
	require.Equal(t, map[string]int64{"addresses": 4}, result.Pending)

	restored.startProcessor(t.TempDir())
	change(restored, "a5", "b9") // b9 gets the version of b3
	restored.startReactor()
	values, ids := restored.awaitPublished(6)
	const tenantIndex = len(`{"name":"`)
	slices.SortStableFunc(values, func(a, b string) int { return int(a[tenantIndex]) - int(b[tenantIndex]) })
	want := []string{value("a2"), value("a3"), value("a4"), value("a5"), value("b2"), value("b9")}
	if diff := cmp.Diff(want, values); diff != "" {
		t.Errorf("published after the restore, by stream (-want +got):\n%s", diff)
	}
	if got, want := ids[value("b2")], liveIDs[value("b2")]; got != want {
		t.Errorf("the repeat has the ce_id %s, want %s", got, want)
	}
	if id := ids[value("b9")]; id == liveIDs[value("b3")] {
		t.Errorf("a new event has the ce_id %s of the lost event with its version", id)
	}
}

// Kafka deletes the offsets of a group that has had no members for a week. BeginAt must not apply again after that.
func TestRestoredOutboundTopicWaitsWithoutItsOffsets(t *testing.T) {
	t.Parallel()
	name := func(_ *event.Recorded, changed *schoolv1.EmailChanged) (string, *schoolv1.Student) {
		return "", &schoolv1.Student{Name: changed.Email}
	}
	newSystem := func(t *testing.T) *fixture {
		l := newFixture(t, 2, []cqrsflow.Part{
			cqrsflow.Aggregate(school.Students),
			personaldata.Part(),
			outbound.Part(outbound.Spec{
				Name:    "addresses",
				Topic:   addressesTopic,
				BeginAt: consumers.Start,
				On:      []outbound.Handler{outbound.On(name)},
			}),
		})
		_, err := l.admin.CreateTopic(t.Context(), 1, 1, nil, addressesTopic)
		l.must(err)
		return l
	}
	expireOffsets := func(l *fixture) {
		_, err := l.admin.DeleteGroup(l.t.Context(), "cqrsflow.addresses.v1")
		l.must(err)
	}
	assertWaits := func(l *fixture) {
		r, _ := l.startReactor()
		poll.Until(l.t, "the outbound topic has started", func() bool { return r.Status().Joined || r.Degraded() })
		if reason := r.Status().Reason; !strings.Contains(reason, "consumer seek addresses") {
			l.t.Errorf("the outbound topic reports %q, want a lost position", reason)
		}
	}

	live := newSystem(t)
	live.startProcessor(t.TempDir())
	live.send("", "student/s", &schoolv1.RegisterStudent{Name: "S", Email: "s@example.com"})
	live.send("", "student/s", &schoolv1.ChangeEmail{Email: "t@example.com"})
	_, stop := live.startReactor()
	live.awaitPublished(1)
	stop()
	withPosition := t.TempDir()
	live.take(withPosition)
	expireOffsets(live)
	withoutPosition := t.TempDir()
	live.take(withoutPosition)

	t.Run("expired after the restore", func(t *testing.T) {
		restored := newSystem(t)
		restored.restore(Options{Path: withPosition})
		expireOffsets(restored)
		assertWaits(restored)
	})

	t.Run("expired before the backup", func(t *testing.T) {
		restored := newSystem(t)
		result := restored.restore(Options{Path: withoutPosition})
		if notes := strings.Join(result.Notes, " "); !strings.Contains(notes, "addresses had lost its position") {
			t.Errorf("the notes are %q, want a warning about the lost position", notes)
		}
		if len(result.FromStart) > 0 {
			t.Errorf("the restore announces %v from the start, want nothing", result.FromStart)
		}

		assertWaits(restored)
	})
}
