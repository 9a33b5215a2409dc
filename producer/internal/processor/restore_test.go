package processor

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

func frequentRounds(c *Config) { c.RoundEvents, c.RoundStep = 10, 100 }

// A restore without a local store begins with the snapshots, and still recognises the commands before the marker.
func TestRestoreFromTheMarker(t *testing.T) {
	l := newTestEnv(t, 1)
	_, stop := l.startProcessor(frequentRounds)
	p := l.publisher()
	c := command("carol", "deposit")
	c.ID = "key-1"
	l.do(p, c, amount(3))
	for i := range 40 {
		l.do(p, command("s"+strconv.Itoa(i%5), "deposit"), amount(1))
	}

	stop()

	ctx := l.context(20 * time.Second)
	cl, err := kgo.NewClient(l.kafka...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	details, err := kadm.NewClient(cl).ListTopics(ctx, accountTopics.All()...)
	if err != nil {
		t.Fatal(err)
	}

	end, err := partitionlog.Ends(ctx, kadm.NewClient(cl), 0, accountTopics.Events, accountTopics.Snapshots)
	if err != nil {
		t.Fatal(err)
	}

	part := scratchPartition(t)
	eventsID := [16]byte(details[accountTopics.Events].ID)
	rs := restorer{
		admin:      cl,
		group:      "cqrsflow.processor",
		log:        quiet,
		rebuilding: make(chan struct{}, 1),
	}
	ok, err := rs.fromSnapshots(ctx, part, store.Checkpoint{
		StateVersion: 1,
		EventsID:     eventsID,
		LastAppend:   -1,
	}, bounds{end: end})
	if !ok || err != nil || part.cp.NextEvent < 30 || part.cp.LastAppend < 30 {
		t.Fatalf("%v, the snapshots cover events up to %d, commands up to %d: %v",
			ok, part.cp.NextEvent, part.cp.LastAppend, err)
	}

	if h, ok, err := headOf(part.store, "s0"); !ok || err != nil || h.Version < 5 {
		t.Fatalf("got %+v %v %v, want at least version 5", h, ok, err)
	}

	// The events after the marker follow the snapshots without a gap.
	adm := kadm.NewClient(cl)
	log := bounds{eventsID: eventsID, committed: 41}
	if log.start, err = partitionlog.Starts(ctx, adm, 0, accountTopics.Events, accountTopics.Outcomes); err != nil {
		t.Fatal(err)
	}

	if log.end, err = partitionlog.Ends(ctx, adm, 0, accountTopics.Events, accountTopics.Outcomes,
		accountTopics.Snapshots); err != nil {
		t.Fatal(err)
	}

	if err := rs.rebuildOnce(ctx, part, log, startFromSnapshots); err != nil {
		t.Fatalf("from the snapshots: %v", err)
	}

	if h, ok, err := headOf(part.store, "s0"); !ok || err != nil || h.Version != 8 {
		t.Fatalf("got %+v %v %v, want version 8", h, ok, err)
	}

	l.dir = t.TempDir()
	l.startProcessor(frequentRounds)
	if o := l.do(p, c, amount(3)); !o.Replayed || o.Version != 1 {
		t.Fatalf("got %+v, want a replay with version 1", o)
	}
}

// If a stream is too large for a snapshot, the snapshot round writes no marker.
func TestStreamTooLargeForASnapshot(t *testing.T) {
	l := newTestEnv(t, 1)
	grow := func(c *Config) {
		frequentRounds(c)
		c.EventBytes = 1 << 10
	}
	l.typ.Codec = paddedCodec{} // its states are larger than the maximum size of events
	_, stop := l.startProcessor(grow)
	p := l.publisher()
	for i := range 40 {
		l.do(p, command("s"+strconv.Itoa(i%5), "deposit"), amount(1))
	}

	stop()
	for _, r := range l.committedRecords(accountTopics.Snapshots) {
		if string(r.Key) == record.MarkerKey && r.Value != nil {
			t.Fatal("a round that left streams out has a marker")
		}
	}

	l.dir = t.TempDir()
	l.startProcessor(grow)
	if o := l.do(p, command("s0", "deposit"), amount(1)); o.Version != 9 {
		t.Fatalf("version %d of a stream that had 8 events", o.Version)
	}
}

type paddedCodec struct{ accountCodec }

func (c paddedCodec) EncodeState(buf []byte, s any) ([]byte, error) {
	b, err := c.accountCodec.EncodeState(buf, s)
	return append(b, strings.Repeat(" ", 2<<10)...), err
}

// Retention may have emptied the outcomes topic. The store is then ahead of it, which is not a loss.
func TestOutcomesAreGone(t *testing.T) {
	l := newTestEnv(t, 1)
	_, stop := l.startProcessor()
	p := l.publisher()
	for range 3 {
		l.do(p, command("a", "deposit"), amount(1))
	}

	stop()
	cl, err := kgo.NewClient(l.kafka...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	end, err := partitionlog.Ends(l.context(5*time.Second), kadm.NewClient(cl), 0, accountTopics.Outcomes)
	if err != nil {
		t.Fatal(err)
	}

	if err := l.cluster.DeleteRecords(accountTopics.Outcomes, 0, end[accountTopics.Outcomes]); err != nil {
		t.Fatal(err)
	}

	for _, dir := range []string{l.dir, t.TempDir()} {
		l.dir = dir
		proc, stop := l.startProcessor()
		l.await(proc, func(p Partition) bool { return p.State == serving })
		stop()
	}
}

// A record whose outcome would be too large for the broker does not block its partition: the next command is decided.
func TestPoisonRecord(t *testing.T) {
	l := newTestEnv(t, 1)
	l.startProcessor()
	p := l.publisher()
	cl, err := kgo.NewClient(append(l.kafka, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	long := []byte(strings.Repeat("\xff", 300<<10))
	for _, header := range []string{"ce_type", "ce_id", "ce_correlationid", "ce_time", "traceparent", "x-unknown"} {
		r := &kgo.Record{
			Topic:   accountTopics.Commands,
			Key:     []byte("a"),
			Value:   []byte("{}"),
			Headers: []kgo.RecordHeader{{Key: header, Value: long}},
		}
		if err := cl.ProduceSync(l.context(5*time.Second), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	r := &kgo.Record{
		Topic:   accountTopics.Commands,
		Key:     long,
		Value:   long,
		Headers: []kgo.RecordHeader{{Key: "ce_type", Value: []byte("account.v1.deposit")}},
	}
	if err := cl.ProduceSync(l.context(5*time.Second), r).FirstErr(); err != nil {
		t.Fatal(err)
	}

	if o := l.do(p, command("a", "deposit"), amount(1)); o.Kind != event.Accepted || o.Version != 1 {
		t.Fatalf("got %+v, want Accepted with version 1", o)
	}
}

// A processor stops when its context is cancelled, even if the brokers no longer accept its transaction's records.
func TestStopWhileKafkaIsDown(t *testing.T) {
	l := newTestEnv(t, 1)
	began := make(chan struct{}, 1)
	_, stop := l.startProcessor(func(c *Config) { c.Logger = quiet })
	p := l.publisher()
	l.do(p, command("a", "deposit"), amount(1))
	l.cluster.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		if !l.isFromProcessor(req) {
			return nil, nil, false
		}

		select {
		case began <- struct{}{}:
		default:
		}

		return nil, net.ErrClosed, true
	})
	if _, err := p.Publish(l.context(5*time.Second), command("a", "deposit"), "account", record.JSON,
		amount(1)); err != nil {
		t.Fatal(err)
	}

	<-began
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		stop()
	}()
	select {
	case <-ended:
	case <-l.context(40 * time.Second).Done():
		t.Fatal("Run has not returned")
	}
}

// Workers lose partitions while they own none, and later while they own some. No worker keeps a partition that was
// assigned to another.
func TestLostPartitionsAreReleased(t *testing.T) {
	l := newTestEnv(t, 4)
	l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.JoinGroup}, Err: kerr.GroupAuthorizationFailed, Count: 2})
	proc, _ := l.startProcessor(func(c *Config) { c.Workers, c.Logger = 2, quiet })
	allServed := func() {
		t.Helper()
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		ctx := l.context(30 * time.Second)
		for {
			parts, _, _ := proc.Status()
			n := 0
			for _, p := range parts {
				if p.State == serving {
					n++
				}
			}

			if n == 4 && len(parts) == 4 {
				return
			}

			select {
			case <-tick.C:
			case <-ctx.Done():
				t.Fatalf("partitions: %+v", parts)
			}
		}
	}
	allServed()
	for round := range 3 {
		n := 2 - round%2
		h := l.cluster.Fault(kfake.Fault{
			Keys:  []kmsg.Key{kmsg.Heartbeat},
			Err:   kerr.GroupAuthorizationFailed,
			Count: n,
		})
		if err := h.Wait(l.context(20*time.Second), n); err != nil {
			t.Fatal(err)
		}

		p := l.publisher()
		for i := range 8 { // every partition, wherever it is now
			if o := l.do(p, command("s"+strconv.Itoa(i), "deposit"), amount(1)); o.Kind != event.Accepted {
				t.Fatalf("got %+v, want Accepted", o)
			}
		}

		allServed()
	}
}

func headOf(s *store.Store, id event.StreamID) (h store.Head, ok bool, err error) {
	err = s.WithRandomReads(func() error {
		h, ok, err = s.Head(event.StreamKey(id))
		return err
	})
	return h, ok, err
}

func scratchPartition(t *testing.T) *partition {
	t.Helper()
	lim := limits{
		snapshotEvents: 100,
		inlineBytes:    1 << 10,
		eventBytes:     1 << 20,
		window:         24 * time.Hour,
	}
	pool := store.NewPool(8<<20, lim.window, quiet)
	t.Cleanup(pool.Close)
	s, err := pool.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return &partition{
		typ: accountType(), topics: accountTopics, count: 1, limits: lim, store: s,
		cache: newCache(&budget{bytes: 1 << 20}), cp: store.Checkpoint{LastAppend: -1},
	}
}

// After a restore, the window has all commands, with or without events.
func TestWindowAfterRestore(t *testing.T) {
	const total = 20_000
	p := scratchPartition(t)
	w, err := newLoader(p, p.cp, extendStore)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	base := time.Now().Add(-time.Hour)
	stream := func(i int) event.StreamID { return event.StreamID("s" + strconv.Itoa(i)) }
	for i := range total {
		o := wire.Outcome{
			Kind:          event.Accepted,
			Stream:        stream(i),
			CommandID:     "x",
			CommandOffset: int64(i),
			Offset:        int64(i),
			RecordedTime:  base,
			Digest:        make([]byte, 16),
		}
		var err error
		if i%10 < 4 {
			err = w.outcome(&o)
		} else {
			err = w.event(&event.Envelope{
				Stream:        stream(i),
				Version:       1,
				Type:          "T",
				CausationID:   "x",
				CommandOffset: int64(i),
				LastOfCommand: true,
				Offset:        int64(i),
				RecordedTime:  base,
				Time:          base,
			}, &o)
		}

		if err != nil {
			t.Fatal(err)
		}
	}

	if err := w.load(t.Context()); err != nil {
		t.Fatal(err)
	}

	for i := range total {
		k, ok, err := p.store.Accepted(p.cp.Epoch, commandKeyOf(event.StreamKey(stream(i)), "", "x"))
		if !ok || err != nil || !k.HasDigest {
			t.Fatalf("command %d of %d: %+v %v %v", i, total, k, ok, err)
		}
	}
}

// A snapshot round ends without further commands, however many streams have changed. A new owner then reads no event
// before the marker, and still recognises repeated commands.
func TestRoundsEndWithoutCommands(t *testing.T) {
	const streams = 3 * idleStepSnapshots / 2
	l := newTestEnv(t, 1)
	_, stop := l.startProcessor(func(c *Config) { c.RoundEvents = 1 })
	p := l.publisher()
	var last wire.Command
	for i := range streams {
		last = command("s"+strconv.Itoa(i), "deposit")
		last.ID = "key-1"
		if err := p.Enqueue(t.Context(), last, "account", record.JSON, amount(3),
			func(wire.Outcome, error) {}); err != nil {
			t.Fatal(err)
		}
	}

	marker := &cqrsflowv1.CheckpointMarker{}
	snapshots := map[string]bool{}
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for ctx := l.context(60 * time.Second); marker.CommandOffset < streams; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("the snapshots cover %d of %d commands", marker.CommandOffset, streams)
		}

		for _, r := range l.committedRecords(accountTopics.Snapshots) {
			if string(r.Key) != record.MarkerKey {
				snapshots[string(r.Key)] = true
			} else if proto.Unmarshal(r.Value, marker) != nil {
				t.Fatal("the marker cannot be read")
			}
		}
	}

	stop()
	if !snapshots[pageKeyPrefix+"0"] || len(snapshots) < streams+1 {
		t.Fatalf("%d snapshots of %d streams", len(snapshots), streams)
	}

	for topic, offset := range map[string]int64{
		accountTopics.Events:   marker.EventOffset,
		accountTopics.Outcomes: marker.OutcomeOffset,
	} {
		if err := l.cluster.DeleteRecords(topic, 0, offset); err != nil {
			t.Fatal(err)
		}
	}

	l.dir = t.TempDir()
	l.startProcessor()
	if o := l.do(p, last, amount(3)); !o.Replayed || o.Version != 1 {
		t.Errorf("the last command, repeated: got %+v, want a replay with version 1", o)
	}

	if o := l.do(p, command("s0", "deposit"), amount(4)); o.Version != 2 || state(t, o).Balance != 7 {
		t.Errorf("a stream from the snapshots: got %+v, want version 2 and balance 7", o)
	}
}

// After Evolve has changed, the log has to be read once. The next round's snapshots are used although the topic still
// has older ones.
func TestSnapshotsAfterAnUpgrade(t *testing.T) {
	l := newTestEnv(t, 1)
	_, stop := l.startProcessor(frequentRounds)
	p := l.publisher()
	fill := func() {
		for i := range 40 {
			l.do(p, command("s"+strconv.Itoa(i%5), "deposit"), amount(1))
		}
	}
	fill()
	stop()
	l.typ.Version++
	_, stop = l.startProcessor(frequentRounds)
	fill()
	stop()
	l.dir = t.TempDir()
	var logs bytes.Buffer
	proc, stop := l.startProcessor(func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&logs, nil)) })
	l.await(proc, func(p Partition) bool { return p.State == serving })
	if o := l.do(p, command("s0", "deposit"), amount(1)); o.Version != 17 {
		t.Errorf("version %d of a stream that had 16 events", o.Version)
	}

	stop()
	if strings.Contains(logs.String(), "no usable snapshots") {
		t.Error(logs.String())
	}
}

// parseSnapshot reads the encoding of the generated code, including snapshots of a later version with more fields.
func TestParseSnapshot(t *testing.T) {
	cp := &store.Checkpoint{StateVersion: 4, Generation: 9}
	s := &cqrsflowv1.Snapshot{
		Version:                  1 << 40,
		EventOffset:              2,
		StateVersion:             4,
		State:                    []byte("state"),
		RecordedTimeUnixNano:     6,
		EffectiveTimeMaxUnixNano: -7,
		Generation:               9,
		Assignment:               []byte("bonus=double@ada"),
	}
	parse := func(change func(*cqrsflowv1.Snapshot)) (store.Head, string, recordStatus) {
		t.Helper()
		c := proto.Clone(s).(*cqrsflowv1.Snapshot)
		change(c)
		value, err := proto.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}

		value = protowire.AppendString(protowire.AppendTag(value, 99, protowire.BytesType), "later")
		h, state, is := parseSnapshot(&kgo.Record{Value: value}, cp)
		return h, string(state), is
	}
	h, state, is := parse(func(*cqrsflowv1.Snapshot) {})
	if want := (store.Head{
		Version:      1 << 40,
		Snapshot:     1 << 40,
		Offset:       2,
		RecordedTime: 6,
		EffectiveMax: -7,
		Assignment:   "bonus=double@ada",
	}); !reflect.DeepEqual(h, want) || state != "state" || is != recordUsable {
		t.Errorf("%+v, %q, %v", h, state, is)
	}

	for _, c := range []struct {
		want   recordStatus
		change func(*cqrsflowv1.Snapshot)
	}{
		{recordOutdated, func(s *cqrsflowv1.Snapshot) { s.Generation-- }},
		{recordDamaged, func(s *cqrsflowv1.Snapshot) { s.Generation++ }},
		{recordDamaged, func(s *cqrsflowv1.Snapshot) { s.Version = 0 }},
		{recordForeign, func(s *cqrsflowv1.Snapshot) { s.StateVersion++ }},
	} {
		if _, _, is := parse(c.change); is != c.want {
			t.Errorf("%v, want %v", is, c.want)
		}
	}

	if _, _, is := parseSnapshot(&kgo.Record{Value: []byte{0x0a, 0xff}}, cp); is != recordDamaged {
		t.Errorf("malformed snapshot: got %v, want recordDamaged", is)
	}
}

// A round ends even if the group has never committed an offset of the partition, and no command is left to be read.
func TestRoundWithoutACommittedOffset(t *testing.T) {
	l := newTestEnv(t, 1)
	_, stop := l.startProcessor()
	p := l.publisher()
	for range 20 {
		l.do(p, command("a", "deposit"), amount(1))
	}

	stop()
	if err := l.cluster.DeleteRecords(accountTopics.Commands, 0, 20); err != nil {
		t.Fatal(err)
	}

	l.startProcessor(frequentRounds, func(c *Config) { c.group = "another" })
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for ctx := l.context(20 * time.Second); ; {
		for _, r := range l.committedRecords(accountTopics.Snapshots) {
			if string(r.Key) == record.MarkerKey && r.Value != nil {
				return
			}
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatal("there is no marker")
		}
	}
}

// A partition returns to a former owner, whose store contains only an earlier snapshot round. The next round overwrites
// pages of known commands that the other owner's rounds need, and compaction removes the overwritten pages. So the last
// marker must be reset to the earlier round, from which any owner can restore all commands.
func TestOldStoreRevokesLaterRounds(t *testing.T) {
	l := newTestEnv(t, 1)
	p := l.publisher()
	first, second := l.dir, t.TempDir()
	var known []wire.Command
	fill := func(n int) {
		for range n {
			c := command("s"+strconv.Itoa(len(known)), "deposit")
			c.ID = "key-" + strconv.Itoa(len(known))
			l.do(p, c, amount(1))
			known = append(known, c)
		}
	}
	process := func(dir string, roundEvents int) (stop func()) {
		l.dir = dir
		_, stop = l.startProcessor(func(c *Config) { c.RoundEvents, c.RoundStep = roundEvents, 100 })
		return stop
	}
	stop := process(first, 10)
	fill(15)
	stop()
	stop = process(first, 1_000_000)
	fill(5) // only the store has them
	stop()
	stop = process(second, 40) // so its first page has more commands than the old store
	fill(30)
	stop()

	// The former owner begins a round. Its first transaction revokes the later markers and writes a page.
	l.dir = first
	cl, err := kgo.NewClient(
		append(l.kafka, kgo.TransactionalID("old"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	pool := store.NewPool(8<<20, 24*time.Hour, quiet)
	defer pool.Close()
	s, err := pool.Open(filepath.Join(first, "account", "0"))
	if err != nil {
		t.Fatal(err)
	}

	old := scratchPartition(t)
	empty := old.store
	defer func() { old.store = empty }()
	old.store = s
	if old.cp, _, err = s.Checkpoint(); err != nil {
		t.Fatal(err)
	}

	if old.round, err = old.lastRound(time.Now()); err != nil || old.round.lastMarker == nil {
		t.Fatalf("the first owner has no complete round: %v", err)
	}

	old.limits.roundEvents = 0
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	old.begin()
	if err := old.advanceRound(time.Now(), 100, func(r *kgo.Record) { cl.Produce(t.Context(), r, nil) }); err != nil {
		t.Fatal(err)
	}

	if err := errors.Join(cl.Flush(t.Context()), cl.EndTransaction(t.Context(), kgo.TryCommit), s.Close()); err != nil {
		t.Fatal(err)
	}

	last := map[string]*kgo.Record{}
	for _, r := range l.committedRecords(accountTopics.Snapshots) {
		last[string(r.Key)] = r
	}

	var marker cqrsflowv1.CheckpointMarker
	if err := proto.Unmarshal(last[record.MarkerKey].Value, &marker); err != nil ||
		marker.CommandOffset != old.round.lastMarker.CommandOffset {
		t.Errorf("the last marker covers %d commands, want %d: %v",
			marker.CommandOffset, old.round.lastMarker.CommandOffset, err)
	}

	process(t.TempDir(), 1_000_000)
	for _, c := range known {
		if o := l.do(p, c, amount(1)); !o.Replayed {
			t.Errorf("%s was decided again: %+v", c.ID, o)
		}
	}
}
