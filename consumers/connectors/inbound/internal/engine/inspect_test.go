//go:build integration || full

package engine

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/topictest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// exec executes statements in which {s} stands for the schema.
func (f *fixture) exec(statements string) {
	f.t.Helper()
	pgtest.Exec(f.t, f.db.Pool, strings.ReplaceAll(statements, "{s}", f.db.Of("inbound")))
}

func (f *fixture) loseDatabase() { f.exec(`DROP SCHEMA {s}, cqrsflow_meta CASCADE`) }

// createTables does what a process does at its start, and after the database was lost.
func (f *fixture) createTables() {
	f.t.Helper()
	f.must(store.Migrate(f.t.Context(), pg.Database{URL: f.url}, pg.Names{}))
}

// dumpDatabase returns a function that brings the current state back, including the lease.
func (f *fixture) dumpDatabase() (rollBack func()) {
	f.exec(`CREATE TABLE old_inbounds AS TABLE {s}.inbounds; CREATE TABLE old_jobs AS TABLE cqrsflow_meta.job_queue;
		CREATE TABLE old_operation AS TABLE cqrsflow_meta.applied_operation`)
	return func() {
		f.exec(`DELETE FROM {s}.inbounds; INSERT INTO {s}.inbounds TABLE old_inbounds;
			UPDATE cqrsflow_meta.applied_operation SET id = (TABLE old_operation);
			DELETE FROM cqrsflow_meta.job_queue; INSERT INTO cqrsflow_meta.job_queue TABLE old_jobs`)
	}
}

// passDeduplicationWindow makes the processor accept every command again.
func (f *fixture) passDeduplicationWindow() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.acceptedID)
}

// awaitCopied waits until the consumer group has the stored progress.
func (f *fixture) awaitCopied() {
	f.t.Helper()
	poll.Until(f.t, "the copy of the progress", func() bool {
		state, err := f.cfg.Store.State(f.t.Context())
		f.must(err)
		g, err := readGroup(f.t.Context(), f.cfg.Client, groupName(f.cfg.Prefix, f.cfg.Name))
		f.must(err)
		return g.Revision == state.Revision
	})
}

// trySeek moves the inbound like `consumer seek --yes`.
func (f *fixture) trySeek(to string, all bool) (operator.SeekPlan, error) {
	target, err := seek.ParseTarget(to, f.cfg.Now())
	if err != nil {
		return operator.SeekPlan{}, err
	}

	return f.operator.Seek(f.t.Context(), seek.Request{To: target, All: all, Execute: true})
}

func (f *fixture) seek(to string) operator.SeekPlan {
	f.t.Helper()
	plan, err := f.trySeek(to, false)
	f.must(err)
	return plan
}

// expectOperator checks that the inbound waits for an operator, for a reason that contains the text.
func (f *fixture) expectOperator(text string) {
	f.t.Helper()
	if err := f.operator.Check(f.t.Context()); !errors.Is(err, ErrNeedsOperator) {
		f.t.Fatalf("got %v, want ErrNeedsOperator", err)
	} else if !strings.Contains(err.Error(), text) {
		f.t.Fatalf("got %q, want %q", err, text)
	}
}

// expectRefusal checks that a seek fails with a message that contains the text.
func (f *fixture) expectRefusal(to, text string) {
	f.t.Helper()
	if _, err := f.trySeek(to, true); !errors.Is(err, event.ErrInvalid) {
		f.t.Fatalf("--to %s: got %v, want event.ErrInvalid", to, err)
	} else if !strings.Contains(err.Error(), text) {
		f.t.Fatalf("--to %s: got %q, want %q", to, err, text)
	}
}

func TestLostDatabaseIsNotAFirstStart(t *testing.T) {
	for name, fromEnd := range map[string]bool{"BeginAt: Start": false, "BeginAt: End": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 1)
			f.cfg.FromEnd = fromEnd
			f.must(New(f.cfg).Begin(t.Context()))
			f.reject("b1", "too_early")
			f.reject("c1", "forbidden")
			f.write("a1", "b1", "b2", "c1")
			stop := f.start()
			f.awaitStored(2, 1)
			stop()

			f.loseDatabase()
			f.passDeduplicationWindow()
			f.write("a2")
			const lost = "its 2 waiting records and 1 dead letters before these offsets are lost"
			f.expectOperator(lost)

			f.createTables()
			if got := f.status().Problem; !strings.Contains(got, lost) {
				t.Errorf("got the problem %q while no process runs, want %q", got, lost)
			}

			f.start()
			f.awaitProblem(lost)
			if got := strings.Join(f.seek("committed").Notes, ""); !strings.Contains(got, lost) {
				t.Errorf("got the notes %q, want %q", got, lost)
			}

			f.awaitStored(0, 0)
			f.awaitEffects("", "a1", "a2")
		})
	}
}

func TestDatabaseIsLostWhileRunning(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.write("a1")
	f.start()
	f.awaitStored(0, 0)
	f.awaitCopied()

	f.loseDatabase()
	f.createTables()
	poll.Until(t, "the problem in new tables", func() bool {
		state, err := f.cfg.Store.State(t.Context())
		f.must(err)
		return strings.Contains(state.Problem, "PostgreSQL has lost the progress")
	})
}

func TestOlderDatabaseRepeatsNothing(t *testing.T) {
	for name, c := range map[string]struct {
		// since runs after the dump. It returns the effects.
		since func(*fixture) []string
	}{
		"records were read": {func(f *fixture) []string {
			f.write("a2")
			f.awaitStored(1, 0)
			return []string{"a1", "a2"}
		}},
		"only a waiting record was done": {func(f *fixture) []string {
			f.reject("b1", "")
			f.advance(jobs.MaxPause)
			f.awaitStored(0, 0)
			return []string{"a1", "b1"}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 1)
			f.reject("b1", "too_early")
			f.write("a1", "b1")
			f.start()
			f.awaitStored(1, 0)
			rollBack := f.dumpDatabase()
			effects := c.since(f)
			f.awaitCopied()

			rollBack()
			f.awaitProblem("PostgreSQL has an older state")
			f.awaitEffects("", effects...)

			f.passDeduplicationWindow()
			f.queue.Apply(jobs.Drop, f.unfinished()[0])
			f.seek("committed")
			f.write("a3")
			f.awaitEffects("", append(effects, "a3")...)
		})
	}
}

func TestWaitingRecordsOfAnOlderDatabaseAreNotRetried(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.reject("a1", "too_early")
	f.write("a1")
	stop := f.start()
	f.awaitStored(1, 0)
	stop()

	rollBack := f.dumpDatabase()
	f.reject("a1", "")
	f.advance(jobs.MaxPause)
	stop = f.start()
	f.awaitStored(0, 0)
	stop()

	rollBack()
	f.passDeduplicationWindow()
	f.start()
	f.awaitProblem("may have been processed since")
	f.awaitEffects("", "a1")
}

func TestProgressOfOnePartitionIsMissing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2)
	f.Write(&kgo.Record{Partition: 1, Key: []byte("a"), Value: []byte("a1")})
	stop := f.start()
	f.awaitStored(0, 0)
	stop()

	f.exec(`UPDATE {s}.inbounds SET offsets = offsets[1:1]`)
	f.expectOperator("has committed 0=0,1=1, but the stored offsets are 0=0")
}

func TestChangedSpecAfterLostDatabase(t *testing.T) {
	for want, change := range map[string]func(*fixture){
		"the removed inbound scans has read theirs up to 0=1": func(f *fixture) { f.rename("renamed") },
		"has offsets in another topic": func(f *fixture) {
			_, err := kadm.NewClient(f.cfg.Client).CreateTopic(f.t.Context(), 1, 1, nil, "other")
			f.must(err)
			f.cfg.Topic = "other"
			f.operator = New(f.cfg)
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 1)
			f.write("a1")
			stop := f.start()
			f.awaitStored(0, 0)
			stop()

			f.loseDatabase()
			change(f)
			f.expectOperator(want)
		})
	}
}

func TestMovingBackIsNotALoss(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.write("a1")
	stop := f.start()
	f.awaitStored(0, 0)
	stop()

	_, err := f.trySeek(seek.Start, true)
	f.must(err)
	f.must(f.operator.Check(t.Context()))
}

func TestOffsetsOfOtherProgramsDoNotOverrideTheProgress(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.write("a1")
	f.must(f.operator.Begin(t.Context()))

	var offsets kadm.Offsets
	offsets.AddOffset(topictest.Name, 0, 1, -1)
	f.must(kadm.NewClient(f.cfg.Client).CommitAllOffsets(t.Context(), groupName(f.cfg.Prefix, f.cfg.Name), offsets))
	f.start()
	f.awaitEffects("", "a1")
}

// recoverLog creates a log, and accepts a loss in one of its topics.
func (f *fixture) recoverLog(lostTopic string) {
	f.t.Helper()
	log := topology.New(f.NewClient(), topology.Config{Partitions: 1, Replication: 1}, []string{"order"})
	plan, err := log.Plan(f.t.Context())
	f.must(err)
	f.must(log.Apply(f.t.Context(), &plan))
	_, err = log.Recover(f.t.Context(), lostTopic)
	f.must(err)
}

func TestRecoveryOfEventsNeedsTheOperator(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.write("a1")
	f.start()
	f.awaitStored(0, 0)

	f.recoverLog("cqrsflow.order.outcomes")
	f.must(f.operator.Check(t.Context()))

	f.recoverLog("cqrsflow.order.events")
	f.awaitProblem("may lack the effects of the last records")
	f.passDeduplicationWindow() // The processor has lost the command together with its event.
	f.seek("2020-01-01T00:00:00Z")
	f.awaitEffects("", "a1", "a1")
}

// A standby cluster has neither the consumer groups nor the database of the original.
func TestRecoveredLogIsNotAFirstStart(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.write("a1")
	f.recoverLog("cqrsflow.order.events")
	f.start()
	f.awaitProblem("although this inbound has no progress")
	f.expectRefusal("committed", "it is not known which records")

	f.seek("end")
	f.write("a2")
	f.awaitEffects("", "a2")
}

func TestFailoverNeedsNoOperator(t *testing.T) {
	start := func(t *testing.T) (f *fixture, failOver, stop func()) {
		t.Parallel()
		f = newFixture(t, 1)
		f.cfg.MaxRepeatAge = time.Hour
		f.cfg.MarkerTopic = f.cfg.Topic
		f.operator = New(f.cfg)
		f.reject("b1", "invalid")
		f.write("a1", "b1")
		stop = f.start()
		f.awaitStored(0, 1)
		f.awaitCopied()
		failOver = f.dumpDatabase()
		f.reject("c1", "too_early")
		f.write("a2", "c1")
		f.awaitStored(1, 1)
		f.awaitCopied()
		return f, failOver, stop
	}

	t.Run("recent records are read again", func(t *testing.T) {
		f, failOver, _ := start(t)
		failOver()
		f.write("a3")
		f.awaitEffects("", "a1", "a2", "a3")
		f.awaitStored(1, 1)
	})
	t.Run("not if the state is too old", func(t *testing.T) {
		f, failOver, _ := start(t)
		f.exec(`UPDATE old_inbounds SET verified_at = verified_at - interval '2 hours'`)
		failOver()
		f.awaitProblem("PostgreSQL has an older state")
	})
	t.Run("drops survive", func(t *testing.T) {
		f, failOver, _ := start(t)
		f.queue.Apply(jobs.Drop, f.unfinished()...)
		f.reject("c1", "")
		failOver()
		f.write("c2")
		f.awaitStored(0, 0)
		f.awaitEffects("", "a1", "a2", "c2")
	})
	t.Run("not if a seek is lost", func(t *testing.T) {
		f, failOver, stop := start(t)
		stop() // A seek needs a paused consumer.
		f.seek("end")
		failOver()
		// The failover has brought back the lease of the stopped process, which would block the next one for a minute.
		f.exec(`UPDATE {s}.inbounds SET lease_until = now()`)
		f.start()
		f.awaitProblem("PostgreSQL has an older state")
	})
}

// An owner can freeze after it has read the progress, and copy that progress to Kafka after an operator's seek.
func TestLostSeekIsNoticedAfterALateCopy(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.cfg.MaxRepeatAge = time.Hour
	f.cfg.MarkerTopic = f.cfg.Topic
	f.operator = New(f.cfg)
	f.write("a1")
	stop := f.start()
	f.awaitEffects("", "a1")
	f.awaitCopied()
	stop()

	beforeSeek, err := f.cfg.Store.State(t.Context())
	f.must(err)
	failOver := f.dumpDatabase()
	f.write("skipped")
	f.seek("end")
	f.seek("end") // The operator will repeat only one of the two.
	f.must(f.operator.writeGroup(t.Context(), beforeSeek.Progress))
	failOver()
	f.expectOperator("PostgreSQL has lost a seek")

	f.seek("end")
	f.write("a2")
	f.start()
	f.awaitEffects("", "a1", "a2")
}

func TestAStartCompletesTheCopyOfASeek(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.cfg.MarkerTopic = f.cfg.Topic
	f.operator = New(f.cfg)
	f.seek("start")
	f.must(f.operator.writeSeekCount(t.Context(), 0)) // as if the seek had not reached Kafka

	f.write("a1")
	f.start()
	f.awaitEffects("", "a1")
	count, err := f.operator.readSeekCount(t.Context())
	f.must(err)
	if count != 1 {
		t.Errorf("Kafka has %d seeks after the start, want 1", count)
	}
}

func TestLostDatabaseIsNoticedWithoutOffsets(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.cfg.MarkerTopic = f.cfg.Topic
	f.cfg.Topic = "not.created.yet"
	f.cfg.FromEnd = true
	f.operator = New(f.cfg)
	if err := f.operator.Begin(t.Context()); !errors.Is(err, foreigntopic.ErrMissing) {
		t.Fatalf("got %v at the first start, want a missing topic", err)
	}
	if doubts, err := f.operator.Doubts(t.Context()); len(doubts) > 0 || err != nil {
		t.Fatalf("got %v and %v with an intact database, want no doubts", doubts, err)
	}

	f.exec(`DELETE FROM {s}.inbounds`)
	if err := f.operator.Begin(t.Context()); !errors.Is(err, ErrNeedsOperator) {
		t.Errorf("got %v after the loss, want ErrNeedsOperator", err)
	}
}

func TestStoredDoubtEndsWithASeek(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.write("a1")
	f.must(f.operator.Begin(t.Context()))
	f.must(f.cfg.Store.SetDoubt(t.Context(), "it was waiting at the backup"))
	f.start()
	f.awaitProblem("it was waiting at the backup")

	f.seek("0=0")
	f.awaitEffects("", "a1")
}

func TestLostJobsAreNoticedBesideAnIntactProgress(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.must(f.operator.Begin(t.Context()))
	f.exec(`DROP SCHEMA cqrsflow_meta CASCADE`)
	f.createTables()
	f.expectOperator("has lost the table of jobs")

	f.seek("committed")
	f.must(f.operator.Check(t.Context()))
}
