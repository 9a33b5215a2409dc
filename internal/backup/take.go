package backup

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/dirlock"
	"github.com/cqrsflow/cqrsflow/topology"
)

// An increment is written in the folder unfinished, which gets its number at the end. There, progressFile lists the files that are complete.
const (
	unfinished   = "unfinished"
	progressFile = "progress.json"
	lockFile     = "backup.lock"
)

// taker takes an increment.
type taker struct {
	*system
	copiers []*copier
	// mu guards the parts of the manifest while they are copied.
	mu sync.Mutex
	manifest
}

// Take adds an increment to the backup in a folder, which it creates if necessary. It has everything that was committed when Take began. The system may be
// running, and is only read. After an error, the earlier increments are unchanged, and the next call keeps what has been copied.
func Take(ctx context.Context, s System, dir string) (Increment, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return Increment{}, err
	}
	if found, _ := os.ReadDir(dir); len(found) > 0 && !slices.ContainsFunc(found, func(e os.DirEntry) bool {
		return isIncrement(e.Name()) || e.Name() == unfinished || e.Name() == lockFile
	}) {
		return Increment{}, fmt.Errorf("%w: %s has other files, and no backup: name a folder that is empty, or a new one", event.ErrInvalid, dir)
	}
	lock, err := dirlock.Acquire(dir, lockFile)
	if err != nil {
		return Increment{}, fmt.Errorf("%s: %w", dir, err)
	}
	defer func() { _ = lock.Release() }() // it also ends with the process
	earlier, err := open(dir, 0)
	if err == nil {
		err = whole(earlier)
	}
	if err != nil {
		return Increment{}, err
	}
	sys, err := s.connect()
	if err != nil {
		return Increment{}, err
	}
	defer sys.client.Close()
	t := &taker{system: sys, manifest: manifest{Format: format, Prefix: sys.prefix, Taken: time.Now().UTC().Truncate(time.Second), dir: filepath.Join(dir, unfinished)}}
	for _, step := range []func(context.Context) error{func(ctx context.Context) error { return t.begin(ctx, earlier) }, t.cut, t.askReactors, t.askSubscribers} {
		if err := step(ctx); err != nil {
			return Increment{}, err
		}
	}
	number := len(earlier) + 1
	err = t.finish(filepath.Join(dir, incrementName(number)))
	return t.describe(number), err
}

// begin finds where each partition goes on.
func (t *taker) begin(ctx context.Context, earlier []*manifest) error {
	actual, err := t.topology.Check(ctx)
	if err != nil {
		return fmt.Errorf("back up this program's topics with the prefix %s: %w", t.prefix, err)
	}
	recoveries, err := topology.ReadRecoveries(ctx, t.client, t.kafka, t.prefix)
	if err != nil {
		return err
	}
	known := map[event.Position]*part{}
	for _, m := range earlier {
		for _, p := range m.Parts {
			known[p.at(0)], p.Files, t.Previous = p, nil, m.sum
		}
	}
	var begun manifest
	if text, err := os.ReadFile(filepath.Join(t.dir, progressFile)); err == nil && json.Unmarshal(text, &begun) == nil && begun.Previous == t.Previous {
		for _, p := range begun.Parts {
			if !slices.ContainsFunc(p.Files, func(f file) bool { return f.check(t.dir) != nil }) {
				known[p.at(0)] = p
			}
		}
	}
	for _, log := range t.Program.Names() {
		id := actual[log].TopicIDs[t.topics(log).Events]
		for n := range actual[log].Partitions {
			recovery := recoveries.Of(log, n)
			p := &part{Log: log, Partition: n, TopicID: hex.EncodeToString(id[:]), Generation: recovery.Number()}
			if before := known[p.at(0)]; before != nil && (before.TopicID != p.TopicID || before.Generation != p.Generation) {
				return fmt.Errorf("%w: %s has a backup of other topics than the present %s, as after a restore or a recovery: keep it, and choose an empty folder",
					event.ErrConfig, filepath.Dir(t.dir), t.topics(log).Events)
			} else if before != nil {
				p = before
			}
			delete(known, p.at(0))
			c := &copier{taker: t, saved: p, part: *p}
			if recovery != nil && recovery.Commands != nil {
				c.loss = *recovery.Commands
			}
			t.Parts, t.copiers = append(t.Parts, p), append(t.copiers, c)
		}
	}
	for at := range known {
		return fmt.Errorf("%w: the backup has %s, but this program does not: use the one that runs, or choose an empty folder", event.ErrConfig, at.Aggregate)
	}
	return os.MkdirAll(t.dir, 0o700)
}

// save notes how far a partition has been copied.
func (t *taker) save(c *copier) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	*c.saved = c.part
	text, err := json.Marshal(&t.manifest)
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(t.dir, progressFile), text)
}

func (t *taker) askReactors(ctx context.Context) error {
	decided := map[event.Position]int64{}
	for _, c := range t.copiers {
		decided[c.at(0)] = c.nextCommand
	}
	t.Reactors = map[string]runner.Debt{}
	for _, spec := range t.Program.Reactors {
		r, err := reactors.New(spec.Configure(reactors.Config{Prefix: t.prefix, Client: t.kafka, Aggregates: t.Program.ByName(), Logger: t.Logger}))
		if err == nil {
			t.Reactors[spec.Name], err = r.Owed(ctx, decided)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// askSubscribers reads their offsets in Kafka, which may be a little behind, and then their dead letters in PostgreSQL.
func (t *taker) askSubscribers(ctx context.Context) error {
	t.Subscribers = map[string]runner.Debt{}
	for _, s := range t.Program.Subscribers {
		committed, err := t.admin.FetchOffsets(ctx, runner.GroupID(t.prefix, s.Name, 1))
		if err == nil {
			err = committed.Error()
		}
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return fmt.Errorf("%w: the offsets of the subscriber %s: %w", event.ErrUnavailable, s.Name, err)
		}
		var debt runner.Debt
		for _, p := range t.Parts {
			if o, ok := committed.Lookup(t.topics(p.Log).Events, p.Partition); ok && o.At >= 0 {
				debt.Offsets = append(debt.Offsets, p.at(o.At))
			}
		}
		if len(debt.Offsets) == 0 { // it has never run
			continue
		} else if !t.Settings.Has("postgres.url") {
			t.Elsewhere = append(t.Elsewhere, fmt.Sprintf("the dead-letter queue of the subscriber %s, unless the backup has the setting postgres.url", s.Name))
		} else if err := t.withStore(ctx, func(store *pgstore.Store) error {
			parked, err := store.Parked(ctx, pgstore.Selection{Projection: s.Name})
			for _, e := range parked {
				debt.Events = append(debt.Events, runner.OwedEvent{Event: event.Position{Aggregate: e.Aggregate, Partition: e.Partition, Offset: e.Offset}})
			}
			return err
		}); err != nil {
			return err
		}
		t.Subscribers[s.Name] = debt
	}
	return nil
}

// finish writes the rest, and gives the increment its name.
func (t *taker) finish(name string) error {
	if t.Program.Feature("accounts") != nil {
		t.Elsewhere = append(t.Elsewhere, "users' accounts in PostgreSQL, and the keys of the configuration (docs/operations.md#users-accounts)")
	}
	schemas, err := proto.Marshal(t.schemas())
	if err != nil {
		return err
	}
	t.Schemas = file{Name: schemasFile, SHA256: checksum(schemas), Bytes: int64(len(schemas))}
	text, err := json.MarshalIndent(&t.manifest, "", " ")
	if err != nil {
		return err
	}
	keep := map[string][]byte{schemasFile: schemas, manifestFile: text, sumFile: []byte(checksum(text) + "  " + manifestFile + "\n")}
	for name, data := range keep {
		if err := writeFile(filepath.Join(t.dir, name), data); err != nil {
			return err
		}
	}
	if err := rename(t.dir, name); err != nil {
		return err
	}
	for _, f := range t.files() {
		keep[f.Name] = nil
	}
	all, _ := os.ReadDir(name) // what an interruption has left does no harm
	for _, e := range all {
		if _, kept := keep[e.Name()]; !kept {
			_ = os.Remove(filepath.Join(name, e.Name()))
		}
	}
	return nil
}

// schemas returns the files of all events, each after those that it imports, so that the backup can be read without the program.
func (t *taker) schemas() *descriptorpb.FileDescriptorSet {
	set, seen := &descriptorpb.FileDescriptorSet{}, map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(f protoreflect.FileDescriptor) {
		if seen[f.Path()] {
			return
		}
		seen[f.Path()] = true
		for i := range f.Imports().Len() {
			add(f.Imports().Get(i).FileDescriptor)
		}
		set.File = append(set.File, protodesc.ToFileDescriptorProto(f))
	}
	for _, log := range t.Program.Logs {
		for _, name := range slices.Sorted(maps.Keys(log.Messages)) {
			add(log.Messages[name].Descriptor().ParentFile())
		}
	}
	return set
}
