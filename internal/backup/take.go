package backup

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/topology"
)

// An increment is written to unfinishedDir, which is renamed to the increment's number at the end. In that folder,
// progressFile lists the files that are complete. lockFile prevents concurrent backups into the same folder.
const (
	unfinishedDir = "unfinished"
	progressFile  = "progress.json"
	lockFile      = "backup.lock"
)

// incrementWriter writes one increment of a backup.
type incrementWriter struct {
	*system
	copiers []*copier
	// withoutLogs are the logs that may be left out, because the application has dropped them.
	withoutLogs []string
	// logIDs contains, for each partition, the topic ID that valid checkpoints of that partition have.
	logIDs map[event.Position][16]byte
	// isRecovered is true if the log has ever lost data.
	isRecovered bool
	// endsBeforeCut are the end offsets at the time when the progress of subscribers was read.
	endsBeforeCut offsets
	// keyFile is nil until the keys of personal data have been saved.
	keyFile *program.KeyFile
	// mu guards the partitions of the manifest while they are copied.
	mu sync.Mutex
	manifest
}

// Take adds an increment to the backup in a folder, which it creates if necessary. The increment contains everything
// that was committed when Take began. The system may be running, and Take only reads from it. After an error, the
// earlier increments are unchanged, and the next call reuses the files that were completed.
//
// Take fails with event.ErrConfig if the prefix has events of aggregate types or boundaries that the application does
// not have, unless withoutLogs names them. It also does so if a subscriber or a feature has state in PostgreSQL, and
// the setting "postgres.url" is missing, and if the application has personal data, but s.Keys names no key file.
func Take(ctx context.Context, s System, dir string, withoutLogs ...string) (Increment, error) {
	return take(ctx, s, dir, withoutLogs, false)
}

// take implements Take and TakeFinal.
func take(ctx context.Context, s System, dir string, withoutLogs []string, isFinal bool) (Increment, error) {
	if err := s.checkKeysCanBeSaved(dir); err != nil {
		return Increment{}, err
	}

	if err := s.checkAccountsPath(dir); err != nil {
		return Increment{}, err
	}

	if err := s.checkStateCanBeSaved(); err != nil {
		return Increment{}, err
	}

	if err := os.MkdirAll(dir, 0o700); err != nil {
		return Increment{}, err
	}

	if err := checkFolder(dir); err != nil {
		return Increment{}, err
	}

	lock, err := safefile.LockDir(dir, lockFile)
	if err != nil {
		return Increment{}, fmt.Errorf("%s: %w", dir, err)
	}
	defer func() { _ = lock.Release() }() // the lock is also released when the process ends
	if err := safefile.GitIgnoreAll(dir); err != nil {
		return Increment{}, err
	}

	earlier, err := readManifests(dir, 0)
	if err != nil {
		return Increment{}, err
	}

	if err := checkFileSizes(earlier); err != nil {
		return Increment{}, err
	}

	sys, err := s.connect()
	if err != nil {
		return Increment{}, err
	}
	defer sys.client.Close()
	increment := &incrementWriter{
		system:      sys,
		withoutLogs: withoutLogs,
		logIDs:      map[event.Position][16]byte{},
		manifest: manifest{
			Format:  formatVersion,
			IsFinal: isFinal,
			Prefix:  sys.prefix,
			Taken:   time.Now().UTC(),
			dir:     filepath.Join(dir, unfinishedDir),
		},
	}
	steps := []func(context.Context) error{
		increment.checkCoverage,
		func(ctx context.Context) error { return increment.begin(ctx, earlier) },
		increment.closeCommands,
		increment.saveFeatures,
		increment.recordBeforeCut,
		increment.copyCut,
		increment.checkCoverage, // again, because a release may have added a log during the cut
		increment.recordAfterCut,
		increment.saveOperations,
		increment.recordPersonalStores,
		increment.saveKeys,
		increment.warnOfWithheldKeys,
		increment.noteAccounts,
		increment.warnOfUndecidedCommands,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return Increment{}, err
		}
	}

	number := len(earlier) + 1
	err = increment.finish(filepath.Join(dir, incrementName(number)))
	taken := increment.describe(number)
	taken.KeyFile = increment.keyFile
	return taken, err
}

// volumeEntries are the names that file systems put into an empty volume.
var volumeEntries = []string{"lost+found", ".snapshot", ".snapshots", ".zfs", ".DS_Store"}

// checkFolder returns an error unless a folder is empty or contains a backup.
func checkFolder(dir string) error {
	// Reject a symbolic link, because the backup would follow it, and write and remove files in another folder.
	if info, err := os.Lstat(filepath.Join(dir, unfinishedDir)); err == nil && !info.IsDir() {
		return fmt.Errorf("%w: %s is a link or a file, not a folder: remove it",
			event.ErrInvalid, filepath.Join(dir, unfinishedDir))
	}

	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return slices.Contains(volumeEntries, e.Name()) })
	hasBackup := slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		return isIncrement(e.Name()) || e.Name() == unfinishedDir || e.Name() == lockFile
	})
	if len(entries) > 0 && !hasBackup {
		return fmt.Errorf("%w: %s has other files, and no backup: name a folder that is empty, or a new one",
			event.ErrInvalid, dir)
	}

	return nil
}

// resumablePartitions returns the partitions of an interrupted increment whose files are intact. All other partitions
// are copied again.
func (t *incrementWriter) resumablePartitions() []*partitionState {
	text, err := readSmallFile(filepath.Join(t.dir, progressFile))
	if err != nil {
		return nil
	}

	var begun manifest
	if json.Unmarshal(text, &begun) != nil || begun.Previous != t.Previous {
		return nil
	}

	if _, err := begun.partitionsByPosition(); err != nil {
		return nil
	}

	return slices.DeleteFunc(begun.Partitions, func(p *partitionState) bool {
		return slices.ContainsFunc(p.Files, func(f file) bool { return f.check(t.dir) != nil })
	})
}

// begin creates a copier for each partition, starting where the earlier increments or an interrupted attempt ended.
func (t *incrementWriter) begin(ctx context.Context, earlier []*manifest) error {
	actual, err := t.topology.Check(ctx)
	if err != nil {
		return fmt.Errorf("back up this program's topics with the prefix %s: %w", t.prefix, err)
	}

	recoveries, err := topology.ReadRecoveries(ctx, t.client, t.prefix)
	if err != nil {
		return err
	}

	// Find the latest state of each partition. The new increment keeps the offsets, but lists only its own files.
	known := map[event.Position]*partitionState{}
	for _, m := range earlier {
		t.LastOperation = m.LastOperation
		for _, partition := range m.Partitions {
			known[partition.at(0)] = partition
			partition.Files = nil
			t.Previous = m.sum
		}
	}

	for _, partition := range t.resumablePartitions() {
		known[partition.at(0)] = partition
	}

	isKeyed := aggregates.KeyedLogs(t.Program.Logs)
	for _, log := range t.Program.Names() {
		id := actual[log].TopicIDs[t.topics(log).Events]
		for number := range actual[log].Partitions {
			recovery := recoveries.Of(log, number)
			partition := &partitionState{
				Log:        log,
				Partition:  number,
				Keyed:      isKeyed[log],
				TopicID:    hex.EncodeToString(id[:]),
				Generation: recovery.CurrentGeneration(),
			}
			if previous := known[partition.at(0)]; previous != nil {
				if previous.TopicID != partition.TopicID || previous.Generation != partition.Generation {
					return fmt.Errorf("%w: %s has a backup of other topics than the present %s, as after a restore "+
						"or a recovery: keep it, and choose an empty folder",
						event.ErrConfig, filepath.Dir(t.dir), t.topics(log).Events)
				}

				partition = previous
			}

			delete(known, partition.at(0))
			t.logIDs[partition.at(0)] = recovery.LogID(t.topics(log).Events, id)
			c := &copier{
				incrementWriter: t,
				saved:           partition,
				recovery:        recovery,
				partitionState:  *partition,
				eventTypes:      map[string]bool{},
			}
			t.isRecovered = t.isRecovered || recovery.LostAt(t.topics(log).Events) > 0
			if recovery != nil && recovery.Commands != nil {
				c.loss = *recovery.Commands
			}

			t.Partitions = append(t.Partitions, partition)
			t.copiers = append(t.copiers, c)
		}
	}

	// Any remaining entry is a partition that the application does not have.
	for at := range known {
		return fmt.Errorf(
			"%w: the backup has %s, but this program does not: use the one that runs, or choose an empty folder",
			event.ErrConfig, at.Aggregate)
	}

	return os.MkdirAll(t.dir, 0o700)
}

// saveProgress records in progressFile how far a partition has been copied.
func (t *incrementWriter) saveProgress(c *copier) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	*c.saved = c.partitionState
	text, err := json.Marshal(&t.manifest)
	if err != nil {
		return err
	}

	return writeFile(filepath.Join(t.dir, progressFile), text)
}

// finish writes the schemas and the manifest, and renames the increment's folder to its final name.
func (t *incrementWriter) finish(finalDir string) error {
	t.noteUnknownTypes()

	schemas, err := proto.Marshal(t.schemaFiles())
	if err != nil {
		return err
	}

	t.Schemas = file{Name: schemasFile, SHA256: checksum(schemas), Bytes: int64(len(schemas))}
	text, err := json.MarshalIndent(&t.manifest, "", " ")
	if err != nil {
		return err
	}

	// keep contains the files to write now. Its keys later also list the files that must not be removed.
	keep := map[string][]byte{
		schemasFile:  schemas,
		manifestFile: text,
		sumFile:      []byte(checksum(text) + "  " + manifestFile + "\n"),
	}
	for name, data := range keep {
		if err := writeFile(filepath.Join(t.dir, name), data); err != nil {
			return err
		}
	}

	if err := renameDurably(t.dir, finalDir); err != nil {
		return err
	}

	for _, f := range t.files() {
		keep[f.Name] = nil
	}

	// Remove the leftovers of interrupted attempts. They do no harm, so errors are ignored.
	entries, _ := os.ReadDir(finalDir)
	for _, e := range entries {
		if _, kept := keep[e.Name()]; !kept {
			_ = os.Remove(filepath.Join(finalDir, e.Name()))
		}
	}

	return nil
}

// schemaFiles returns the proto files of all events, so that the backup can be read without the application. Each file
// follows the files that it imports.
func (t *incrementWriter) schemaFiles() *descriptorpb.FileDescriptorSet {
	set := &descriptorpb.FileDescriptorSet{}
	seen := map[string]bool{}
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
