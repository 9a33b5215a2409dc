//go:build integration || full

package contract_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// immovable contains what an operator is told about each consumer that a seek cannot move.
var immovable = exemptions{
	projection: "projection rebuild",
	list:       "projection rebuild",
	index:      "projection rebuild",
	deadline:   "has no position",
	schedule:   "schedule run",
}

// withoutCommands contains the consumers that a seek cannot move, or that send no commands.
var withoutCommands = func() exemptions {
	exempt := maps.Clone(immovable)
	exempt[outbound] = "it sends no commands"
	return exempt
}()

// seek pauses a consumer, moves it and resumes it.
func (s *system) seek(t *testing.T, c consumer, to string, flags ...string) {
	t.Helper()
	s.must(t, "consumer", "pause", c.name)
	s.must(t, append([]string{"consumer", "seek", c.name, "--to", to, "--yes"}, flags...)...)
	s.must(t, "consumer", "resume", c.name, "--yes")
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

		refuses(t, "is not paused", c.name, "--to", "start")
		s.must(t, "consumer", "pause", c.name)
		refuses(t, "a time with its zone", c.name, "--to", "2026-01-31 09:00")
		refuses(t, "in the future", c.name, "--to", time.Now().Add(time.Hour).Format(time.RFC3339))
		assert.Contains(t, s.must(t, "consumer", "seek", c.name, "--to", "start"), "Nothing has been changed")
		s.must(t, "consumer", "resume", c.name)
	})

	s.feed("two")
	s.awaitDone(t, "one", "two")
	forEach(t, immovable, func(t *testing.T, c consumer) {
		calls, _ := s.functions.count(call{c.name, "one"})
		assert.Equal(t, 1, calls)
	})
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
	s.awaitEffects(t, schedule, "unwanted", 1)
	s.feed("wanted")
	s.awaitDone(t, "wanted")
	forEach(t, immovable, func(t *testing.T, c consumer) { s.requireNoEffect(t, c, "unwanted") })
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
		plan := s.must(t, "consumer", "seek", c.name, "--to", since)
		assert.Regexp(t, `again: (at most )?2\. Skipped: (at most )?0\.`, plan)
		s.seek(t, c, since)
	})

	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.awaitCalls(t, c, "unchanged", 2)
		calls, _ := s.functions.count(call{c.name, "early"})
		assert.Equal(t, 1, calls)
		if c == outbound {
			assert.Contains(t, s.awaitEffects(t, c, "wrong", 2)[1], succeed)
			return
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

	s.feedTopics("late")
	s.feedTopics("later")
	forEach(t, withoutCommands, func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
		s.awaitEffects(t, c, "later", 1)
		s.must(t, "dead-letters", "drop", c.name, "all")
		s.awaitIdle(t, c)
	})
}

func TestACommandThatIsReadAgainBringsNoErasedDataBack(t *testing.T) {
	s := newSystem(t)
	for _, c := range []consumer{reactor, subscriber, retrying, inbound} {
		s.must(t, "consumer", "pause", c.name)
	}

	s.functions.behave("eve", "personal second")
	s.feedTopics("eve")
	forEach(t, withoutCommands, func(t *testing.T, c consumer) { s.seek(t, c, "end") })
	forEach(t, withoutCommands, func(t *testing.T, c consumer) {
		guest := c.name + "-eve"
		s.post(t, "/v1/guests/"+guest+"/note", `{"text": "personal first"}`)
		require.Contains(t, s.erase(t, guest), `"status":"complete"`)
		s.seek(t, c, "start")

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
	s.feedTopics("eve")
	s.awaitCalls(t, reactor, "eve", 1)
	s.awaitIdle(t, reactor)
	s.awaitCalls(t, retrying, "eve", 1)
	s.must(t, "dead-letters", "drop", retrying.name, "all", "--waiting")
	s.awaitStatus(t, subscriber.name, "it has a dead letter", hasDeadLetter)
	s.must(t, "dead-letters", "drop", subscriber.name, "all")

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
	s.feedTopics("later")
	s.awaitEffects(t, reactor, "later", 1)
	assert.Contains(t, s.must(t, "dead-letters", "list", reactor.name), "may be forged")
	s.requireNoEffect(t, reactor, "eve")
	assert.Regexp(t, `"status":"complete".*unverified-dead-letters`, s.erase(t, "eve"))

	s.must(t, "dead-letters", "drop", reactor.name, "all", "--unverified")
	s.awaitIdle(t, reactor)
}

func TestAReplaySendsTheCommandsThatWereSkipped(t *testing.T) {
	s := newSystem(t)
	s.pauseAll()
	s.feedTopics("skipped")
	forEach(t, withoutCommands, func(t *testing.T, c consumer) {
		s.seek(t, c, "end")
		s.requireNoEffect(t, c, "skipped")

		plan := s.must(t, "consumer", "seek", c.name, "--to", "start")
		assert.Contains(t, plan, "in addition to the former one")
		s.seek(t, c, "start")
		s.awaitEffects(t, c, "skipped", 1)
		s.awaitIdle(t, c)
	})
}

// Somebody may have acted on the rejection.
func TestAReactorRepeatsRejectedCommandsOnlyIfTheyAreConfirmed(t *testing.T) {
	s := newSystem(t)
	s.functions.behave("settled", "rejected")
	s.feedTopics("settled")
	s.awaitStatus(t, subscriber.name, "the rejection does not stop the partition", hasDeadLetter)
	s.feedTopics("later")
	s.awaitEffects(t, reactor, "later", 1)
	s.functions.behave("settled", succeed)
	s.seek(t, reactor, s.timeOf(t, "later"))

	s.must(t, "consumer", "pause", reactor.name)
	toStart := []string{"consumer", "seek", reactor.name, "--to", "start"}
	for _, flags := range [][]string{{"--yes"}, {"--yes", "--repeat-rejected", "0123456789ab"}} {
		assert.Contains(t, s.run(t, slices.Concat(toStart, flags)...).Stderr, "1 rejected commands")
	}

	plan := s.must(t, toStart...)
	require.Contains(t, plan, "guest/"+reactor.name+"-settled")
	s.requireNoEffect(t, reactor, "settled")
	s.seek(t, reactor, "start", strings.Fields(regexp.MustCompile(`--repeat-rejected \w+`).FindString(plan))...)
	s.awaitEffects(t, reactor, "settled", 1)
	assert.NotContains(t, s.must(t, toStart...), "--repeat-rejected")
}

func TestASeekLeavesDeadLetters(t *testing.T) {
	s := newSystem(t)
	s.functions.behave(projection.name, succeed)
	s.functions.behave("dead", deadLetter)
	s.feedTopics("dead")
	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
	})

	s.functions.behave("dead", succeed)
	forEach(t, immovable, func(t *testing.T, c consumer) {
		assert.Contains(t, s.must(t, "consumer", "seek", c.name, "--to", "start"), "stay as they are: 1")
		s.seek(t, c, "start")
	})

	s.feedTopics("later")
	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.awaitEffects(t, c, "later", 1)
		s.awaitStatus(t, c.name, "it has read all", func(got status) bool { return got.Lag == 0 && hasDeadLetter(got) })
		calls, _ := s.functions.count(call{c.name, "dead"})
		assert.Equal(t, 1, calls)

		s.must(t, "dead-letters", "retry", c.name)
		s.awaitEffects(t, c, "dead", 1)
		s.awaitIdle(t, c)
	})
}

func TestADroppedInputStaysDropped(t *testing.T) {
	s := newSystem(t)
	s.functions.behave(projection.name, succeed)
	s.functions.behave("dropped", deadLetter)
	s.feedTopics("dropped")
	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.awaitStatus(t, c.name, "it has a dead letter", hasDeadLetter)
		s.must(t, "dead-letters", "drop", c.name, "all")
		s.awaitIdle(t, c)
	})

	s.functions.behave("dropped", succeed)
	replayAll := func(marker string) {
		forEach(t, immovable, func(t *testing.T, c consumer) {
			assert.Contains(t, s.must(t, "consumer", "seek", c.name, "--to", "start"), "stay dropped")
			s.seek(t, c, "start")
		})

		s.feedTopics(marker)
		forEach(t, immovable, func(t *testing.T, c consumer) {
			s.awaitEffects(t, c, marker, 1)
			calls, _ := s.functions.count(call{c.name, "dropped"})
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
	s.pauseAll()

	forEach(t, immovable, func(t *testing.T, c consumer) {
		assert.Regexp(t, `again: (at most )?1\.`, s.must(t, "consumer", "seek", c.name, "--to", since))
	})

	forEach(t, withoutCommands, func(t *testing.T, c consumer) {
		s.seek(t, c, since)
		s.awaitCalls(t, c, "newer", 2)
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
	assert.Contains(t, s.must(t, "dead-letters", "list", inbound.name), "a correction needs a new ID")
	s.awaitEffects(t, inbound, "paid", 1)
}

func TestWaitingEventsCanBeSkippedOrDropped(t *testing.T) {
	s := newSystem(t)
	s.functions.behave(retrying.name, unavailable)
	feedWaiting := func(inputs ...string) {
		for _, input := range inputs {
			s.feedTopics(input)
		}

		s.awaitStatus(t, retrying.name, "the events wait", func(got status) bool { return got.Waiting == len(inputs) })
	}

	feedWaiting("skipped-1", "skipped-2")
	assert.Contains(t, s.must(t, "consumer", "seek", retrying.name, "--to", "end"), "Skipped: 2.")
	s.seek(t, retrying, "end")
	s.awaitIdle(t, retrying)

	feedWaiting("dropped-1", "dropped-2")
	assert.NotZero(t, s.run(t, "dead-letters", "drop", retrying.name, "all").Code, "they are no dead letters")
	assert.Contains(t, s.must(t, "dead-letters", "drop", retrying.name, "all", "--waiting"),
		"2 events dropped; that stops further attempts")
	s.awaitIdle(t, retrying)

	s.functions.behave(retrying.name, succeed)
	s.feedTopics("wanted")
	s.awaitEffects(t, retrying, "wanted", 1)
	s.requireNoEffect(t, retrying, "skipped-1")
	s.requireNoEffect(t, retrying, "dropped-2")
}

// A process that was frozen in the middle of a call cannot store its progress over a seek.
func TestAFrozenOwnerCannotUndoASeek(t *testing.T) {
	s := newSystem(t)
	s.feed("first")
	s.awaitDone(t, "first")

	s.functions.behave("second", hang)
	for _, c := range []consumer{projection, schedule} {
		s.functions.behave(c.name, succeed)
	}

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
	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.must(t, "consumer", "pause", c.name)
		s.must(t, "consumer", "seek", c.name, "--to", "start", "--yes")
	})

	// An orderly stop stores everything that the process still has.
	require.NoError(t, frozen.Thaw())
	frozen.Terminate(t)

	forEach(t, immovable, func(t *testing.T, c consumer) {
		s.must(t, "consumer", "resume", c.name)
		s.awaitCalls(t, c, "first", 2)
		s.awaitIdle(t, c)
	})
}
