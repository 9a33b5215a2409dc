package processor

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// fakeExperiments implements Experiments.
type fakeExperiments struct {
	loaded chan struct{}
	// awaited is set by Loaded.
	awaited atomic.Bool
	// sticky contains the aggregate type of each sticky experiment.
	sticky sync.Map
}

// stickyExperiments returns loaded experiments on an aggregate type.
func stickyExperiments(aggregate string, ids ...string) *fakeExperiments {
	experiments := &fakeExperiments{loaded: make(chan struct{})}
	close(experiments.loaded)
	for _, id := range ids {
		experiments.sticky.Store(id, aggregate)
	}

	return experiments
}

func (e *fakeExperiments) Loaded() <-chan struct{} {
	e.awaited.Store(true)
	return e.loaded
}

func (e *fakeExperiments) IsSticky(aggregate, experiment string) bool {
	tested, _ := e.sticky.Load(experiment)
	return tested == aggregate
}

func (e *fakeExperiments) configure(cfg *Config) { cfg.Experiments = e }

// deposit deposits 1 with a variant header, and returns the assignment of the outcome.
func (l *testEnv) deposit(pub *publisher.KafkaTransport, stream, header string) (assignment string) {
	l.t.Helper()
	cmd := command(stream, "deposit")
	cmd.Variant = header
	outcome := l.do(pub, cmd, amount(1))
	require.Equal(l.t, event.Accepted, outcome.Kind, outcome.Message)
	return outcome.Variant
}

func TestAStreamKeepsItsVariantUntilTheExperimentStops(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ = withVariants()
	experiments := stickyExperiments("account", "bonus", "next")
	l.startProcessor(experiments.configure)
	pub := l.publisher()
	const adas = "bonus=double@ada"

	assert.Empty(t, l.deposit(pub, "a", ""), "before the first assignment")
	assert.Equal(t, adas, l.deposit(pub, "a", adas))
	assert.Equal(t, adas, l.deposit(pub, "a", ""), "without a header")
	assert.Equal(t, adas, l.deposit(pub, "a", "bonus=v1@bob"), "with another unit")
	assert.Equal(t, adas, l.deposit(pub, "a", "next=v1@ada"), "with another experiment")
	assert.Empty(t, l.deposit(pub, "b", ""), "another stream")

	rejected := l.do(pub, command("a", "withdraw"), amount(1))
	assert.Equal(t, "deposits_only", rejected.Code)
	assert.Equal(t, adas, rejected.Variant)
	assert.EqualValues(t, 1+4*2, state(t, rejected).Balance)

	experiments.sticky.Delete("bonus")
	assert.Empty(t, l.deposit(pub, "a", ""), "after the experiment has stopped")
	assert.Equal(t, "next=v1@ada", l.deposit(pub, "a", "next=v1@ada"))
	assert.Equal(t, "next=v1@ada", l.deposit(pub, "a", ""), "in the next experiment")
}

func TestAStreamKeepsAVariantThatHasFailedOnce(t *testing.T) {
	l := newTestEnv(t, 1)
	var fails atomic.Bool
	l.typ = accountType(accountVariant("flaky", func(c accountCommand, s accountState) ([]accountEvent, error) {
		if fails.Swap(false) {
			panic("out of paper")
		}

		return decideAccount(c, s)
	}))
	experiments := stickyExperiments("account", "bonus")
	_, stop := l.startProcessor(experiments.configure)
	pub := l.publisher()
	const adas = "bonus=flaky@ada"
	l.deposit(pub, "a", adas)
	fails.Store(true)
	assert.Empty(t, l.deposit(pub, "a", ""), "the default variant has decided")
	assert.Equal(t, adas, l.deposit(pub, "a", ""))

	fails.Store(true)
	l.deposit(pub, "a", "")
	stop()
	l.dir = t.TempDir()
	l.startProcessor(experiments.configure)
	assert.Equal(t, adas, l.deposit(pub, "a", ""), "after a restore from the log")
}

func TestAnUnsignedHeaderNeitherGivesNorChangesAnAssignment(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ = withVariants()
	keys := keyring(t, secret.GenerateText("a"))
	l.startProcessor(stickyExperiments("account", "bonus").configure, func(cfg *Config) { cfg.Principals = keys })
	signed := l.publisher(func(cfg *publisher.Config) { cfg.Sign = (&signature.Signer{Keys: keys, As: ada}).Sign })
	unsigned := l.publisher()

	l.deposit(unsigned, "a", "bonus=double@eve")
	assert.Empty(t, l.deposit(signed, "a", ""))

	l.deposit(signed, "a", "bonus=v1@ada")
	assert.Equal(t, "bonus=v1@ada", l.deposit(unsigned, "a", "bonus=double@eve"))
}

func TestNothingIsDecidedBeforeTheExperimentsAreLoaded(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ = withVariants()
	_, stop := l.startProcessor()
	pub := l.publisher()
	l.deposit(pub, "a", "bonus=double@ada")
	stop()

	experiments := &fakeExperiments{loaded: make(chan struct{})}
	waiting, stop := l.startProcessor(experiments.configure)
	poll.Until(t, "the processor waits for the experiments", experiments.awaited.Load)
	_, err := pub.Do(l.context(time.Second), commandWithID("a", "deposit", "early"), "account", record.JSON, amount(1))
	require.Error(t, err, "the command must have no outcome yet")
	_, joined, _ := waiting.Status()
	assert.False(t, joined, "the processor must leave the partitions to other processes")
	stop() // must not wait for the experiments

	l.startProcessor(experiments.configure)
	experiments.sticky.Store("bonus", "account")
	close(experiments.loaded)
	l.deposit(pub, "b", "")
	assert.Equal(t, "bonus=double@ada", l.events()["a"][1].Variant)
}

// The events before the marker are deleted, so the assignment can only come from the snapshot.
func TestASnapshotContainsTheAssignment(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ = withVariants()
	experiments := stickyExperiments("account", "bonus")
	_, stop := l.startProcessor(frequentRounds, experiments.configure)
	pub := l.publisher()
	l.deposit(pub, "a", "bonus=double@ada")
	var marker cqrsflowv1.CheckpointMarker
	poll.Until(t, "a snapshot round has covered the stream", func() bool {
		l.deposit(pub, "other", "")
		for _, rec := range l.committedRecords(accountTopics.Snapshots) {
			if string(rec.Key) == record.MarkerKey {
				require.NoError(t, proto.Unmarshal(rec.Value, &marker))
			}
		}

		return marker.EventOffset > 0
	})
	stop()
	require.NoError(t, l.cluster.DeleteRecords(accountTopics.Events, 0, marker.EventOffset))

	l.dir = t.TempDir()
	l.startProcessor(experiments.configure)
	assert.Equal(t, "bonus=double@ada", l.deposit(pub, "a", ""))
}

// Random commands are compared with a model, while the partition moves between stores that have been built in
// different ways, and experiments stop.
func TestAssignmentsSurviveEveryKindOfRestore(t *testing.T) {
	t.Parallel()
	for name, inlineBytes := range map[string]int{"inline states": 1 << 10, "cached states": -1} {
		t.Run(name, func(t *testing.T) {
			l := newTestEnv(t, 1)
			l.typ = withVariants()
			experiments := stickyExperiments("account", "e0", "e1", "e2")
			configure := func(cfg *Config) {
				frequentRounds(cfg)
				experiments.configure(cfg)
				cfg.InlineBytes = inlineBytes
				cfg.SnapshotEvents = 3
			}
			pub := l.publisher()
			model := assignmentModel{
				experiments: experiments,
				latest:      map[string]string{},
				events:      map[string][]string{},
			}
			random := rand.New(rand.NewPCG(1, 2))
			serve := func(phase string, store func(*Config)) {
				_, stop := l.startProcessor(configure, store)
				defer stop()
				for range 25 {
					stream := "s" + strconv.Itoa(random.IntN(12))
					header := ""
					if random.IntN(3) == 0 { // e3 is never sticky
						variant := []string{"v1", "double"}[random.IntN(2)]
						header = fmt.Sprintf("e%d=%s@u%d", random.IntN(4), variant, random.IntN(100))
					}

					want := model.decide(stream, header)
					require.Equal(t, want, l.deposit(pub, stream, header), "%s: %s", phase, stream)
				}
			}
			firstStore := func(*Config) {}
			emptyStore := func(cfg *Config) { cfg.Dir = t.TempDir() }
			follower := l.manualFollower(configure)

			serve("a new store", firstStore)
			follower.catchUp()
			serve("the same store", firstStore)
			serve("a store from the snapshots", emptyStore)
			experiments.sticky.Delete("e0")
			serve("a store that is behind", firstStore)
			follower.catchUp()
			serve("the store of a follower", follower.asOwner())
			experiments.sticky.Delete("e1")
			l.typ.Version++ // makes all stores and snapshots unusable
			serve("a store from the events", firstStore)

			for stream, events := range l.events() {
				for i := range events {
					assert.Equal(t, model.events[string(stream)][i], events[i].Variant, "%s/%d", stream, i+1)
				}
			}
		})
	}
}

// assignmentModel predicts the assignments of accepted commands.
type assignmentModel struct {
	experiments Experiments
	// latest is the latest assignment of each stream, and events has the assignment of each of its events.
	latest map[string]string
	events map[string][]string
}

func (m *assignmentModel) decide(stream, header string) (assignment string) {
	assignment = header
	if experiment, _, _ := strings.Cut(m.latest[stream], "="); m.experiments.IsSticky("account", experiment) {
		assignment = m.latest[stream]
	}

	m.latest[stream] = cmp.Or(assignment, m.latest[stream])
	m.events[stream] = append(m.events[stream], assignment)
	return assignment
}

// newClassEnvWithVariants returns a classEnv whose pupils have the variant "loud", which writes addresses in upper
// case, and whose tallies have the variant "tens", which counts in tens and panics at 20.
func newClassEnvWithVariants(t *testing.T) *classEnv {
	loud := func(_ decider.CommandInfo, _ *schoolv1.Student, cmd *schoolv1.JoinCourse) (decider.Events, error) {
		return decider.Events{&schoolv1.EmailChanged{Email: strings.ToUpper(cmd.Course)}}, nil
	}
	tens := func(_ decider.CommandInfo, s *schoolv1.Counter, _ *schoolv1.DrawNumber) (decider.Events, error) {
		if s.Last == 20 {
			panic("out of numbers")
		}

		return decider.Events{&schoolv1.NumberDrawn{Number: s.Last + 10}}, nil
	}
	types := []*aggregates.Type{
		new(*aggregates.MustTypeOf(pupils.With(
			decider.Transaction(script), decider.Variant("loud", decider.Handle(loud))))),
		new(*aggregates.MustTypeOf(tallies.With(decider.Variant("tens", decider.Handle(tens))))),
	}
	types[0].Tenanted, types[1].Tenanted = true, true
	types[0].Personal = false // The school's messages have marks, but these tests have no cipher.
	logs, err := aggregates.Logs(types)
	require.NoError(t, err)

	c := &classEnv{testEnv: newTestEnv(t, 1, kfake.SeedTopics(1, classTopics.All()...))}
	c.typ = logs[0]
	c.pub = c.publisher(func(cfg *publisher.Config) { cfg.Aggregates = []string{"class"} })
	return c
}

// assigned sends a command with a variant header. It returns the command's events, each as its stream, its value and
// its assignment.
func (c *classEnv) assigned(address, header string, body proto.Message) (events []string) {
	c.t.Helper()
	cmd, data := commandFor(address, "", body)
	cmd.Variant = header
	outcome, err := c.pub.Do(c.context(30*time.Second), cmd, cmd.Aggregate, record.Protobuf, data)
	require.NoError(c.t, err)
	require.Equal(c.t, event.Accepted, outcome.Kind, outcome.Message)

	var records []event.Envelope
	poll.Until(c.t, "the events are visible", func() bool {
		records = nil
		for _, rec := range c.committedRecords(classTopics.Events) {
			var e event.Envelope
			require.NoError(c.t, record.ParseEvent(rec, "class", nil, &e))
			if e.CausationID == outcome.CommandID {
				records = append(records, e)
			}
		}

		return len(records) == len(outcome.Events)
	})
	for _, e := range records {
		decoded, err := c.typ.Member(e.Aggregate).Codec.DecodeEvent(&e)
		require.NoError(c.t, err)
		var value any
		switch decoded := decoded.(type) {
		case *schoolv1.EmailChanged:
			value = decoded.Email
		case *schoolv1.NumberDrawn:
			value = decoded.Number
		}

		events = append(events, strings.TrimSpace(fmt.Sprintf("%s %v %s", e.Stream, value, e.Variant)))
	}

	return events
}

func TestEachStreamOfATransactionKeepsItsVariant(t *testing.T) {
	c := newClassEnvWithVariants(t)
	experiments := stickyExperiments("pupil", "voice")
	experiments.sticky.Store("count", "tally")
	_, stop := c.startProcessor(experiments.configure)
	transact := func(target, header, steps string) []string {
		return c.assigned(target, header, &schoolv1.Enrol{Course: steps})
	}
	c.assigned("acme/tally/n", "count=tens@n", &schoolv1.DrawNumber{})
	transact("acme/pupil/ada", "voice=loud@ada", "set ada a")
	transact("acme/pupil/bob", "voice=v1@bob", "set bob b")

	assert.Equal(t,
		[]string{"ada A voice=loud@ada", "bob b voice=v1@bob", "eve E voice=loud@ada", "m 1 voice=loud@ada"},
		transact("acme/pupil/ada", "", "set ada a; set bob b; set eve e; draw m"),
		"the target's variant decides for the streams of its type that have no assignment")
	assert.Equal(t,
		[]string{"eve e", "ada A voice=loud@ada", "n 20 count=tens@n"},
		transact("acme/pupil/eve", "", "set eve e; set ada a; draw n"),
		"eve has got no assignment from the transaction of ada")
	assert.Equal(t,
		[]string{"ada a", "n 21"},
		transact("acme/pupil/ada", "", "set ada a; draw n"),
		"if the variant of one step fails, the default variants decide all steps")
	assert.Equal(t, []string{"ada a"}, transact("globex/pupil/ada", "", "set ada a"), "another tenant")

	transact("acme/pupil/ada", "", "set joe j")
	stop()
	c.dir = t.TempDir()
	c.startProcessor(experiments.configure)
	assert.Equal(t,
		[]string{"joe j", "ada A voice=loud@ada", "bob b voice=v1@bob", "n 31 count=tens@n"},
		transact("acme/pupil/joe", "", "set joe j; set ada a; set bob b; draw n"),
		"after a restore from the log")
}
