package processor

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/cleartext"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

// following configures a process that follows, with its own folder.
func (l *testEnv) following(instance string) func(*Config) {
	dir := l.t.TempDir()
	return func(cfg *Config) {
		cfg.Follow = true
		cfg.FollowInterval = 10 * time.Millisecond
		cfg.Instance = instance
		cfg.Dir = dir
		cfg.Cipher = cleartext.Cipher{}
	}
}

// manualFollower is a follower of partition 0 whose steps the test takes.
type manualFollower struct {
	*follower
	t testing.TB
}

func (l *testEnv) manualFollower(change ...func(*Config)) manualFollower {
	p, err := NewProcessor(l.config(append(change, l.following("follower"))...))
	require.NoError(l.t, err)
	f := newStandby(p).followerOf(topicPartition{topic: topology.TopicsOf("", l.typ.Name).Commands})
	l.t.Cleanup(p.admin.Close)
	l.t.Cleanup(p.stores.Close)
	l.t.Cleanup(f.closeStore)
	return manualFollower{follower: f, t: l.t}
}

// currentCut returns a cut at the end of the log.
func (f manualFollower) currentCut() (current *cut) {
	info, err := f.p.describe(f.t.Context(), f.typ)
	require.NoError(f.t, err)
	poll.Until(f.t, "no transaction is open", func() bool {
		current, err = f.p.observe(f.t.Context()).cutOf(f.topics, 0)
		return err == nil && !current.endsAtCommitted
	})
	current.info = info
	current.eventsID = info.ids[f.topics.Events]
	return current
}

func (f manualFollower) catchUp() { require.NoError(f.t, f.update(f.t.Context(), f.currentCut())) }

// asOwner closes the store, and returns the configuration of a process that uses it.
func (f manualFollower) asOwner() func(*Config) {
	f.closeStore()
	return func(cfg *Config) { cfg.Dir = f.p.cfg.Dir }
}

func commandWithID(stream, op, id string) wire.Command {
	c := command(stream, op)
	c.ID = id
	return c
}

func TestAFollowerLoadsOnlyWholeCommands(t *testing.T) {
	// Each case ends the cut within the records of the second command. The last record of each topic is a marker.
	for name, missing := range map[string]struct{ events, outcomes int64 }{
		"between its events": {events: 2},
		"before its outcome": {outcomes: 2},
		"before its events":  {events: 3},
	} {
		t.Run(name, func(t *testing.T) {
			l := newTestEnv(t, 1)
			_, stop := l.startProcessor()
			commands := l.publisher()
			l.do(commands, command("a", "deposit"), amount(1))
			second := commandWithID("a", "twice", "second")
			original := l.do(commands, second, amount(1))
			stop()

			f := l.manualFollower()
			within := f.currentCut()
			within.end[accountTopics.Events] -= missing.events
			within.end[accountTopics.Outcomes] -= missing.outcomes
			within.committed = 1
			within.endsAtCommitted = true
			require.NoError(t, f.update(t.Context(), within))
			assert.EqualValues(t, 1, f.part.cp.Events)

			l.startProcessor(f.asOwner())
			assert.Equal(t, original.Events, l.do(commands, second, amount(1)).Events)
			assert.NotEqual(t, event.Accepted, l.do(commands, second, amount(2)).Kind, "the same ID with another body")
		})
	}
}

func TestAFollowerSkipsCutsWithOpenTransactions(t *testing.T) {
	l := newTestEnv(t, 1)
	l.startProcessor()
	l.do(l.publisher(), command("a", "deposit"), amount(1))
	f := l.manualFollower()
	observe := func() *cut {
		next, err := f.p.observe(t.Context()).cutOf(f.topics, 0)
		require.NoError(t, err)
		f.onCut(next)
		return next
	}
	owner, err := kgo.NewClient(append(l.kafka, kgo.TransactionalID("owner"))...)
	require.NoError(t, err)
	defer owner.Close()
	begin := func() {
		require.NoError(t, owner.BeginTransaction())
		require.NoError(t, owner.ProduceSync(t.Context(), &kgo.Record{Topic: accountTopics.Events}).FirstErr())
	}

	begin()
	first := observe()
	observe()
	assert.True(t, first.endsAtCommitted)
	assert.Nil(t, f.mu.readable)

	require.NoError(t, owner.EndTransaction(t.Context(), kgo.TryAbort))
	begin()
	observe()
	assert.Same(t, first, f.mu.readable, "a busy owner always has an open transaction")
}

func TestAFollowerKeepsStreamsShort(t *testing.T) {
	l := newTestEnv(t, 1)
	l.startProcessor()
	commands := l.publisher()
	f := l.manualFollower()
	for range 3 {
		l.do(commands, command("a", "many"), amount(60))
		f.catchUp()
	}

	head, _, err := headOf(f.part.store, "a")
	require.NoError(t, err)
	assert.EqualValues(t, 180, head.Version)
	assert.EqualValues(t, 120, head.Snapshot)
}

func TestAFollowerMaintainsTheUniqueIndex(t *testing.T) {
	c := newClassEnv(t)
	c.startProcessor()
	f := c.manualFollower()
	for i, steps := range []string{"set ada x", "set ada y; set bob x", "set bob z; set eve x"} {
		c.expect("", "acme/pupil/ada", fmt.Sprint(i), &schoolv1.Enrol{Course: steps})
		f.catchUp()
	}

	require.NoError(t, f.part.store.WithRandomReads(func() error {
		claims, err := f.part.claimsSince("acme/pupil/eve", 0)
		require.NoError(t, err)
		candidates, err := f.part.store.Claimants(claims[0].Value)
		assert.Equal(t, []event.StreamKey{"acme/pupil/eve"}, candidates)
		return err
	}))
}

// Kafka loses an event that the follower has loaded, and the log grows again before the follower's next update.
func TestAFollowerDoesNotDecideOnLostEvents(t *testing.T) {
	l := newLossEnv(t)
	deposit := func() {
		_, stop := l.startProcessor()
		defer stop()
		l.do(l.publisher(), command("a", "deposit"), amount(1))
	}
	deposit()
	cutBack := l.backUp(accountTopics.Events)
	deposit()
	f := l.manualFollower()
	f.catchUp()

	cutBack()
	l.writeAborted(5)
	require.ErrorIs(t, f.update(t.Context(), f.currentCut()), errContradiction)

	owner, _ := l.startProcessor(f.asOwner())
	assert.Contains(t, l.awaitStopped(owner), "version 2 of stream a")
}

func TestErasureLeavesAFollowedStore(t *testing.T) {
	prepare := func(t *testing.T) (env *erasureEnv, f manualFollower, name string) {
		env = newErasureEnv(t)
		env.start(env.dir)
		f = env.manualFollower()
		name = rand.Text()
		env.send("a", &hotelv1.Register{Name: name})
		f.catchUp()
		poll.Until(t, "the first purge has written the name", func() bool { return filesContain(f.part.dir, name) })
		return env, f, name
	}

	t.Run("by the event", func(t *testing.T) {
		env, f, name := prepare(t)
		env.send("a", &cqrsflowv1.Forget{})
		f.catchUp()
		env.awaitGone(f.p.cfg.Dir, name)
	})
	t.Run("with the store, if that cannot be updated", func(t *testing.T) {
		_, f, name := prepare(t)
		require.NoError(t, f.updateUnlessLent(t.Context())) // there is no new cut
		f.closeStore()
		require.NoError(t, f.openStore(t.Context()))
		require.NoError(t, f.deleteIfStale(false, time.Now().Add(personal.UnusedStoreAge-time.Hour)))
		require.True(t, f.hasStore())

		require.NoError(t, f.deleteIfStale(false, time.Now().Add(personal.UnusedStoreAge)))
		assert.False(t, filesContain(f.p.cfg.Dir, name))
	})
}

// blockReads keeps followers and restores from reading the log, until the returned function is called. The counter is
// the number of requests for the members of the group.
func (l *testEnv) blockReads() (groupChecks *atomic.Int64, unblock func()) {
	unblocked := make(chan struct{})
	l.cluster.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if req.(*kmsg.FetchRequest).MaxWaitMillis == 0 {
			l.cluster.SleepControl(func() { <-unblocked })
		}

		return nil, nil, false
	})
	groupChecks = new(atomic.Int64)
	l.cluster.ControlKey(kmsg.DescribeGroups.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		groupChecks.Add(1)
		return nil, nil, false
	})
	unblock = sync.OnceFunc(func() { close(unblocked) })
	l.t.Cleanup(unblock)
	return groupChecks, unblock
}

func hasJoined(p *Processor) bool {
	_, joined, _ := p.Status()
	return joined
}

func TestAColdProcessStaysOutOfTheGroup(t *testing.T) {
	for _, until := range []string{"it is warm", "the group is empty"} {
		t.Run(until, func(t *testing.T) {
			l := newTestEnv(t, 1)
			_, stopOwner := l.startProcessor(l.following("owner"))
			commands := l.publisher()
			l.do(commands, command("a", "deposit"), amount(1))

			groupChecks, unblock := l.blockReads()
			cold, _ := l.startProcessor(l.following("cold"))
			poll.Until(t, "the process waits", func() bool { return groupChecks.Load() > 3 })
			assert.False(t, hasJoined(cold))
			assert.True(t, cold.IsWarmingUp())
			assert.Equal(t, []FollowedStore{{Aggregate: "account", Lag: 2}}, cold.FollowedStores())

			if until == "it is warm" {
				unblock()
			} else {
				stopOwner()
				checks := groupChecks.Load()
				poll.Until(t, "the owner has time to return", func() bool { return groupChecks.Load() > checks+3 })
			}

			poll.Until(t, "the process joins", func() bool { return hasJoined(cold) })
			unblock()
			stopOwner()
			assert.EqualValues(t, 2, state(t, l.do(commands, command("a", "deposit"), amount(1))).Balance)
		})
	}
}

func TestAProcessDoesNotWaitForItsDeadPredecessor(t *testing.T) {
	l := newTestEnv(t, 1)
	predecessor, _ := l.startProcessor(func(cfg *Config) {
		id := deadmembers.New("", "follower", "127.0.0.1:1").ClientID()
		cfg.Kafka = append(slices.Clone(cfg.Kafka), kgo.ClientID(id))
	})
	poll.Until(t, "the predecessor is a member", func() bool { return hasJoined(predecessor) })
	assert.True(t, newStandby(l.manualFollower().p).isAlone(t.Context()))
}

func TestRollingUpdatesWithFollowers(t *testing.T) {
	const partitions = 4
	l := newTestEnv(t, partitions)
	commands := l.publisher()
	configs := [2]func(*Config){l.following("first"), l.following("second")}
	twoWorkers := func(cfg *Config) { cfg.Workers = 2 }
	var sent []wire.Command
	send := func() {
		c := commandWithID(fmt.Sprint("s", len(sent)%10), "twice", fmt.Sprint(len(sent)))
		require.EqualValues(t, 2*(len(sent)/10+1), state(t, l.do(commands, c, amount(1))).Balance)
		sent = append(sent, c)
	}

	stops := [2]func(){func() {}, func() {}}
	for i, version := range []uint32{1, 1, 1, 1, 2, 2} {
		l.typ = accountType()
		l.typ.Version = version
		stops[i%2]()
		var p *Processor
		p, stops[i%2] = l.startProcessor(configs[i%2], twoWorkers, frequentRounds)
		poll.Until(t, "the new process owns its share", func() bool {
			send()
			owned, _, _ := p.Status()
			return len(owned) >= partitions/2
		})
	}

	for _, c := range sent {
		require.True(t, l.do(commands, c, amount(1)).Replayed, c.ID)
	}

	for _, config := range configs {
		spares, err := filepath.Glob(filepath.Join(l.config(config).Dir, "account", "*.1"))
		require.NoError(t, err)
		assert.Empty(t, spares, "workers must use the stores of the followers")
	}
}
