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
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
	"github.com/cqrsflow/cqrsflow/topology"
)

// causedEnv is a processor that verifies signatures.
type causedEnv struct {
	*testEnv
	t        *testing.T
	keys     *signature.Keyring
	commands *publisher.KafkaTransport
	change   func(*Config)
	stop     func()
	// sourceTime is the recorded time of the event that causes all commands.
	sourceTime time.Time
}

func newCausedEnv(t *testing.T, change func(*Config)) *causedEnv {
	e := &causedEnv{testEnv: newTestEnv(t, 1), t: t, change: change, sourceTime: time.Now()}
	e.keys = keyring(t, "k:"+base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32))))
	e.commands = e.publisher()
	e.stop = func() {}
	e.failOver()
	return e
}

// failOver replaces the processor by one that has to rebuild its store from the log.
func (e *causedEnv) failOver() {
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
func (e *causedEnv) caused(id, operation string) wire.Command {
	c := command("alice", operation)
	c.ID = id
	c.After = e.sourceTime
	c.Cause = wire.Cause{Reactor: "payments", Event: event.Position{Aggregate: "account", Offset: 7}, Count: 1}
	return c
}

var reactorService = principal.Principal{Kind: principal.Service, ID: wire.ReactorService}

func (e *causedEnv) sendAs(sender principal.Principal, c wire.Command, n int) wire.Outcome {
	e.t.Helper()
	return e.do(e.commands, signed(e.t, e.keys, sender, time.Now(), c, amount(n)), amount(n))
}

func (e *causedEnv) react(id, operation string, n int) wire.Outcome {
	e.t.Helper()
	return e.sendAs(reactorService, e.caused(id, operation), n)
}

func (e *causedEnv) deposit(n int) wire.Outcome {
	e.t.Helper()
	return e.sendAs(ada, command("alice", "deposit"), n)
}

// deadLetters returns the current dead letters.
func (e *causedEnv) deadLetters() (letters []record.DeadLetter) {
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

func TestTheSignatureCoversTheCause(t *testing.T) {
	e := newCausedEnv(t, nil)
	for name, alter := range map[string]func(*wire.Command){
		"event":       func(c *wire.Command) { c.Cause.Event.Offset++ },
		"time":        func(c *wire.Command) { c.After = c.After.Add(time.Second) },
		"source time": func(c *wire.Command) { c.SourceTime = time.Now() },
		"read again":  func(c *wire.Command) { c.ReadAgain = true },
	} {
		c := signed(t, e.keys, reactorService, time.Now(), e.caused(name, "deposit"), amount(5))
		alter(&c)
		assert.Equal(t, wire.CodePrincipalInvalid, e.do(e.commands, c, amount(5)).Code, name)
	}
}

func TestAForgedCauseReplacesNoDeadLetter(t *testing.T) {
	e := newCausedEnv(t, nil)
	require.True(t, e.react("genuine", "panic", 1).DeadLettered)

	for _, operation := range []string{"panic", "deposit"} { // The first command fails, and the second is accepted.
		require.True(t, e.do(e.commands, e.caused("genuine", operation), amount(1)).Unverified)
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
	e := newCausedEnv(t, func(c *Config) { c.Authorize = authorizer })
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
	e := newCausedEnv(t, shortWindow())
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

func TestACauseWithAServiceKeyIsUnverified(t *testing.T) {
	e := newCausedEnv(t, nil)
	forged := e.caused("forged", "deposit")
	forged.Auth = "v1;service-key=any;expires=1;mac=x"

	assert.True(t, e.do(e.commands, forged, amount(1)).Unverified)
	assert.Empty(t, e.deadLetters())
}
