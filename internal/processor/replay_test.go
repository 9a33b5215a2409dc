package processor

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/cause"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/publish"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/signature"
	"github.com/cqrsflow/cqrsflow/topology"
)

// replayEnv is a processor that verifies signatures.
type replayEnv struct {
	*testEnv
	t        *testing.T
	keys     *signature.Keyring
	commands *publish.Publisher
	change   func(*Config)
	stop     func()
	// sourceTime is the recorded time of the event that causes all commands.
	sourceTime time.Time
}

func newReplayEnv(t *testing.T, change func(*Config)) *replayEnv {
	e := &replayEnv{testEnv: newTestEnv(t, 1), t: t, change: change, sourceTime: time.Now()}
	e.keys = keyring(t, "k:"+base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32))))
	e.commands = e.publisher()
	e.stop = func() {}
	e.failOver()
	return e
}

// failOver replaces the processor by one that has to rebuild its store from the log.
func (e *replayEnv) failOver() {
	e.stop()
	_, e.stop = e.startProcessor(func(c *Config) {
		c.Dir = e.t.TempDir()
		c.Principals = e.keys
		if e.change != nil {
			e.change(c)
		}
	})
}

// caused returns an unsigned command of a reactor to the account alice.
func (e *replayEnv) caused(id, operation string, mark wire.Replay) wire.Command {
	c := command("alice", operation)
	c.ID = id
	c.After = e.sourceTime
	c.Replay = mark
	c.Cause = wire.Cause{Reactor: "payments", Event: event.Position{Aggregate: "account", Offset: 7}, Count: 1}
	return c
}

var reactorService = principal.Principal{Kind: principal.Service, ID: wire.ReactorService}

func (e *replayEnv) sendAs(sender principal.Principal, c wire.Command, n int) wire.Outcome {
	e.t.Helper()
	return e.do(e.commands, signed(e.t, e.keys, sender, time.Now(), c, amount(n)), amount(n))
}

func (e *replayEnv) react(id, operation string, n int, mark wire.Replay) wire.Outcome {
	e.t.Helper()
	return e.sendAs(reactorService, e.caused(id, operation, mark), n)
}

func (e *replayEnv) deposit(n int) wire.Outcome {
	e.t.Helper()
	return e.sendAs(ada, command("alice", "deposit"), n)
}

// deadLetters returns the current dead letters.
func (e *replayEnv) deadLetters() (letters []record.DeadLetter) {
	byKey := map[string]record.DeadLetter{}
	for _, rec := range e.committedRecords(topology.TopicsOf("", "account").DeadLetters) {
		delete(byKey, string(rec.Key))
		if rec.Value != nil {
			letter, err := record.ParseDeadLetter(rec, "account")
			require.NoError(e.t, err)
			byKey[string(rec.Key)] = letter
		}
	}

	for _, letter := range byKey {
		letters = append(letters, letter)
	}

	return letters
}

func requireHeld(t *testing.T, want wire.Hold, got wire.Outcome) {
	t.Helper()
	require.Equal(t, wire.CodeHeld, got.Code, "%+v", got)
	require.Equal(t, want, got.Hold, got.Message)
	require.Empty(t, got.Events)
}

func requireNewEffect(t *testing.T, got wire.Outcome) {
	t.Helper()
	require.Equal(t, event.Accepted, got.Kind, got.Message)
	require.False(t, got.Replayed)
}

func requireRepetition(t *testing.T, got wire.Outcome) {
	t.Helper()
	require.Equal(t, event.Accepted, got.Kind, got.Message)
	require.True(t, got.Replayed)
}

var sendMissing = wire.NewReplay(true)

func TestAReplayDoesNotCarryOutARejectedCommand(t *testing.T) {
	e := newReplayEnv(t, nil)
	require.Equal(t, event.Rejected, e.react("debit", "withdraw", 70, 0).Kind)
	e.deposit(100)

	requireHeld(t, wire.HoldFailed, e.react("debit", "withdraw", 70, sendMissing))
	e.failOver()
	requireHeld(t, wire.HoldFailed, e.react("debit", "withdraw", 70, sendMissing))

	letters := e.deadLetters()
	require.Len(t, letters, 1)
	assert.False(t, letters[0].Automatic)
	assert.Equal(t, wire.HoldFailed, letters[0].Hold)

	applied := sendMissing.Release(wire.HoldFailed)
	requireNewEffect(t, e.react("debit", "withdraw", 70, applied))
	requireRepetition(t, e.react("debit", "withdraw", 70, applied))
	assert.Empty(t, e.deadLetters())
}

func TestAFailureDoesNotHoldAnOrdinaryRetry(t *testing.T) {
	e := newReplayEnv(t, nil)
	require.Equal(t, event.Rejected, e.react("debit", "withdraw", 70, 0).Kind)
	e.deposit(100)

	requireNewEffect(t, e.react("debit", "withdraw", 70, 0))
}

func TestACommandIsCorrectedOnce(t *testing.T) {
	e := newReplayEnv(t, nil)
	applied := wire.Replayed.Release(wire.HoldDifferent)
	requireNewEffect(t, e.react("credit", "deposit", 5, 0))
	requireRepetition(t, e.react("credit", "deposit", 5, applied))
	requireHeld(t, wire.HoldDifferent, e.react("credit", "deposit", 6, sendMissing))

	requireNewEffect(t, e.react("credit", "deposit", 6, applied))
	e.failOver()
	requireRepetition(t, e.react("credit", "deposit", 6, wire.Replayed))
	requireHeld(t, wire.HoldCorrected, e.react("credit", "deposit", 7, applied))
	requireHeld(t, wire.HoldCorrected, e.react("credit", "deposit", 7, applied.Release(wire.HoldCorrected)))

	outsideReplay := e.react("credit", "deposit", 7, 0)
	assert.Equal(t, wire.CodeCommandIDReused, outsideReplay.Code)
	assert.Equal(t, wire.HoldCorrected, outsideReplay.Hold)
}

func TestTheOriginalOfACorrectionIsARepetition(t *testing.T) {
	e := newReplayEnv(t, nil)
	applied := wire.Replayed.Release(wire.HoldDifferent)
	original := e.react("credit", "deposit", 100, 0)
	correction := e.react("credit", "deposit", 120, applied)
	requireNewEffect(t, correction)

	requireRepetitions := func() {
		for _, mark := range []wire.Replay{0, wire.Replayed, applied} {
			for n, first := range map[int]wire.Outcome{100: original, 120: correction} {
				got := e.react("credit", "deposit", n, mark)
				requireRepetition(t, got)
				assert.Equal(t, first.Events, got.Events)
			}
		}
	}
	requireRepetitions()
	e.failOver()
	requireRepetitions()
}

func TestACorrectionOutlastsItsOriginalInTheWindow(t *testing.T) {
	e := newReplayEnv(t, func(c *Config) {
		c.WindowCount = 4
		c.SignatureValid = time.Nanosecond
	})
	requireNewEffect(t, e.react("credit", "deposit", 100, 0))
	for range 5 {
		e.deposit(1)
	}

	requireNewEffect(t, e.react("credit", "deposit", 120, wire.Replayed.Release(wire.HoldDifferent)))
	for range 4 {
		e.deposit(1)
	}

	requireRepetition(t, e.react("credit", "deposit", 120, 0))
}

func TestAnotherTimeIsAnotherCommand(t *testing.T) {
	e := newReplayEnv(t, nil)
	c := e.caused("credit", "deposit", 0)
	c.Time = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	requireNewEffect(t, e.sendAs(reactorService, c, 5))

	c.Replay = wire.Replayed
	c.Time = c.Time.In(time.FixedZone("east", 3600))
	requireRepetition(t, e.sendAs(reactorService, c, 5))

	c.Time = c.Time.Add(time.Second)
	requireHeld(t, wire.HoldDifferent, e.sendAs(reactorService, c, 5))
}

func TestOnlyARecentCommandCountsAsMissing(t *testing.T) {
	e := newReplayEnv(t, nil)
	requireHeld(t, wire.HoldMissing, e.react("recent", "deposit", 5, wire.Replayed))
	requireNewEffect(t, e.react("recent", "deposit", 5, sendMissing))

	e.sourceTime = time.Now().Add(-25 * time.Hour)
	requireHeld(t, wire.HoldUnknown, e.react("old", "deposit", 5, sendMissing))
	requireNewEffect(t, e.react("old", "deposit", 5, sendMissing.Release(wire.HoldUnknown)))
}

func TestACommandThatHasLeftTheWindowIsNotMissing(t *testing.T) {
	e := newReplayEnv(t, func(c *Config) {
		c.WindowCount = 4
		c.SignatureValid = time.Nanosecond
	})
	requireNewEffect(t, e.react("credit", "deposit", 5, 0))
	for range 12 {
		e.deposit(1)
	}

	requireHeld(t, wire.HoldUnknown, e.react("credit", "deposit", 5, sendMissing))

	e.sourceTime = time.Now()
	requireNewEffect(t, e.react("later", "deposit", 5, sendMissing))
}

// The old release has sent one command to the stream, and the new one sends two.
func TestAnInsertedCommandDoesNotRepeatTheNextOne(t *testing.T) {
	e := newReplayEnv(t, nil)
	e.deposit(200)

	requireNewEffect(t, e.react("inserted", "withdraw", 70, 0))
	requireHeld(t, wire.HoldDifferent, e.react("inserted", "deposit", 1, sendMissing))
	e.failOver()
	requireHeld(t, wire.HoldDifferent, e.react(cause.IndexedID("inserted", 1), "withdraw", 70, sendMissing))

	requireNewEffect(t, e.react("invalid", "withdraw", 10, 0))
	require.Equal(t, event.Invalid, e.react("invalid", "deposit", -1, sendMissing).Kind)
	requireHeld(t, wire.HoldDifferent, e.react(cause.IndexedID("invalid", 1), "withdraw", 10, sendMissing))

	requireNewEffect(t, e.react("appended", "withdraw", 70, 0))
	requireRepetition(t, e.react("appended", "withdraw", 70, sendMissing))
	requireNewEffect(t, e.react(cause.IndexedID("appended", 1), "deposit", 1, sendMissing))
}

func TestTheSignatureCoversTheCause(t *testing.T) {
	e := newReplayEnv(t, nil)
	for name, alter := range map[string]func(*wire.Command){
		"event":       func(c *wire.Command) { c.Cause.Event.Offset++ },
		"time":        func(c *wire.Command) { c.After = c.After.Add(time.Second) },
		"source time": func(c *wire.Command) { c.SourceTime = time.Now() },
		"no mark":     func(c *wire.Command) { c.Replay = 0 },
		"release":     func(c *wire.Command) { c.Replay = sendMissing },
	} {
		c := signed(t, e.keys, reactorService, time.Now(), e.caused(name, "deposit", wire.Replayed), amount(5))
		alter(&c)
		assert.Equal(t, wire.CodePrincipalInvalid, e.do(e.commands, c, amount(5)).Code, name)
	}
}

func TestAForgedCauseReplacesNoDeadLetter(t *testing.T) {
	e := newReplayEnv(t, nil)
	require.True(t, e.react("genuine", "panic", 1, 0).DeadLettered)

	for _, operation := range []string{"panic", "deposit"} { // The first command fails, and the second is accepted.
		require.True(t, e.do(e.commands, e.caused("genuine", operation, 0), amount(1)).Unverified)
	}

	found := map[string]int{}
	for _, letter := range e.deadLetters() {
		assert.Equal(t, "genuine", letter.CommandID)
		found[fmt.Sprintf("unverified %t, automatic %t", letter.Unverified, letter.Automatic)]++
	}

	assert.Equal(t, map[string]int{"unverified false, automatic true": 1, "unverified true, automatic false": 1}, found)
}

func TestTheRetryOfAnAcceptedCommandIsNotDenied(t *testing.T) {
	authorizer := &fakeAuthorizer{decide: allowAll}
	e := newReplayEnv(t, func(c *Config) { c.Authorize = authorizer })
	first := command("alice", "deposit")
	first.ID = "first"
	e.sendAs(ada, first, 5)
	e.deposit(1)
	authorizer.setDecision(denyAll)

	retried := e.sendAs(ada, first, 5)
	requireRepetition(t, retried)
	assert.True(t, retried.Restricted)
	assert.EqualValues(t, 1, retried.Version)
	assert.Len(t, retried.Events, 1)
	assert.Nil(t, retried.State)

	assert.Equal(t, event.Denied, e.sendAs(ada, first, 6).Kind, "another command with the same ID")
	assert.Equal(t, event.Denied, e.sendAs(bob, first, 5).Kind, "another sender")
	expired := signed(t, e.keys, ada, time.Now().Add(-time.Hour), first, amount(5))
	assert.Equal(t, event.Denied, e.do(e.commands, expired, amount(5)).Kind, "an expired signature")
}

// The signature of a repetition can be valid after the accepted command has left the window.
func TestACopyOfARepetitionHasNoEffect(t *testing.T) {
	e := newReplayEnv(t, func(c *Config) {
		c.WindowCount = 4
		c.SignatureValid = time.Nanosecond
	})
	credit := command("alice", "deposit")
	credit.ID = "credit"
	e.sendAs(ada, credit, 5)
	for range 5 {
		e.deposit(1)
	}

	captured := signed(t, e.keys, ada, time.Now(), credit, amount(5))
	requireRepetition(t, e.do(e.commands, captured, amount(5)))
	for range 4 {
		e.deposit(1)
	}

	assert.Equal(t, wire.CodePrincipalInvalid, e.do(e.commands, captured, amount(5)).Code)
}

func TestAFailedCorrectionDoesNotHideTheFirstEffect(t *testing.T) {
	e := newReplayEnv(t, nil)
	e.deposit(10)
	requireNewEffect(t, e.react("debit", "withdraw", 5, 0))

	rejected := e.react("debit", "withdraw", 50, wire.Replayed.Release(wire.HoldDifferent))
	assert.Equal(t, event.Rejected, rejected.Kind)
	assert.Equal(t, wire.HoldUnknown, rejected.Hold)
}

func TestACauseWithAServiceKeyIsUnverified(t *testing.T) {
	e := newReplayEnv(t, nil)
	forged := e.caused("forged", "deposit", 0)
	forged.Auth = "v1;service-key=any;expires=1;mac=x"

	assert.True(t, e.do(e.commands, forged, amount(1)).Unverified)
	assert.Empty(t, e.deadLetters())
}

func TestARejectedCommandStaysHeldAfterItWasApplied(t *testing.T) {
	for released, want := range map[wire.Hold]wire.Hold{
		wire.HoldDifferent: wire.HoldDifferent,
		wire.HoldMissing:   wire.HoldFailed,
	} {
		t.Run(released.String(), func(t *testing.T) {
			e := newReplayEnv(t, nil)
			e.deposit(10)
			if released == wire.HoldDifferent {
				requireNewEffect(t, e.react("debit", "withdraw", 5, 0))
			}

			resend := func(release wire.Hold) wire.Outcome {
				letters := e.deadLetters()
				require.Len(t, letters, 1)
				c := e.caused("debit", "withdraw", letters[0].Replay.Release(release))
				c.Cause = letters[0].Cause
				return e.sendAs(reactorService, c, 50)
			}
			requireHeld(t, released, e.react("debit", "withdraw", 50, wire.Replayed))
			require.Equal(t, event.Rejected, resend(released).Kind)

			letters := e.deadLetters()
			require.Len(t, letters, 1)
			assert.Equal(t, want, letters[0].Hold)
			assert.Contains(t, letters[0].Reason, "was rejected")
			assert.False(t, letters[0].Automatic)

			e.deposit(100)
			requireHeld(t, want, resend(0))
			requireNewEffect(t, resend(want))
			assert.Empty(t, e.deadLetters())
		})
	}
}

// A subscriber's handler gets a rejection only with wire.HoldFailed.
func TestAFailureTellsWhetherTheIDWasAcceptedBefore(t *testing.T) {
	e := newReplayEnv(t, nil)
	sendMalformed := func(mark wire.Replay) wire.Hold {
		body := []byte("{")
		c := signed(t, e.keys, reactorService, time.Now(), e.caused("c", "deposit", mark), body)
		got := e.do(e.commands, c, body)
		require.Equal(t, event.Invalid, got.Kind)
		return got.Hold
	}
	assert.Equal(t, wire.HoldFailed, sendMalformed(0))
	requireNewEffect(t, e.react("c", "deposit", 1, 0))

	assert.Equal(t, wire.HoldUnknown, sendMalformed(wire.NewReplay(true)))
	assert.Equal(t, wire.HoldUnknown, sendMalformed(0))
}
