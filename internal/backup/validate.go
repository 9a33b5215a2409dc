package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// maxManifestBytes is enough for a manifest that lists about two million dead letters.
const maxManifestBytes = 256 << 20

// eventsFileName matches the names of files with events. Its groups are the log and the partition.
var eventsFileName = regexp.MustCompile(`^([A-Za-z0-9_-]+)-([0-9]+)-[0-9]+\.jsonl\.zst$`)

// openRegular opens a file of a backup for reading. It rejects pipes and devices, because reading them might never end.
func openRegular(path string) (f *os.File, size int64, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return nil, 0, fmt.Errorf("%s is not a regular file", path)
	}

	f, err = os.Open(path)
	return f, info.Size(), err
}

// readSmallFile reads a manifest, its checksum or the progress of an increment.
func readSmallFile(path string) ([]byte, error) {
	f, size, err := openRegular(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if size > maxManifestBytes {
		return nil, fmt.Errorf("%s has %d bytes; at most %d are allowed", path, size, maxManifestBytes)
	}

	text := make([]byte, size)
	_, err = f.ReadAt(text, 0)
	return text, err
}

// validate checks a manifest by itself and against the earlier manifests. The checksum is not enough, because a person
// who edits a manifest can also compute a new checksum.
func (m *manifest) validate(earlier []*manifest) error {
	switch {
	case m.Format < 1:
		return errors.New("it has no format")
	case m.Schemas.Name != schemasFile:
		return fmt.Errorf("it names the schemas %.100q instead of %s", m.Schemas.Name, schemasFile)
	case m.Operations != nil && m.Operations.Name != operationsFile:
		return fmt.Errorf("it names the operations %.100q instead of %s", m.Operations.Name, operationsFile)
	case len(m.Partitions) == 0:
		return errors.New("it has no partitions")
	}

	partitions, err := m.partitionsByPosition()
	if err != nil {
		return err
	}

	if err := m.checkUnlistedPartitions(partitions); err != nil {
		return err
	}

	if err := m.checkStateFiles(); err != nil {
		return err
	}

	if err := m.checkProgress(partitions); err != nil {
		return err
	}
	if len(earlier) == 0 {
		return nil
	}

	previous := earlier[len(earlier)-1]
	for _, before := range previous.Partitions {
		current := partitions[before.at(0)]
		if current == nil {
			return fmt.Errorf("it lacks %s, which the increment before it has", before)
		}
		if current.TopicID != before.TopicID || current.Generation != before.Generation {
			return fmt.Errorf("it has %s from another topic than the increment before it", current)
		}
	}

	counts := m.partitionCounts()
	for log, before := range previous.partitionCounts() {
		if counts[log] != before {
			return fmt.Errorf("it has %d partitions of %s, and the increment before it %d", counts[log], log, before)
		}
	}

	return nil
}

// partitionsByPosition returns the manifest's partitions, keyed by their position with the offset 0. It returns an
// error if the partitions are not numbered consecutively, or if a file has the wrong name.
func (m *manifest) partitionsByPosition() (map[event.Position]*partitionState, error) {
	partitions := map[event.Position]*partitionState{}
	nextNumber := map[string]int32{}
	names := map[string]bool{}
	for _, partition := range m.Partitions {
		if partition == nil {
			return nil, errors.New("one of its partitions is null")
		}
		if partition.Partition != nextNumber[partition.Log] {
			return nil, fmt.Errorf("it has %s where partition %d must be", partition, nextNumber[partition.Log])
		}

		nextNumber[partition.Log]++
		partitions[partition.at(0)] = partition
		if first := partitions[event.Position{Aggregate: partition.Log}]; first.Keyed != partition.Keyed {
			return nil, fmt.Errorf("only one of %s and %s is keyed", first, partition)
		}

		for _, f := range partition.Files {
			if at, ok := partitionOfFile(f.Name); !ok || at != partition.at(0) {
				return nil, fmt.Errorf("%.100q is not the name of a file of %s", f.Name, partition)
			}
			if names[f.Name] {
				return nil, fmt.Errorf("it lists %s twice", f.Name)
			}

			names[f.Name] = true
		}
	}

	return partitions, nil
}

// checkUnlistedPartitions returns an error for a partition that was removed from the manifest, but not from the folder.
func (m *manifest) checkUnlistedPartitions(partitions map[event.Position]*partitionState) error {
	entries, err := os.ReadDir(m.dir)
	if err != nil {
		return err
	}

	for _, e := range entries {
		if at, ok := partitionOfFile(e.Name()); ok && partitions[at] == nil {
			return fmt.Errorf("it lacks the partition of %s", filepath.Join(m.dir, e.Name()))
		}
	}

	return nil
}

// checkProgress checks the offsets of the consumers. With a misplaced offset, a restore would repeat or skip their
// work. An offset may be beyond the partition's last event in the backup, because consumers keep running during a
// backup.
func (m *manifest) checkProgress(partitions map[event.Position]*partitionState) error {
	for _, consumers := range []map[string]consumerinfo.Pending{m.AfterCut, m.BeforeCut, m.Others} {
		for name, progress := range consumers {
			seen := map[*partitionState]bool{}
			for _, at := range progress.Offsets {
				p := partitions[event.Position{Aggregate: at.Aggregate, Partition: at.Partition}]
				if p == nil {
					return fmt.Errorf("%.100s has an offset in %.100s/%d, which is not in the backup",
						name, at.Aggregate, at.Partition)
				}

				if seen[p] {
					return fmt.Errorf("%.100s has two offsets in %s", name, p)
				}

				seen[p] = true
			}
		}
	}

	return nil
}

// partitionOfFile returns the partition that the name of an events file refers to. ok is false for any other name.
func partitionOfFile(name string) (at event.Position, ok bool) {
	match := eventsFileName.FindStringSubmatch(name)
	if match == nil {
		return at, false
	}

	partition, err := strconv.ParseInt(match[2], 10, 32)
	return event.Position{Aggregate: match[1], Partition: int32(partition)}, err == nil
}

// partitionCounts returns the number of partitions of each log.
func (m *manifest) partitionCounts() map[string]int32 {
	counts := map[string]int32{}
	for _, p := range m.Partitions {
		counts[p.Log]++
	}

	return counts
}

// String returns, for example, "order/3".
func (p *partitionState) String() string { return fmt.Sprintf("%.100s/%d", p.Log, p.Partition) }
