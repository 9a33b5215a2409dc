//go:build integration || full

package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/topictest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestEachRecordHasItsEffectOnceAndInOrder(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.write("a1", "b1", "a2", "a1", "a3")
	stop := f.start()
	f.awaitEffects("a", "a1", "a2", "a3")
	stop()

	f.write("a4", "a2")
	f.start()
	f.awaitStored(0, 0)
	f.awaitEffects("a", "a1", "a2", "a3", "a4")
}

func TestRecordsWithoutKeys(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("0", "too_early")
	var want []string
	records := []*kgo.Record{kgo.StringRecord("0")}
	for n := 1; n < 500; n++ {
		want = append(want, fmt.Sprint(n))
		records = append(records, kgo.StringRecord(fmt.Sprint(n)))
	}

	f.Write(records...)
	f.start()
	f.awaitEffects("", want...)
	f.awaitStored(1, 0)
}

func TestWaitingRecordHoldsBackOnlyItsKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a2", "too_early")
	f.write("a1", "a2", "a3", "b1")
	stop := f.start()
	f.awaitStored(2, 0)
	stop()

	follower := f.unfinished()[1]
	refusals, err := f.queue.Of("scans").CheckJobs(t.Context(), jobs.Retry, []jobs.Job{follower})
	f.must(err)
	assert.Contains(t, refusals[follower.ID], "earlier job")

	// The key moves to another partition, and the topic forgets the records that wait.
	f.Grow(2)
	f.Expire(0, 4)
	f.Write(&kgo.Record{Partition: 1, Key: []byte("a"), Value: []byte("a4")})
	f.write("b2")
	f.start()
	f.awaitStored(3, 0)
	f.awaitEffects("b", "b1", "b2")
	f.awaitEffects("a", "a1")

	f.reject("a2", "")
	f.advance(jobs.MaxPause)
	f.awaitStored(0, 0)
	f.write("a5")
	f.awaitEffects("a", "a1", "a2", "a3", "a4", "a5")
}

func TestWaitingEnds(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(f *fixture, job jobs.Job)
		dead int
	}{
		"after RetryFor": {func(f *fixture, _ jobs.Job) { f.advance(time.Hour) }, 1},
		"by a drop":      {func(f *fixture, job jobs.Job) { f.queue.Apply(jobs.Drop, job) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 1)
			f.reject("a1", "too_early")
			f.write("a1", "a2")
			f.start()
			c.end(f, f.awaitStored(2, 0)[0])
			f.awaitStored(0, c.dead)
			f.awaitEffects("a", "a2")
		})
	}
}

func TestDeadLetters(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	var fixed atomic.Bool
	f.cfg.Handle = func(ctx context.Context, record *kgo.Record) (Command, error) {
		if record.Headers != nil && !fixed.Load() {
			clear(record.Value)
			return Command{}, errors.New("bad \x00\xff\x1b[2J")
		}

		return echo(ctx, record)
	}
	f.reject("b1", "forbidden")
	f.Write(&kgo.Record{
		Key:       []byte("a"),
		Value:     []byte("a1\x00\xff"),
		Headers:   []kgo.RecordHeader{{Key: "null"}, {Key: "empty\x00", Value: []byte{}}},
		Timestamp: time.UnixMilli(1234),
	})
	f.write("a2", "b1")
	f.start()
	letters := f.awaitStored(0, 2)
	f.awaitEffects("a", "a2")

	got, err := f.queue.Record(t.Context(), letters[0].ID)
	f.must(err)
	want := &jobs.Record{
		Topic:     topictest.Name,
		TopicID:   got.TopicID,
		Timestamp: 1234,
		Key:       []byte("a"),
		Value:     []byte("a1\x00\xff"),
		Headers:   []jobs.Header{{Key: []byte("null")}, {Key: []byte("empty\x00"), Value: []byte{}}},
	}
	assert.Equal(t, want, got)
	assert.Equal(t, "bad  \uFFFD [2J", letters[0].Error)

	fixed.Store(true)
	f.queue.Apply(jobs.Retry, letters...)
	f.awaitEffects("a", "a2", "a1\x00\xff")
	f.queue.Apply(jobs.Drop, f.awaitStored(0, 1)...)
	got, err = f.queue.Record(t.Context(), letters[1].ID)
	f.must(err)
	assert.Nil(t, got, "a dropped job keeps no record")
}

func TestARecordWithADroppedIDNeedsAReview(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a1", "forbidden")
	f.write("a1", "a1")
	f.start()
	twins := f.awaitStored(0, 2)
	f.queue.Apply(jobs.Drop, twins[0])

	f.reject("a1", "")
	f.queue.Apply(jobs.Retry, twins[1])
	f.write("a1")
	letters := f.awaitStored(0, 2)
	assert.True(t, letters[0].NeedsReview, "a record from before the drop")
	assert.True(t, letters[1].NeedsReview, "a new record")
	assert.Empty(t, f.effectsOf(""))

	f.queue.Apply(jobs.Retry, letters[1])
	f.awaitEffects("", "a1")
}

// If a2 were sent before the failure of a1 is stored, a crash could let a1 succeed after a2.
func TestFailureIsStoredBeforeItsKeyGoesOn(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	release := f.hangOn("x1") // nothing after this record can be committed
	f.reject("a1", "forbidden")
	f.write("x1", "a1", "a2", "b1")
	f.start()
	f.awaitEffects("", "b1")

	release()
	f.awaitStored(0, 1)
	f.awaitEffects("", "b1", "x1", "a2")
}

func TestDeadLetterOfRejectionMentionsRetryOn(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a1", "forbidden")
	f.write("a1")
	f.start()

	const want = `add "forbidden" to RetryOn`
	if got := f.awaitStored(0, 1)[0].Error; !strings.Contains(got, want) {
		t.Errorf("got the reason %q, want %q", got, want)
	}
}

// A deleted stream never comes back, so a retry cannot help.
func TestDeadLetterOfDeletedStreamDoesNotMentionRetryOn(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a1", wire.CodeStreamDeleted)
	f.write("a1")
	f.start()

	got := f.awaitStored(0, 1)[0].Error
	if !strings.Contains(got, wire.CodeStreamDeleted) || strings.Contains(got, "RetryOn") {
		t.Errorf("got the reason %q, want the code without advice about RetryOn", got)
	}
}

func TestDifferentRecordWithAcceptedIDIsKept(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a1", wire.CodeCommandIDReused)
	f.write("a1")
	f.start()

	const want = `a different command was accepted for the ID "a1"`
	if got := f.awaitStored(0, 1)[0].Error; !strings.Contains(got, want) {
		t.Errorf("got the reason %q, want %q", got, want)
	}
}

func TestRepeatedRecordWithoutIDIsADuplicate(t *testing.T) {
	if got := resultOfUsedID(Command{}, false).verdict; got != duplicate {
		t.Errorf("got %s, want %s", got, duplicate)
	}
}

func TestUnavailableRecordHoldsBackOnlyItsKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a1", "unavailable")
	f.reject("b1", "too_early")
	f.reject("c1", wire.CodeInternal)
	f.write("a1", "a2", "b1", "c1", "c2")
	f.start()
	f.awaitEffects("", "c2")
	records := f.awaitStored(3, 1)
	if id := commandID("scans", nil, "c1"); !strings.Contains(records[0].Error, id) {
		t.Errorf("got the reason %q, want the command ID %s", records[0].Error, id)
	}

	f.advance(2 * f.cfg.RetryFor) // Only b1 expires.
	f.awaitProblem(fmt.Sprintf("the job %s waits", records[1].ID))
	f.awaitStored(2, 2)

	f.reject("a1", "")
	f.advance(maxErrorPause)
	f.awaitEffects("a", "a1", "a2")
}

func TestGeneralOutageStallsTheTopic(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	var records []*kgo.Record
	for n := range maxPostponed + 5 {
		f.reject(fmt.Sprint(n), "unavailable")
		records = append(records, kgo.KeyStringRecord(fmt.Sprint(n), fmt.Sprint(n)))
	}

	f.Write(records...)
	f.start()
	f.awaitProblem(fmt.Sprintf("the record 0@%d fails like", maxPostponed))
	if got := f.status().Waiting; got != maxPostponed {
		t.Errorf("got %d waiting records, want %d", got, maxPostponed)
	}

	f.write("a1") // An accepted record shows that the outage is not general.
	f.awaitStored(len(records), 0)

	for _, record := range records {
		f.reject(string(record.Value), "")
	}

	f.awaitStored(0, 0)
	if got := len(f.effectsOf("")); got != len(records)+1 {
		t.Errorf("got %d effects, want %d", got, len(records)+1)
	}
}

func TestRenamedInboundWaitsForTheOperator(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	ctx := t.Context()
	f.reject("b1", "forbidden")
	f.write("a1", "b1")
	stop := f.start()
	f.awaitStored(0, 1)
	stop()

	f.rename("renamed")
	f.write("a2")
	f.start()
	f.awaitProblem("the removed inbound scans has read")
	f.seek("committed")
	f.awaitEffects("", "a1", "a2")

	rolledBack := f.cfg
	rolledBack.Name = "scans"
	rolledBack.Declared = []string{"scans"}
	rolledBack.Store = f.cfg.Store.Of("scans")
	if err := New(rolledBack).Check(ctx); !errors.Is(err, ErrNeedsOperator) {
		t.Errorf("got %v after a rollback, want ErrNeedsOperator", err)
	}

	removed, err := f.operator.Removed(ctx)
	if len(removed) != 1 || err != nil {
		t.Fatalf("got %d removed inbounds and %v, want one", len(removed), err)
	}
	if status, err := removed[0].Status(ctx, nil); status.DeadLettered != 1 || err != nil {
		t.Errorf("got %+v and %v, want one dead letter", status, err)
	}
	if err := f.operator.Forget(ctx); !errors.Is(err, event.ErrInvalid) {
		t.Errorf("got %v for forgetting a running inbound, want event.ErrInvalid", err)
	}

	f.must(removed[0].Forget(ctx))
	assert.Empty(t, f.queue.List("scans", jobs.Dead))
}

func TestFaultyHandlers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.cfg.Timeout = 2 * time.Second
	f.cfg.Handle = func(ctx context.Context, record *kgo.Record) (Command, error) {
		switch string(record.Value) {
		case "panic":
			panic("boom")
		case "goexit":
			runtime.Goexit()
		case "hang":
			<-t.Context().Done()
		case "timeout":
			<-ctx.Done()
			return Command{}, ctx.Err()
		case "skip":
			return Command{}, consumers.ErrSkip
		}

		return echo(ctx, record)
	}
	f.write("panic", "goexit", "hang", "timeout", "skip", "a1")
	f.start()
	letters := f.awaitStored(1, 3) // a handler that returns the error of its context is called again
	f.awaitEffects("", "a1")
	for i, want := range []string{"panicked: boom", "Goexit was called", "not returned", "timeout of 2s"} {
		if !strings.Contains(letters[i].Error, want) {
			t.Errorf("got the reason %q, want %q", letters[i].Error, want)
		}
	}
}

func TestFormerOwnerIsFenced(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	ctx := t.Context()
	former, err := f.cfg.Store.Acquire(ctx, "former", 0)
	f.must(err)
	current, err := f.cfg.Store.Acquire(ctx, "current", time.Hour)
	f.must(err)
	if third, err := f.cfg.Store.Acquire(ctx, "third", time.Hour); current == nil || third != nil || err != nil {
		t.Fatalf("got the leases %v and %v with %v, want only the first", current, third, err)
	}

	for name, err := range map[string]error{
		"Commit":   former.Commit(ctx, nil, nil),
		"Transact": former.Transact(ctx, &pgx.Batch{}, false),
		"Renew":    former.Renew(ctx, ""),
		"Release":  former.Release(ctx),
	} {
		if !errors.Is(err, wire.ErrFenced) {
			t.Errorf("%s: got %v, want ErrFenced", name, err)
		}
	}
}

func TestFirstEndDoesNotApplyToNewPartitions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.cfg.FromEnd = true
	f.write("a1")
	f.must(New(f.cfg).Begin(t.Context()))

	f.Grow(2)
	f.Write(&kgo.Record{Partition: 1, Key: []byte("a"), Value: []byte("a2")})
	f.start()
	f.awaitStored(0, 0)
	f.awaitEffects("", "a2")
}

func TestOperatorSaysHowToGoOn(t *testing.T) {
	for name, c := range map[string]struct {
		fault       func(*fixture)
		problem, to string
		want        []string
	}{
		"expired records": {
			func(f *fixture) { f.write("a2", "a3"); f.Expire(0, 2) },
			"have expired", "start",
			[]string{"a1", "a3", "a9"},
		},
		"a recreated topic": {
			func(f *fixture) { f.Delete(); f.Create(1); f.write("a2", "a3") },
			"its ID differs", "end",
			[]string{"a1", "a9"},
		},
		"a copy of the topic": {
			func(f *fixture) {
				f.Delete()
				f.Create(1)
				old := time.Date(2019, 1, 1, 0, 0, 0, 0, time.UTC)
				f.Write(&kgo.Record{Key: []byte("a"), Value: []byte("a0"), Timestamp: old})
				f.write("a1", "a2")
			},
			"consumer seek scans", "2020-01-01T00:00:00Z",
			[]string{"a1", "a2", "a9"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 1)
			f.write("a1")
			stop := f.start()
			f.awaitStored(0, 0)
			if _, err := f.trySeek(seek.Committed, false); !errors.Is(err, event.ErrInvalid) {
				t.Errorf("got %v for a healthy topic, want event.ErrInvalid", err)
			}

			stop()
			c.fault(f)
			stop = f.start()
			f.awaitProblem(c.problem)
			f.awaitEffects("", "a1")

			const future = "2999-01-01T00:00:00Z"
			if _, err := f.trySeek(future, false); !errors.Is(err, event.ErrInvalid) {
				t.Errorf("got %v for a time in the future, want event.ErrInvalid", err)
			}

			stop()
			f.seek(c.to)
			require.Empty(t, f.status().Problem, "the problem after the seek")

			f.start()
			f.write("a9")
			f.awaitEffects("", c.want...)
		})
	}
}

func TestMissingTopic(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.Delete()
	f.start()
	f.awaitProblem("the topic theirs does not exist")
	f.awaitReport("a problem", func(r admin.Report) bool { return r.Problem != "" })

	f.Create(1)
	f.write("a1")
	f.awaitEffects("", "a1")
	f.awaitReport("no problem", func(r admin.Report) bool { return r.Problem == "" })
}

// awaitReport waits until the report of the running engine, which is the source of its metrics, satisfies a condition.
func (f *fixture) awaitReport(description string, condition func(admin.Report) bool) {
	f.t.Helper()
	poll.Until(f.t, "a report with "+description, func() bool { return condition(f.started.Report()) })
}

func TestStatusIsPublished(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a1", "too_early")
	f.reject("b1", "forbidden")
	f.write("a1", "a2", "b1")
	stop := f.start()
	f.awaitStored(2, 1)
	stop()

	release := f.hangOn("c1")
	f.write("c1")
	f.start()
	f.awaitReport("2 waiting records", func(r admin.Report) bool { return r.Waiting == 2 })
	f.awaitReport("1 dead letter", func(r admin.Report) bool { return r.DeadLetters == 1 })
	f.awaitReport("a lag of 1", func(r admin.Report) bool {
		return len(r.Partitions) == 1 && r.Partitions[0].Lag == 1
	})
	poll.Until(t, "the offset 3 in the consumer group", func() bool {
		offsets, _ := kadm.NewClient(f.cfg.Client).FetchOffsets(t.Context(), "cqrsflow.inbound.scans.offsets")
		offset, _ := offsets.Lookup(topictest.Name, 0)
		return offset.At == 3
	})
	release()
}

func TestResultOfError(t *testing.T) {
	for err, want := range map[error]verdict{
		consumers.Later(event.ErrUnavailable):           waiting,
		fmt.Errorf("look up: %w", event.ErrUnavailable): undecided,
		&net.OpError{Op: "dial", Err: io.EOF}:           undecided,
		context.DeadlineExceeded:                        waiting,
		event.ErrNotFound:                               dead,
	} {
		if got := resultOfError(err).verdict; got != want {
			t.Errorf("%v: got %s, want %s", err, got, want)
		}
	}
}

func TestVerdictOfOutcome(t *testing.T) {
	for code, want := range map[string]verdict{
		wire.CodeStreamUndecodable: waiting,
		wire.CodePrincipalExpired:  undecided,
		wire.CodePermissionDenied:  waiting,
		wire.CodeInvalid:           dead,
		wire.CodeInternal:          dead,
		"listed":                   waiting,
	} {
		if got := verdictOfOutcome(&wire.Outcome{Kind: event.Rejected, Code: code}, []string{"listed"}); got != want {
			t.Errorf("%s: got %s, want %s", code, got, want)
		}
	}
}

func TestRetryForDoesNotLimitAReleaseMismatch(t *testing.T) {
	outcome := wire.Outcome{Kind: event.Invalid, Code: wire.CodeStreamTooNew}
	attempted := result{verdict: waiting, reason: outcome.MismatchError()}
	if got := attempted.applyTo(&jobs.Row{}).Verdict; got != jobs.Unavailable {
		t.Errorf("got the verdict %d, want Unavailable", got)
	}
}

// The IDs are durable. The expected values are from Python's uuid.uuid5.
func TestCommandIDs(t *testing.T) {
	record := &store.Record{
		TopicID: [16]byte{15: 1},
		Kafka:   &kgo.Record{Partition: 2, Offset: 3, LeaderEpoch: 4, Timestamp: time.UnixMilli(5)},
	}
	for recordID, want := range map[string]string{
		"p-1": "once:46fb9cd7-ea09-52fa-8d4d-6e7b3181ee73",
		"":    "once:b23e0bdd-5b80-5ca8-8453-12e0d0d5e928",
	} {
		if got := commandID("scans", record, recordID); got != want {
			t.Errorf("the record ID %q: got %s, want %s", recordID, got, want)
		}
	}
}
