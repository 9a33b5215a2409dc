package processor

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// tearEnv is a testEnv with one partition, whose processors send their requests through an injector.
type tearEnv struct {
	*testEnv
	t        *testing.T
	client   *kgo.Client
	injector *tear.Injector
	repairs  atomic.Int32
}

func newTearEnv(t *testing.T, env *testEnv, options ...kgo.Opt) *tearEnv {
	client, err := kgo.NewClient(slices.Concat(env.kafka, options)...)
	require.NoError(t, err)
	t.Cleanup(client.Close)

	e := &tearEnv{testEnv: env, t: t, client: client, injector: tear.New(client)}
	env.kafka = slices.Concat(env.kafka, options, []kgo.Opt{e.injector.Option()})
	return e
}

func (e *tearEnv) countRepairs(cfg *Config) { cfg.Hooks.Repaired = func(string) { e.repairs.Add(1) } }

// abortIn tears the next transaction with events.
func (e *tearEnv) abortIn(topics ...string) <-chan error {
	return e.injector.Arm(tear.Plan{Matches: tear.Writing(accountTopics.Events), Aborts: tear.In(topics...)})
}

// runUntilTorn runs a processor that ends before it can notice a tear.
func (e *tearEnv) runUntilTorn(plan tear.Plan, change ...func(*Config)) {
	p, err := NewProcessor(e.config(change...))
	require.NoError(e.t, err)
	e.prepare(p)

	ctx, cancel := context.WithCancel(e.context(time.Minute))
	defer cancel()
	plan.Then = cancel
	done := e.injector.Arm(plan)
	require.NoError(e.t, p.Run(ctx))
	tear.Await(e.t, done)
}

// enqueue publishes a command without waiting for its outcome.
func (e *tearEnv) enqueue(cmd wire.Command, n int) {
	cmd.Aggregate = "account"
	rec := new(record.Encoder).Command(&cmd, accountTopics.Commands, 0, record.JSON, amount(n))
	require.NoError(e.t, e.client.ProduceSync(e.t.Context(), rec).FirstErr())
}

// answers describes the committed outcomes.
func (e *tearEnv) answers() (all []string) {
	for _, rec := range e.committedRecords(accountTopics.Outcomes) {
		outcome, err := record.ParseOutcome(rec, "account", nil)
		require.NoError(e.t, err)
		all = append(all, outcome.CommandID+" "+outcome.Kind.String())
	}

	return all
}

// The owners that continue after a tear.
const (
	sameOwner      = "running"
	restartedOwner = "restarted"
	replacedOwner  = "replaced"
)

// tearCase is one way to tear a transaction that writes to all kinds of topics.
type tearCase struct {
	aborted     []string
	commitFails bool
	owner       string
	options     []kgo.Opt
}

var transactionParts = []string{
	accountTopics.Events, accountTopics.Outcomes, accountTopics.DeadLetters, accountTopics.Snapshots, tear.Offsets,
}

// firstProtocol makes clients use version 1 of the transaction protocol.
var firstProtocol = []kgo.Opt{kgo.MaxVersions(kversion.V3_9_0())}

func (c tearCase) String() string {
	topics := strings.ReplaceAll(strings.Join(c.aborted, "+"), "cqrsflow.account.", "")
	return fmt.Sprintf("%s,commitFails=%t,%s", topics, c.commitFails, c.owner)
}

// run tears the second of three transactions. The third one depends on the second, and begins at once.
func (c tearCase) run(t *testing.T) {
	e := newTearEnv(t, newTestEnv(t, 1), c.options...)
	e.snapshotsOnlyWithCommands = true
	failing := commandWithID("w", "panic", "dead")
	failing.Cause = wire.Cause{Reactor: "credits", Event: event.Position{Aggregate: "account"}, Count: 1}
	for _, id := range []string{"in-1", "in-2", "in-3"} {
		e.enqueue(commandWithID("w", "deposit", id), 50)
	}

	e.enqueue(commandWithID("w", "withdraw", "pay"), 150)
	e.enqueue(commandWithID("w", "withdraw", "refused"), 10)
	e.enqueue(failing, 0)
	e.enqueue(commandWithID("w", "withdraw", "pay-again"), 150)
	e.enqueue(commandWithID("w", "twice", "top-up"), 20)

	inThrees := func(cfg *Config) { cfg.BatchRecords, cfg.RoundEvents = 3, 1 }
	plan := tear.Plan{Aborts: tear.In(c.aborted...), CommitFails: c.commitFails}
	plan.Matches = func(_ string, partitions kadm.TopicsSet) bool { return len(partitions) == len(transactionParts)-1 }
	if c.owner == sameOwner {
		defer tear.Await(t, e.injector.Arm(plan))
	} else {
		e.runUntilTorn(plan, inThrees)
	}

	e.startProcessor(inThrees, func(cfg *Config) {
		if c.owner == replacedOwner {
			cfg.Instance, cfg.Dir = "successor", t.TempDir()
		}
	})
	retry := e.do(e.publisher(), commandWithID("w", "withdraw", "pay"), amount(150))
	assert.True(t, retry.Replayed, "the payment is recognized")
	assert.Equal(t, accountState{Balance: 40, Events: 6}, state(t, retry))
	assert.Len(t, e.events()["w"], 6)
	assert.Len(t, e.committedRecords(accountTopics.DeadLetters), 1)
	assert.Equal(t, []string{
		"in-1 accepted", "in-2 accepted", "in-3 accepted", "pay accepted", "refused rejected", "dead rejected",
		"pay-again rejected", "top-up accepted", "pay accepted",
	}, e.answers())
}

// TestEveryTearIsFinished has all combinations.
func TestATornTransactionIsFinished(t *testing.T) {
	t.Parallel()
	for _, part := range transactionParts {
		for _, c := range []tearCase{
			{aborted: []string{part}, owner: sameOwner},
			{aborted: []string{part}, owner: replacedOwner, commitFails: true, options: firstProtocol},
		} {
			t.Run(c.String(), c.run)
		}
	}
}

func TestAnIdleOwnerRepairsATornRepair(t *testing.T) {
	e := newTearEnv(t, newTestEnv(t, 1))
	var logs logtest.Lines
	e.startProcessor(e.countRepairs, func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(&logs, nil)) })
	e.abortIn(accountTopics.Events, accountTopics.Outcomes)
	e.abortIn(accountTopics.Events, tear.Offsets)
	last := e.abortIn(accountTopics.Events)

	e.enqueue(commandWithID("w", "twice", "only"), 5)
	tear.Await(t, last)
	poll.Until(t, "the third repair is reported", func() bool { return e.repairs.Load() == 3 })
	assert.Len(t, e.events()["w"], 2)
	assert.Equal(t, []string{"only accepted"}, e.answers())
	assert.Contains(t, logs.String(), `commands="only (offset 0)"`)
}

// With version 1 of the protocol, an aborted transaction has the producer of earlier committed ones.
func TestAnOrdinaryAbortIsNotRepaired(t *testing.T) {
	e := newTearEnv(t, newTestEnv(t, 1), firstProtocol...)
	e.startProcessor(e.countRepairs)
	commands := e.publisher()
	e.do(commands, command("w", "deposit"), amount(1))
	e.do(commands, command("w", "nothing"), amount(1))

	plan := tear.Plan{Matches: tear.Writing(accountTopics.Events), Aborts: tear.In(transactionParts...)}
	plan.CommitFails = true
	defer tear.Await(t, e.injector.Arm(plan))
	assert.Equal(t, int64(2), state(t, e.do(commands, command("w", "deposit"), amount(1))).Balance)
	assert.Zero(t, e.repairs.Load())
}

func TestATearThatCannotBeRepairedStopsThePartition(t *testing.T) {
	e := newTearEnv(t, newTestEnv(t, 1))
	e.enqueue(commandWithID("w", "twice", "pay"), 5)
	e.runUntilTorn(tear.Plan{Matches: tear.Writing(accountTopics.Events), Aborts: tear.In(accountTopics.Events)})

	var firstEvent kadm.Offsets
	firstEvent.AddOffset(accountTopics.Events, 0, 1, -1)
	_, err := kadm.NewClient(e.client).DeleteRecords(t.Context(), firstEvent)
	require.NoError(t, err)

	p, _ := e.startProcessor()
	halted := e.await(p, func(p Partition) bool { return p.State == stopped })
	assert.ErrorContains(t, halted.Err, "pay (offset 0)")
	assert.Empty(t, e.events(), "a part of a command must not be appended")
}

func TestAFollowerWaitsForTheRepair(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{accountTopics.Events, accountTopics.Outcomes} {
		t.Run(topic, func(t *testing.T) {
			e := newTearEnv(t, newTestEnv(t, 1))
			e.enqueue(commandWithID("w", "deposit", "pay"), 5)
			e.runUntilTorn(tear.Plan{Matches: tear.Writing(topic), Aborts: tear.In(topic)})

			f := e.manualFollower()
			require.ErrorIs(t, f.update(t.Context(), f.currentCut()), errAwaitsRepair)

			// The process must join without a warm store, or nobody would repair the log.
			e.startProcessor(e.following("successor"), f.asOwner())
			reused := e.do(e.publisher(), commandWithID("w", "deposit", "pay"), amount(6))
			assert.Equal(t, wire.CodeCommandIDReused, reused.Code)
		})
	}
}

func TestATornErasureStillErases(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{accountTopics.Events, accountTopics.Snapshots} {
		t.Run(topic, func(t *testing.T) {
			e := newErasureEnv(t)
			torn := newTearEnv(t, e.testEnv)
			e.start(t.TempDir(), func(cfg *Config) { cfg.RoundEvents = 1 })
			e.send("a", &hotelv1.Register{Name: "Lovelace"})
			e.awaitState("Lovelace", true)

			plan := tear.Plan{Matches: tear.Writing(topic), Aborts: tear.In(topic)}
			if topic == accountTopics.Snapshots { // The state is in the second transaction of a round.
				torn.injector.Arm(tear.Plan{Matches: plan.Matches, Aborts: tear.In()})
			}

			done := torn.injector.Arm(plan)
			e.send("a", &cqrsflowv1.Forget{})
			tear.Await(t, done)
			e.awaitState("Lovelace", false)
			assert.Len(t, e.events()["a"], 2)
		})
	}
}
