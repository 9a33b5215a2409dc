package processor

import (
	"bytes"
	"context"
	"crypto/rand"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/cleartext"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// personalAccounts is an aggregate with a personal name. The country is not personal.
var personalAccounts = aggregates.MustTypeOf(decider.New[*hotelv1.Guest]("account",
	decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Guest, cmd *hotelv1.Register) (decider.Events, error) {
		return decider.Events{&hotelv1.Registered{Name: cmd.Name, Country: cmd.Country}}, nil
	}),
	decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Registered) {
		s.Name = e.Name
		s.Country = e.Country
	})))

// erasureEnv is a testEnv with one partition of personalAccounts.
type erasureEnv struct {
	*testEnv
	commands *publisher.KafkaTransport
}

func newErasureEnv(t *testing.T) *erasureEnv {
	env := newTestEnv(t, 1)
	env.typ = personalAccounts
	return &erasureEnv{testEnv: env, commands: env.publisher()}
}

// start starts a processor with its stores in dir.
func (e *erasureEnv) start(dir string, change ...func(*Config)) (stop func()) {
	_, stop = e.startProcessor(append(change, func(cfg *Config) {
		cfg.Dir = dir
		cfg.Cipher = cleartext.Cipher{}
	})...)
	return stop
}

// send sends a command, and returns the state after it.
func (e *erasureEnv) send(stream string, body proto.Message) *hotelv1.Guest {
	e.t.Helper()
	data, err := codec.Marshal(body)
	if err != nil {
		e.t.Fatal(err)
	}

	cmd := wire.Command{Stream: event.StreamID(stream), Type: codec.Name(body), ReturnState: true}
	outcome, err := e.commands.Do(e.context(time.Minute), cmd, "account", codec.ContentTypeProtobuf, data)
	if err != nil || outcome.Kind != event.Accepted {
		e.t.Fatalf("got %+v, %v; want an accepted command", outcome, err)
	}

	state := &hotelv1.Guest{}
	if err := proto.Unmarshal(outcome.State, state); err != nil {
		e.t.Fatal(err)
	}

	return state
}

// awaitSnapshot waits until the latest record with a key in the snapshots topic satisfies the condition.
func (e *erasureEnv) awaitSnapshot(key, description string, condition func(*kgo.Record) bool) {
	e.t.Helper()
	poll.Until(e.t, description, func() bool {
		for _, r := range slices.Backward(e.committedRecords(accountTopics.Snapshots)) {
			if string(r.Key) == key {
				return condition(r)
			}
		}

		return false
	})
}

// awaitState waits until the latest snapshot of the stream "a" contains a text, or no longer contains it.
func (e *erasureEnv) awaitState(text string, contained bool) {
	e.t.Helper()
	e.awaitSnapshot("a", "the snapshot has the new state", func(r *kgo.Record) bool {
		return bytes.Contains(r.Value, []byte(text)) == contained
	})
}

// awaitGone waits until no file in dir contains the text.
func (e *erasureEnv) awaitGone(dir, text string) {
	e.t.Helper()
	poll.Until(e.t, "no file contains the name", func() bool { return !filesContain(dir, text) })
}

// filesContain reports whether a file in dir contains a text. Only random texts survive Pebble's compression.
func filesContain(dir, text string) (found bool) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(path) // folders and files that were just deleted contain nothing
		found = found || bytes.Contains(content, []byte(text))
		return nil
	})
	return found
}

func quickRounds(cfg *Config) { cfg.RoundAge = time.Second }

func TestErasureLeavesTheLocalStore(t *testing.T) {
	layouts := map[string]func(*Config){
		"inline":              func(*Config) {},
		"events":              func(cfg *Config) { cfg.InlineBytes = -1 },
		"large becomes small": func(cfg *Config) { cfg.InlineBytes = 20 },
	}
	// Each scenario begins when the store in env.dir has the name, and no processor runs. It returns the directory of
	// the processor that it leaves running.
	scenarios := map[string]func(env *erasureEnv, layout func(*Config), name string) string{
		"owner": func(env *erasureEnv, layout func(*Config), _ string) string {
			env.start(env.dir, layout)
			env.send("a", &cqrsflowv1.Forget{})
			return env.dir
		},
		"takeover": func(env *erasureEnv, layout func(*Config), _ string) string {
			stop := env.start(env.t.TempDir(), layout)
			env.send("a", &cqrsflowv1.Forget{})
			stop()
			env.start(env.dir, layout)
			return env.dir
		},
		"lost store": func(env *erasureEnv, layout func(*Config), name string) string {
			stop := env.start(env.dir, layout, quickRounds)
			env.awaitState(name, true)
			env.send("a", &cqrsflowv1.Forget{})
			env.awaitState(name, false)
			stop()
			dir := env.t.TempDir()
			env.start(dir, layout)
			return dir
		},
	}
	for layoutName, layout := range layouts {
		for scenarioName, scenario := range scenarios {
			t.Run(layoutName+"/"+scenarioName, func(t *testing.T) {
				env := newErasureEnv(t)
				name := rand.Text()
				stop := env.start(env.dir, layout)
				env.send("a", &hotelv1.Register{Name: name + "1", Country: "PT"})
				env.send("b", &hotelv1.Register{Name: "Other"})
				stop()
				if !filesContain(env.dir, name) {
					t.Fatal("the store's files lack the name before the erasure, so this test proves nothing")
				}

				dir := scenario(env, layout, name)
				if got := env.send("b", &cqrsflowv1.Forget{Subject: "nobody"}).Name; got != "Other" {
					t.Errorf("the other stream has the name %q, want %q", got, "Other")
				}

				env.awaitGone(dir, name)
				want := &hotelv1.Guest{Country: "PT"}
				if got := env.send("a", &cqrsflowv1.Forget{Subject: "nobody"}); !proto.Equal(got, want) {
					t.Errorf("got the state %v, want %v", got, want)
				}
			})
		}
	}
}

// loadErasedStream loads a stream with a name and a Forgotten event into a new store in dir, and closes the store. That
// is the store of a process that was killed before eraseLoaded.
func loadErasedStream(t *testing.T, p *Processor, name string) {
	t.Helper()
	part, release, err := p.acquire(t.Context(), personalAccounts, 0)
	if err != nil {
		t.Fatal(err)
	}

	part.store.Personal = true
	storeLoader, err := newLoader(part, part.cp, replaceStore)
	if err != nil {
		t.Fatal(err)
	}

	for i, body := range []proto.Message{&hotelv1.Registered{Name: name}, &decider.Forgotten{AllSubjects: true}} {
		data, _ := codec.Marshal(body)
		err := storeLoader.Add(&event.Envelope{
			Aggregate: "account", Stream: "a", Version: event.Version(i + 1), Offset: int64(i),
			Type: codec.Name(body), ContentType: codec.ContentTypeProtobuf, Data: data,
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	if err := storeLoader.load(t.Context()); err != nil {
		t.Fatal(err)
	}

	storeLoader.Close()
	if err := release(); err != nil {
		t.Fatal(err)
	}
}

// idleProcessor returns a processor that does not run.
func (e *erasureEnv) idleProcessor() *Processor {
	p, err := NewProcessor(e.config(func(cfg *Config) { cfg.Cipher = cleartext.Cipher{} }))
	if err != nil {
		e.t.Fatal(err)
	}

	e.t.Cleanup(p.admin.Close)
	e.t.Cleanup(p.stores.Close)
	return p
}

func TestErasureContinuesAfterACrashInARestore(t *testing.T) {
	env := newErasureEnv(t)
	p := env.idleProcessor()
	name := rand.Text()
	loadErasedStream(t, p, name)
	if !filesContain(env.dir, name) {
		t.Fatal("the store's files lack the name before the erasure, so this test proves nothing")
	}

	part, release, err := p.acquire(t.Context(), personalAccounts, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = release() }()
	if err := part.eraseLoaded(t.Context(), quiet); err != nil {
		t.Fatal(err)
	}

	env.awaitGone(env.dir, name)
	if marked, err := part.store.Forgotten("", 1); len(marked) > 0 || err != nil {
		t.Errorf("got the marks %v, %v; want none", marked, err)
	}
}

func TestErasureLeavesTheSnapshots(t *testing.T) {
	const name = "Quirinal"
	// register returns when the snapshots topic has the name, and no processor runs.
	register := func(env *erasureEnv, country string) {
		stop := env.start(env.dir, quickRounds)
		env.send("a", &hotelv1.Register{Name: name, Country: country})
		env.awaitState(name, true)
		stop()
	}

	t.Run("a restart does not postpone the round", func(t *testing.T) {
		env := newErasureEnv(t)
		register(env, "PT")
		stop := env.start(env.dir)
		env.send("a", &cqrsflowv1.Forget{})
		stop()
		env.start(env.dir)
		env.awaitState(name, false)
	})
	t.Run("a state that is too large loses its snapshot", func(t *testing.T) {
		env := newErasureEnv(t)
		register(env, strings.Repeat("x", 2<<10))
		env.start(env.dir, quickRounds, func(cfg *Config) { cfg.EventBytes = 1 << 10 })
		cmd := wire.Command{Stream: "a", Type: personal.ForgetType}
		if _, err := env.commands.Do(t.Context(), cmd, "account", codec.ContentTypeProtobuf, []byte{}); err != nil {
			t.Fatal(err)
		}

		env.awaitSnapshot("a", "the snapshot is deleted", func(r *kgo.Record) bool { return r.Value == nil })
	})
	t.Run("an idle partition keeps writing markers", func(t *testing.T) {
		env := newErasureEnv(t)
		register(env, "PT")
		records := env.committedRecords(accountTopics.Snapshots)
		const offsetsOfSeveralRounds = 12
		want := records[len(records)-1].Offset + offsetsOfSeveralRounds
		env.start(env.dir, quickRounds)
		env.awaitSnapshot(record.MarkerKey, "more markers follow", func(r *kgo.Record) bool { return r.Offset >= want })
	})
}

func TestUnusedStoresAreDeleted(t *testing.T) {
	env := newErasureEnv(t)
	p := env.idleProcessor()
	_, release, err := p.acquire(context.Background(), personalAccounts, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = release() }()

	wantKept := map[string]bool{
		"0": true, "2": true, "notes": true, "1.copy": true,
		"1": false, "0.1": false, "0.1.old": false, "0.restore": false, "0.lost-17": false, "1.damaged-17": false,
		"3.deleted": false,
	}
	parent := filepath.Join(env.dir, "account")
	now := time.Now()
	for name := range wantKept {
		changed := now.Add(-2 * time.Hour)
		if name == "2" {
			changed = now
		}

		dir := filepath.Join(parent, name)
		if err := os.MkdirAll(filepath.Join(dir, "content"), 0o700); err != nil {
			t.Fatal(err)
		}

		if err := os.Chtimes(dir, changed, changed); err != nil {
			t.Fatal(err)
		}
	}

	p.deleteUnusedStores(now.Add(-time.Hour))
	wantKept["1.deleted"] = false
	for name, want := range wantKept {
		if _, err := os.Stat(filepath.Join(parent, name)); (err == nil) != want {
			t.Errorf("the folder %s exists: %v, want %v", name, err == nil, want)
		}
	}
}

func TestMalformedCommandQuotesNoValue(t *testing.T) {
	env := newErasureEnv(t)
	env.start(env.dir)
	outcome := env.do(env.commands, wire.Command{Stream: "a", Type: "hotel.v1.Register"}, []byte(`{"name":Quirinal}`))
	if outcome.Kind != event.Invalid || strings.Contains(outcome.Message, "Quirinal") {
		t.Errorf("got %v with the message %q, want an invalid command without the name", outcome.Kind, outcome.Message)
	}
}

func TestInvalidCommandQuotesNoValue(t *testing.T) {
	env := newErasureEnv(t)
	env.typ = aggregates.MustTypeOf(decider.New[*hotelv1.Guest]("account",
		decider.Handle(func(decider.CommandInfo, *hotelv1.Guest, *fieldmaskpb.FieldMask) (decider.Events, error) {
			return nil, nil
		}),
		decider.Apply(func(*hotelv1.Guest, *hotelv1.Registered) {})))
	env.start(env.dir)

	body, err := codec.Marshal(&fieldmaskpb.FieldMask{Paths: []string{"Quirinal"}})
	require.NoError(t, err)
	cmd := wire.Command{Stream: "a", Type: "google.protobuf.FieldMask"}
	outcome, err := env.commands.Do(env.context(time.Minute), cmd, "account", codec.ContentTypeProtobuf, body)
	require.NoError(t, err)
	assert.Equal(t, "the command breaks the rules of its schema: is not valid", outcome.Explanation())
}
