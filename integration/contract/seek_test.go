//go:build integration || full

package contract_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// immovable contains what an operator is told about each consumer that a seek cannot move.
var immovable = exemptions{
	projection: "projection rebuild",
	list:       "projection rebuild",
	index:      "projection rebuild",
	deadline:   "has no position",
}

// withoutCommands contains the consumers that a seek cannot move, or that send no commands.
var withoutCommands = func() exemptions {
	exempt := maps.Clone(immovable)
	exempt[outbound] = "it sends no commands"
	return exempt
}()

// seek pauses a consumer, moves it and resumes it.
func (s *system) seek(t *testing.T, c consumer, to string) {
	t.Helper()
	s.must(t, "consumer", "pause", c.name)
	s.must(t, "consumer", "seek", c.name, "--to", to, "--yes")
	s.must(t, "consumer", "resume", c.name, "--yes")
}

// longAgo is a time before all inputs.
const longAgo = "2020-01-01T00:00:00Z"

// usesRedo reports whether a consumer repeats its inputs by `jobs redo`, and not by a seek.
func (c consumer) usesRedo() bool { return c.kind == "subscriber" || c.kind == "reactor" }

// planReplay returns the plan for repeating a consumer's inputs since a time.
func (s *system) planReplay(t *testing.T, c consumer, since string) harness.Plan {
	t.Helper()
	if c.usesRedo() {
		return s.jobs().Plan(t, "redo", c.name, "--from", since)
	}

	seek := []string{"consumer", "seek", c.name, "--to", since}
	return harness.Plan{Text: s.must(t, seek...), Confirmation: append(seek, "--yes")}
}

// requestReplay confirms the plan of a replay. A seek needs a pause, and the redo of a reactor is refused during one.
func (s *system) requestReplay(t *testing.T, c consumer, since string) {
	t.Helper()
	s.must(t, s.planReplay(t, c, since).Confirmation...)
}

// replay makes a running consumer repeat its inputs since a time.
func (s *system) replay(t *testing.T, c consumer, since string) {
	t.Helper()
	if c.usesRedo() {
		s.requestReplay(t, c, since)
	} else {
		s.seek(t, c, since)
	}
}

// awaitHandled waits until a consumer has handled an input exactly want times. For a reactor it counts the commands,
// because the plan of a redo also calls the reactor's function.
func (s *system) awaitHandled(t *testing.T, c consumer, input string, want int) {
	t.Helper()
	if c != reactor {
		s.awaitCalls(t, c, input, want)
		s.requireCalls(t, c, input, want)
		return
	}

	poll.Eventually(t, harness.Timeout, fmt.Sprint(want, " commands are sent for ", input), func() error {
		commands, err := s.records(s.Topic("guest.commands"), c.name+"-"+input, "hotel.v1.Note")
		if err == nil && len(commands) != want {
			return fmt.Errorf("%d were sent", len(commands))
		}

		return err
	})
}

// repeats returns a pattern for the plan of a replay of count inputs.
func repeats(c consumer, count int) string {
	if c.usesRedo() {
		return fmt.Sprintf(`The plan has %d jobs?\.`, count)
	}

	return fmt.Sprintf(`again: (at most )?%d\. Skipped: (at most )?0\.`, count)
}

// timeOf returns the time at which the booking of an input was recorded.
func (s *system) timeOf(t *testing.T, input string) string {
	var history struct {
		Items []struct{ RecordedTime string }
	}
	poll.Eventually(t, harness.Timeout, "the history has the booking", func() error {
		decode := func(body []byte) error { return json.Unmarshal(body, &history) }
		return s.Get(t.Context(), "/v1/bookings/"+input+"/events", decode)
	})
	require.NotEmpty(t, history.Items)
	return history.Items[0].RecordedTime
}

func TestRefusedSeeksChangeNothing(t *testing.T) {
	s := newSystem(t)
	s.feed("one")
	s.awaitDone(t, "one")

	refuses := func(t *testing.T, reason string, args ...string) {
		t.Helper()
		result := s.run(t, append([]string{"consumer", "seek", "--yes"}, args...)...)
		assert.NotZero(t, result.Code)
		assert.Contains(t, result.Stderr, reason)
	}
	refuses(t, subscriber.name, "mials", "--to", "start")
	forEach(t, nil, func(t *testing.T, c consumer) {
		if reason, isImmovable := immovable[c]; isImmovable {
			refuses(t, reason, c.name, "--to", "start")
			return
		}

		refuses(t, "is not paused", c.name, "--to", "end")
		s.must(t, "consumer", "pause", c.name)
		refuses(t, "a time with its zone", c.name, "--to", "2026-01-31 09:00")
		refuses(t, "in the future", c.name, "--to", time.Now().Add(time.Hour).Format(time.RFC3339))
		if c.usesRedo() {
			refuses(t, "jobs redo", c.name, "--to", "start")
		}

		assert.Contains(t, s.planReplay(t, c, longAgo).Text, "Nothing has been changed")
		s.must(t, "consumer", "resume", c.name)
	})

	s.feed("two")
	s.awaitDone(t, "one", "two")
	forEach(t, immovable, func(t *testing.T, c consumer) { s.awaitHandled(t, c, "one", 1) })
}

func TestSeekForward(t *testing.T) {
	s := newSystem(t)
	s.pauseAll()
	s.feed("unwanted")

	forEach(t, immovable, func(t *testing.T, c consumer) {
		plan := s.must(t, "consumer", "seek", c.name, "--to", "end")
		assert.Regexp(t, `again: (at most )?0\. Skipped: (at most )?1\.`, plan)
		s.must(t, "consumer", "seek", c.name, "--to", "end", "--yes")
	})

	s.resumeAll()
	s.feed("wanted")
	s.awaitDone(t, "wanted")
	forEach(t, immovable, func(t *testing.T, c consumer) { s.requireNoEffect(t, c, "unwanted") })
}

func TestASeekExecutesOnlyTheConfirmedPlan(t *testing.T) {
	s := newSystem(t)
	s.functions.behave(projection.name, succeed)
	s.functions.behave("dead", deadLetter)
	s.feed("dead")
	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
	})
	s.pauseAll()

	var confirmations sync.Map
	plan := func(input string) {
		s.feed(input)
		forEach(t, immovable, func(t *testing.T, c consumer) {
			printed := s.must(t, "consumer", "seek", c.name, "--to", "end")
			assert.Contains(t, printed, "stay as they are: 1", "the dead letter is before the new position")
			_, confirmation, _ := strings.Cut(printed, "--confirm ")
			confirmations.Store(c.name+input, strings.TrimSpace(confirmation))
		})
	}
	plan("unwanted")
	plan("wanted")

	forEach(t, immovable, func(t *testing.T, c consumer) {
		confirm := func(input string) harness.Result {
			confirmation, _ := confirmations.Load(c.name + input)
			return s.run(t, "consumer", "seek", c.name, "--to", "end", "--yes", "--confirm", confirmation.(string))
		}
		assert.Regexp(t, `Skipped: (at most )?1\.`, confirm("unwanted").Stdout)
		assert.Contains(t, confirm("unwanted").Stdout, "this request has changed nothing")
		assert.Contains(t, confirm("wanted").Stderr, "no longer do what its plan has said")
	})

	s.resumeAll()
	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.awaitEffects(t, c, "wanted", 1)
		s.requireNoEffect(t, c, "unwanted")
	})
}

// In a replay, a command has no second effect, even if it has changed.
func TestReplay(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("wrong", "a wrong text")
	for _, input := range []string{"early", "wrong", "unchanged"} {
		s.feed(input)
		s.awaitDone(t, input)
	}

	s.functions.behave("wrong", succeed)
	since := s.timeOf(t, "wrong")
	forEach(t, immovable, func(t *testing.T, c consumer) {
		assert.Regexp(t, repeats(c, 2), s.planReplay(t, c, since).Text)
		s.replay(t, c, since)
	})

	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.awaitHandled(t, c, "unchanged", 2)
		calls := s.functions.count(call{c.name, "early"})
		assert.Equal(t, 1, calls)
		if c == outbound {
			assert.Contains(t, s.awaitEffects(t, c, "wrong", 2)[1], succeed)
			return
		}

		// The handler of a subscriber must not be told that its changed command was carried out.
		if c == subscriber || c == retrying {
			dead := s.jobs().Await(t, 1, "--consumer", c.name, "--state", "dead")
			assert.Contains(t, dead[0].Error, "command_id_reused")
			s.jobs().Apply(t, "drop", "--consumer", c.name)
		}

		s.awaitIdle(t, c)
		s.awaitEffects(t, c, "unchanged", 1)
		s.awaitEffects(t, c, "wrong", 1)
	})
}

func TestACommandToADeletedStreamIsADeadLetter(t *testing.T) {
	s := newSystem(t)
	forEach(t, withoutCommands, func(t *testing.T, c consumer) {
		s.post(t, "/v1/guests/"+c.name+"-late/note", `{"text": "deleting"}`)
	})

	s.feed("late")
	s.feed("later")
	forEach(t, withoutCommands, func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
		s.awaitEffects(t, c, "later", 1)
		s.jobs().Apply(t, "drop", "--consumer", c.name)
		s.awaitIdle(t, c)
	})
}

func TestACommandThatIsReadAgainBringsNoErasedDataBack(t *testing.T) {
	s := newSystem(t)
	for _, c := range []consumer{reactor, subscriber, retrying, inbound} {
		s.must(t, "consumer", "pause", c.name)
	}

	s.functions.behave("eve", "personal second")
	s.feed("eve")
	forEach(t, withoutCommands, func(t *testing.T, c consumer) { s.seek(t, c, "end") })
	forEach(t, withoutCommands, func(t *testing.T, c consumer) {
		guest := c.name + "-eve"
		s.post(t, "/v1/guests/"+guest+"/note", `{"text": "personal first"}`)
		require.Contains(t, s.erase(t, guest), `"status":"complete"`)
		s.replay(t, c, longAgo)

		var history string
		poll.Eventually(t, harness.Timeout, "the erasure is repeated", func() error {
			history = string(s.Do(t, http.MethodGet, "/v1/guests/"+guest+"/events", "").Body)
			if strings.Count(history, "cqrsflow.v1.Forgotten") != 2 {
				return fmt.Errorf("the history is %s", history)
			}

			return nil
		})
		assert.NotContains(t, history, "personal second")
	})
}

// Anybody who may write to a commands topic can name a reactor's event as the cause of a record.
func TestAForgedCauseHasNoEffect(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("eve", "rejected")
	s.feed("eve")
	s.mustDrop(t, s.awaitDeadJob(t, reactor))
	s.awaitIdle(t, reactor)
	s.awaitCalls(t, retrying, "eve", 1)
	s.dropWaiting(t, retrying)
	s.awaitStatus(t, subscriber.name, "it has a dead letter", hasDeadLetter)
	s.jobs().Apply(t, "drop", "--consumer", subscriber.name)

	genuine, err := validate.ReadTopic(t.Context(), s.Target, s.Topic("guest.commands"))
	require.NoError(t, err)
	i := slices.IndexFunc(genuine, func(r validate.Record) bool { return r.Headers["cqrs-cause"] != "" })
	forged := &kgo.Record{Topic: s.Topic("guest.commands"), Key: []byte(genuine[i].Key), Value: []byte("garbage")}
	for _, name := range []string{"ce_id", "ce_type", "cqrs-cause"} {
		forged.Headers = append(forged.Headers, kgo.RecordHeader{Key: name, Value: []byte(genuine[i].Headers[name])})
	}

	require.NoError(t, s.kafka.ProduceSync(t.Context(), forged).FirstErr())
	s.awaitStatus(t, reactor.name, "it has a dead letter", hasDeadLetter)

	s.functions.behave("eve", succeed)
	s.restoreBackup()
	s.feed("later")
	s.awaitEffects(t, reactor, "later", 1)
	assert.Contains(t, s.awaitDeadJob(t, reactor).Error, "may be forged")
	s.requireNoEffect(t, reactor, "eve")
	assert.Regexp(t, `"status":"complete".*unverified-dead-letters`, s.erase(t, "eve"))

	s.jobs().Apply(t, "drop", "--consumer", reactor.name)
	s.awaitIdle(t, reactor)
}

func TestAReplaySendsTheCommandsThatWereSkipped(t *testing.T) {
	s := newSystem(t)
	s.pauseAll()
	s.feed("skipped")
	forEach(t, withoutCommands, func(t *testing.T, c consumer) {
		s.seek(t, c, "end")
		s.requireNoEffect(t, c, "skipped")

		plan := s.planReplay(t, c, longAgo).Text
		assert.Contains(t, plan, "in addition to the former one")
		s.replay(t, c, longAgo)
		s.awaitEffects(t, c, "skipped", 1)
		s.awaitIdle(t, c)
	})
}

// Somebody may have acted on the rejection.
func TestOnlyAnOperatorRetriesAReactorsRejectedCommand(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("settled", "rejected")
	s.feed("settled")
	assert.Regexp(t, `Note: rejected with the code unwanted$`, s.awaitDeadJob(t, reactor).Error)
	s.feed("later")
	s.awaitEffects(t, reactor, "later", 1)
	s.functions.behave("settled", succeed)

	redo := s.jobs().Plan(t, "redo", reactor.name, "--stream", "booking/settled", "--rejected")
	assert.Contains(t, redo.Text, "retry or drop that job")

	plan := s.planReplay(t, reactor, longAgo)
	assert.NotContains(t, plan.Text, "--repeat-rejected")
	s.must(t, plan.Confirmation...)
	s.awaitHandled(t, reactor, "later", 2)

	s.restoreBackup()
	s.feed("last")
	s.awaitEffects(t, reactor, "last", 1)
	assert.Regexp(t, `Note: rejected with the code unwanted$`, s.awaitDeadJob(t, reactor).Error)
	s.requireNoEffect(t, reactor, "settled")

	s.jobs().Apply(t, "retry", "--consumer", reactor.name)
	s.awaitEffects(t, reactor, "settled", 1)
	s.awaitIdle(t, reactor)
}

// A null value removes the job, which leaves the rejection as a release without such jobs has recorded it.
func TestAReactorRepeatsRejectionsWithoutJobsOnlyIfTheyAreConfirmed(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("settled", "rejected")
	s.feed("settled")
	job := s.awaitDeadJob(t, reactor)
	letter := record.DeadLetter{
		Cause:     wire.Cause{Reactor: reactor.name, Event: job.Cause},
		CommandID: job.CommandID,
		Stream:    job.Stream,
		Partition: job.Partition,
	}
	client, err := kgo.NewClient(append(s.kafka.Opts(), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	require.NoError(t, err)
	defer client.Close()
	require.NoError(t, client.ProduceSync(t.Context(), letter.Tombstone(s.Topic("guest.dead-letters"))).FirstErr())

	s.feed("later")
	s.awaitEffects(t, reactor, "later", 1)
	s.functions.behave("settled", succeed)
	s.awaitIdle(t, reactor)

	plan := s.planReplay(t, reactor, longAgo)
	require.Regexp(t, `booking/settled.*rejected`, plan.Text)
	s.must(t, plan.Confirmation...)
	s.awaitHandled(t, reactor, "later", 2)
	s.awaitIdle(t, reactor)
	s.requireNoEffect(t, reactor, "settled")

	s.jobs().Apply(t, "redo", reactor.name, "--stream", "booking/settled", "--rejected")
	s.awaitEffects(t, reactor, "settled", 1)
	s.awaitIdle(t, reactor)
	assert.Regexp(t, repeats(reactor, 2), s.planReplay(t, reactor, longAgo).Text)
}

// With a new command in front, the former one would get a new ID, and take effect again.
func TestARedoRefusesCommandsThatMayBeRenumbered(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("ada", "credit+bonus")
	s.feed("ada")
	s.awaitEffects(t, reactor, "ada", 2)
	s.awaitIdle(t, reactor)
	plan := func() string { return s.jobs().Plan(t, "redo", reactor.name, "--stream", "booking/ada").Text }
	assert.NotContains(t, plan(), "The plan has no jobs", "each command has had its effect")

	s.functions.behave("ada", "fee+credit+bonus")
	assert.Contains(t, plan(), "may have renumbered them")
}

func TestAReplayLeavesDeadLetters(t *testing.T) {
	s := newSystem(t)
	s.functions.behave(projection.name, succeed)
	s.functions.behave("dead", deadLetter)
	s.feed("dead")
	s.feed("done")
	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.awaitEffects(t, c, "done", 1)
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
	})

	s.functions.behave("dead", succeed)
	forEach(t, immovable, func(t *testing.T, c consumer) {
		assert.Regexp(t, `stay as they are: 1|booking/dead/.*dead`, s.planReplay(t, c, longAgo).Text)
		s.replay(t, c, longAgo)
	})

	s.feed("later")
	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.awaitEffects(t, c, "later", 1)
		s.awaitStatus(t, c.name, "it has read all", func(got status) bool { return got.Lag == 0 && hasDeadLetter(got) })
		calls := s.functions.count(call{c.name, "dead"})
		assert.Equal(t, 1, calls)

		s.jobs().Apply(t, "retry", "--consumer", c.name)
		s.awaitEffects(t, c, "dead", 1)
		s.awaitIdle(t, c)
	})
}

func TestADroppedInputStaysDropped(t *testing.T) {
	s := newSystem(t)
	s.functions.behave(projection.name, succeed)
	s.functions.behave("dropped", deadLetter)
	s.feed("dropped")
	s.feed("done")
	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.awaitEffects(t, c, "done", 1)
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
		s.jobs().Apply(t, "drop", "--consumer", c.name)
		s.awaitIdle(t, c)
	})

	s.functions.behave("dropped", succeed)
	replayAll := func(marker string) {
		forEach(t, immovable, func(t *testing.T, c consumer) {
			assert.Regexp(t, `stay dropped|booking/dropped/.*dropped`, s.planReplay(t, c, longAgo).Text)
			s.replay(t, c, longAgo)
		})

		s.feed(marker)
		forEach(t, immovable, func(t *testing.T, c consumer) {
			s.awaitEffects(t, c, marker, 1)
			s.awaitIdle(t, c)
			calls := s.functions.count(call{c.name, "dropped"})
			assert.Equal(t, 1, calls)
		})
	}
	replayAll("before-the-restore")
	s.restoreBackup()
	replayAll("after-the-restore")
}

// A backup has no digests for a log with personal fields, and no failed commands.
func TestAReplayAfterARestore(t *testing.T) {
	s := newSystem(t)
	s.feed("older")
	s.awaitDone(t, "older")
	s.feed("newer")
	s.awaitDone(t, "newer")
	since := s.timeOf(t, "newer")
	s.restoreBackup()

	forEach(t, immovable, func(t *testing.T, c consumer) {
		assert.Regexp(t, repeats(c, 1), s.planReplay(t, c, since).Text)
	})

	forEach(t, withoutCommands, func(t *testing.T, c consumer) {
		s.replay(t, c, since)
		if c == reactor {
			s.awaitHandled(t, c, "newer", 1) // A backup has no commands.
		} else {
			s.awaitHandled(t, c, "newer", 2)
		}

		s.awaitIdle(t, c)
		s.awaitEffects(t, c, "newer", 1)
	})
}

// Without a digest, the processor cannot tell a correction from a duplicate.
func TestAnInboundCorrectionAfterARestoreIsNotLost(t *testing.T) {
	s := newSystem(t)
	write := func(text string) {
		s.functions.behave("paid", text)
		record := &kgo.Record{Topic: inboundTopic, Key: []byte("paid"), Value: []byte("id=p-1")}
		require.NoError(t, s.kafka.ProduceSync(t.Context(), record).FirstErr())
	}
	write("the original text")
	s.awaitEffects(t, inbound, "paid", 1)
	s.awaitIdle(t, inbound)
	s.restoreBackup()

	write("the corrected text")
	s.awaitStatus(t, inbound.name, "it has a dead letter", hasDeadLetter)
	assert.Contains(t, s.awaitDeadJob(t, inbound).Error, "a correction needs a new ID")
	s.awaitEffects(t, inbound, "paid", 1)
}

func TestWaitingEventsCanBeSkippedOrDropped(t *testing.T) {
	s := newSystem(t)
	s.functions.behave(retrying.name, unavailable)
	feedWaiting := func(inputs ...string) {
		for _, input := range inputs {
			s.feed(input)
		}

		s.awaitStatus(t, retrying.name, "the events wait", func(got status) bool { return got.Waiting == len(inputs) })
	}

	feedWaiting("skipped-1", "skipped-2")
	assert.Contains(t, s.must(t, "consumer", "seek", retrying.name, "--to", "end"), "Skipped: 2.")
	s.seek(t, retrying, "end")
	s.awaitIdle(t, retrying)

	feedWaiting("dropped-1", "dropped-2")
	refused := s.drop(t, s.awaitJobs(t, retrying, jobs.Waiting, 2)[0])
	assert.Equal(t, 1, refused.Code)
	assert.Contains(t, refused.Stdout+refused.Stderr, "consumer pause "+retrying.name)
	assert.Equal(t, 2, s.dropWaiting(t, retrying))
	s.awaitIdle(t, retrying)

	s.functions.behave(retrying.name, succeed)
	s.feed("wanted")
	s.awaitEffects(t, retrying, "wanted", 1)
	s.requireNoEffect(t, retrying, "skipped-1")
	s.requireNoEffect(t, retrying, "dropped-2")
}

// A process that was frozen in the middle of a call cannot store its progress over a seek or a redo.
func TestAFrozenOwnerCannotUndoASeek(t *testing.T) {
	s := newSystem(t)
	s.feed("first")
	s.awaitDone(t, "first")

	s.functions.behave("second", hang)
	s.functions.behave(projection.name, succeed)
	s.feed("second")
	forEach(t, immovable, func(t *testing.T, c consumer) { s.awaitCalls(t, c, "second", 1) })
	frozen := s.process
	require.NoError(t, frozen.Freeze())
	s.functions.behave("second", succeed)

	s.API = "http://" + harness.FreeAddr(t)
	s.Ops = "http://" + harness.FreeAddr(t)
	s.Settings = append(s.Settings, "CQRSFLOW_SERVER="+s.API, "CQRSFLOW_OPS_URL="+s.Ops)
	s.start()
	forEach(t, immovable, func(t *testing.T, c consumer) {
		assert.Equal(t, http.StatusOK, s.Do(t, http.MethodPost, "/v1/pipeline/"+c.name+"/pause", "").Status)
	})
	forEach(t, immovable, func(t *testing.T, c consumer) { s.must(t, "consumer", "pause", c.name) })
	s.feed("third")
	forEach(t, immovable, func(t *testing.T, c consumer) {
		if c.usesRedo() {
			s.must(t, "consumer", "seek", c.name, "--to", "end", "--yes")
		} else {
			s.requestReplay(t, c, longAgo)
		}

		if c.kind == "subscriber" {
			s.jobs().Apply(t, "redo", c.name, "--stream", "booking/first")
		}
	})

	// An orderly stop stores everything that the process still has.
	require.NoError(t, frozen.Thaw())
	frozen.Terminate(t)

	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.must(t, "consumer", "resume", c.name)
		if c != reactor {
			s.awaitCalls(t, c, "first", 2)
		}

		s.awaitIdle(t, c)
		if c.usesRedo() {
			s.requireCalls(t, c, "third", 0)
		}
	})
}
