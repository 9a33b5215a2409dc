package processor

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// shortWindow returns a configuration with which each new accepted command ends an epoch of the deduplication window,
// because the clock then advances. That makes leaveWindow possible. Pass the same result to all processors of a test.
func shortWindow() func(*Config) {
	const epoch = 4 * time.Hour
	var ahead atomic.Int64
	return func(c *Config) {
		c.Clock.Shift = func(t time.Time) time.Time { return t.Add(time.Duration(ahead.Load())) }
		c.Hooks.Outcome = func(_ string, kind event.Kind, replayed bool) {
			if kind == event.Accepted && !replayed {
				ahead.Add(int64(epoch))
			}
		}
	}
}

// leaveWindow pushes all commands out of the deduplication window.
func (e *causedEnv) leaveWindow() {
	for range 12 {
		e.deposit(1)
	}
}

func TestAPermanentIDOutlastsTheWindow(t *testing.T) {
	e := newCausedEnv(t, shortWindow())
	requireNewEffect(t, e.react("once:credit", "deposit", 5))
	assert.False(t, e.react("once:credit", "deposit", 5).Uncompared)
	assert.Equal(t, wire.CodeCommandIDReused, e.react("once:credit", "deposit", 6).Code)
	requireNewEffect(t, e.react("ordinary", "deposit", 5))
	e.leaveWindow()

	for range 2 { // The second processor has only the events.
		late := e.react("once:credit", "withdraw", 1)
		requireRepetition(t, late)
		assert.True(t, late.Uncompared)
		assert.Equal(t, wire.UncomparedMessage, late.Message)
		require.Len(t, late.Events, 1)
		assert.EqualValues(t, 1, late.Events[0].Version)
		e.failOver()
	}

	requireNewEffect(t, e.react("ordinary", "deposit", 5))
	assert.Empty(t, e.deadLetters())
}

func TestAnotherTimeIsOtherContent(t *testing.T) {
	e := newCausedEnv(t, nil)
	c := e.caused("once:credit", "deposit")
	c.Time = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	requireNewEffect(t, e.sendAs(reactorService, c, 5))

	c.Time = c.Time.In(time.FixedZone("east", 3600))
	requireRepetition(t, e.sendAs(reactorService, c, 5))

	c.Time = c.Time.Add(time.Second)
	assert.Equal(t, wire.CodeCommandIDReused, e.sendAs(reactorService, c, 5).Code)
}

// The sender chooses the effective time, so neither the recorded time nor the deduplication window may depend on it.
func TestAnExtremeEffectiveTimeAffectsNoOtherCommand(t *testing.T) {
	e := newCausedEnv(t, nil)
	earliest := time.Date(1, 1, 1, 0, 0, 0, 1000, time.UTC)
	latest := time.Date(9999, 12, 31, 23, 59, 59, 999_999_000, time.UTC)

	var sent []wire.Command
	for i, at := range []time.Time{{}, earliest, latest, {}} {
		c := command("alice", "deposit")
		c.ID = fmt.Sprint("deposit-", i)
		c.Time = at
		outcome := e.sendAs(ada, c, 5)
		requireNewEffect(t, outcome)
		assert.WithinDuration(t, time.Now(), outcome.RecordedTime, time.Hour)
		sent = append(sent, c)
	}

	for range 2 { // The second processor has to read these times from the log.
		for _, c := range sent {
			requireRepetition(t, e.sendAs(ada, c, 5))
		}

		e.failOver()
	}

	assert.EqualValues(t, len(sent)+1, e.deposit(1).Version)
}

func TestAPermanentIDIsUsedUpOnlyByTheEventsOfItsSender(t *testing.T) {
	e := newCausedEnv(t, nil)
	require.Equal(t, event.Rejected, e.react("once:debit", "withdraw", 5).Kind)

	ofAnotherSender := command("alice", "deposit")
	ofAnotherSender.ID = "once:debit"
	requireNewEffect(t, e.sendAs(ada, ofAnotherSender, 5))
	requireNewEffect(t, e.react("once:debit", "withdraw", 5))
}

func TestACommandWithoutEventsIsDecidedAnewIfItIsReadAgain(t *testing.T) {
	e := newCausedEnv(t, nil)
	requireNewEffect(t, e.react("once:credit", "nothing", 0))
	requireRepetition(t, e.react("once:credit", "nothing", 0))

	repaired := e.caused("once:credit", "deposit")
	repaired.ReadAgain = true
	require.Len(t, e.sendAs(reactorService, repaired, 5).Events, 1)
	e.failOver()
	requireRepetition(t, e.sendAs(reactorService, repaired, 5))
}

func TestSnapshotsHaveThePermanentIDs(t *testing.T) {
	withShortWindow := shortWindow()
	e := newCausedEnv(t, func(c *Config) {
		withShortWindow(c)
		c.RoundEvents = 1
	})
	for owner := range 3 {
		requireNewEffect(t, e.react(fmt.Sprint("once:", owner), "deposit", 5))
		e.leaveWindow()
		e.awaitPermanentCount(owner + 1)
		e.failOver()
	}

	for owner := range 3 {
		requireRepetition(t, e.react(fmt.Sprint("once:", owner), "deposit", 5))
	}

	var pages []string
	for _, rec := range e.committedRecords(accountTopics.Snapshots) {
		if numbers, isPage := strings.CutPrefix(string(rec.Key), permanentKeyPrefix); isPage {
			pages = append(pages, numbers)
		}
	}

	assert.Equal(t, []string{"0-1", "1-2", "2-3"}, pages, "an owner that has read all events writes all IDs again")
}

// awaitPermanentCount waits until a snapshot round has covered a number of permanent IDs.
func (e *causedEnv) awaitPermanentCount(count int) {
	poll.Until(e.t, "a marker has the permanent IDs", func() bool {
		return slices.ContainsFunc(e.committedRecords(accountTopics.Snapshots), func(rec *kgo.Record) bool {
			var marker cqrsflowv1.CheckpointMarker
			isMarker := string(rec.Key) == record.MarkerKey && proto.Unmarshal(rec.Value, &marker) == nil
			return isMarker && marker.PermanentCount == int64(count)
		})
	})
}

func TestCommandsWithoutEffectDoNotShortenTheWindow(t *testing.T) {
	authorizer := &fakeAuthorizer{decide: allowAll}
	e := newCausedEnv(t, func(c *Config) { c.Authorize = authorizer })
	requireNewEffect(t, e.react("credit", "deposit", 5))
	for range 12 {
		authorizer.setDecision(denyAll)
		require.Equal(t, event.Denied, e.deposit(1).Kind)
		authorizer.setDecision(allowAll)
		require.Equal(t, event.Rejected, e.sendAs(bob, command("bob", "withdraw"), 1).Kind)
		requireRepetition(t, e.react("credit", "deposit", 5))
	}

	e.failOver()
	requireRepetition(t, e.react("credit", "deposit", 5))
}
