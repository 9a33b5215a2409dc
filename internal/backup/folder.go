package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// formatVersion is the version of the format that docs/format/backup.md describes. Readers reject other versions. The
// folder testdata/format-2 has a sample.
const formatVersion = 2

// The files of an increment besides its events.
const (
	manifestFile = "manifest.json"
	sumFile      = "manifest.sha256"
	schemasFile  = "schemas.binpb"
)

// manifest describes an increment.
type manifest struct {
	Format int `json:"format"`
	// Previous is the checksum of the previous increment's manifest.
	Previous   string            `json:"previous,omitempty"`
	Prefix     string            `json:"prefix"`
	Taken      time.Time         `json:"taken"`
	Partitions []*partitionState `json:"partitions"`
	Schemas    file              `json:"schemas"`
	// AfterCut and BeforeCut contain the pending work of each consumer, by name. See sectionOf.
	AfterCut  map[string]consumerinfo.Pending `json:"reactors"`
	BeforeCut map[string]consumerinfo.Pending `json:"subscribers"`
	// Others contains the pending work of consumers that existed in Kafka but not in the application that took the
	// backup. They can be reactors, subscribers or projections.
	Others map[string]consumerinfo.Pending `json:"others,omitempty"`
	// LostPositions contains the names of the reactors and outbound topics that had run, but had lost their offsets.
	LostPositions []string `json:"lostPositions,omitempty"`
	// IsFinal is true if the system was stopped and closed for this increment (see TakeFinal).
	IsFinal bool `json:"final,omitempty"`
	// Pauses contains the paused consumers, by name.
	Pauses map[string]operator.Pause `json:"pauses,omitempty"`
	// PersonalStores contains the names of the subscribers that have stored personal data in any release.
	PersonalStores []string `json:"personalStores,omitempty"`
	// Features contains the file with the state of each feature that has one (program.Backup), by the feature's name.
	Features map[string]file `json:"features,omitempty"`
	// Operations is nil if no operation was recorded since the previous increment. LastOperation is the ID of the
	// operation after which the next increment continues.
	Operations    *file  `json:"operations,omitempty"`
	LastOperation string `json:"lastOperation,omitempty"`
	// HasAccountsFile is false if the system had no accounts to save. It is nil if the increment leaves the accounts
	// out, if the application has none, and in the releases up to 0.2.0.
	HasAccountsFile *bool `json:"accountsFile,omitempty"`
	// Omissions describes the system's data that the increment does not contain.
	Omissions []string `json:"elsewhere,omitempty"`
	// Warnings describes the unfinished work that a restore of the increment cannot continue.
	Warnings []string `json:"warnings,omitempty"`

	// dir is the increment's folder, and sum is the checksum of its manifest file.
	dir, sum string
}

// sectionOf returns the map in which the manifest has the pending work of consumers like the given one.
func (m *manifest) sectionOf(consumer consumerinfo.Description) map[string]consumerinfo.Pending {
	if consumer.IsTransactional {
		return m.AfterCut
	}

	return m.BeforeCut
}

// partitionState describes a partition of a log in an increment.
type partitionState struct {
	Log       string `json:"log"`
	Partition int32  `json:"partition"`
	// Keyed is true if the log is a keyed boundary.
	Keyed bool `json:"keyed,omitempty"`
	// TopicID and Generation identify the log that the offsets refer to. The generation changes when the log is
	// recovered after a loss.
	TopicID    string `json:"topicId"`
	Generation int64  `json:"generation,omitempty"`
	// NextEvent and NextOutcome are the offsets at which the next increment continues. Latest is the latest recorded
	// time of the events before NextEvent.
	NextEvent   int64     `json:"nextEvent"`
	NextOutcome int64     `json:"nextOutcome"`
	Latest      time.Time `json:"latest,omitzero"`
	Files       []file    `json:"files,omitempty"`
}

// at returns the position of an offset in the partition. Maps use at(0) as the key for the partition itself.
func (p *partitionState) at(offset int64) event.Position {
	return event.Position{Aggregate: p.Log, Partition: p.Partition, Offset: offset}
}

// files returns all files that the manifest lists.
func (m *manifest) files() (all []file) {
	for _, p := range m.Partitions {
		all = append(all, p.Files...)
	}

	if m.Operations != nil {
		all = append(all, *m.Operations)
	}

	all = slices.AppendSeq(all, maps.Values(m.Features))
	return append(all, m.Schemas)
}

// Increment describes a point in time that can be restored. Events and Bytes count only the data that this increment
// added.
type Increment struct {
	Number int       `json:"number"`
	Taken  time.Time `json:"taken"`
	Events int64     `json:"events"`
	Bytes  int64     `json:"bytes"`
	// Elsewhere describes the data that the increment does not contain, and that has to be saved separately.
	Elsewhere []string `json:"elsewhere,omitempty"`
	// Warnings describes the unfinished work that a restore of the increment cannot continue.
	Warnings []string `json:"warnings,omitempty"`
	// KeyFile describes the key file that was written or verified. Only the latest increment has it.
	KeyFile *program.KeyFile `json:"keyFile,omitempty"`
}

// describe returns a summary of the increment, which has the given number.
func (m *manifest) describe(number int) Increment {
	increment := Increment{Number: number, Taken: m.Taken, Elsewhere: m.Omissions, Warnings: m.Warnings}
	for _, f := range m.files() {
		increment.Events += f.Events
		increment.Bytes += f.Bytes
	}

	return increment
}

// incrementName returns the name of an increment's folder, such as "000001".
func incrementName(number int) string { return fmt.Sprintf("%06d", number) }

// isIncrement reports whether a name has the form of incrementName.
var isIncrement = regexp.MustCompile(`^[0-9]{6}$`).MatchString

// readManifests returns the manifests of the increments in a folder, from the first to the number lastIncrement. If
// lastIncrement is 0, it returns all manifests. The result may be empty.
func readManifests(dir string, lastIncrement int) ([]*manifest, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	increments := slices.DeleteFunc(entries, func(e os.DirEntry) bool { return !isIncrement(e.Name()) })
	count := len(increments)
	if lastIncrement != 0 {
		count = min(count, lastIncrement)
	}

	var manifests []*manifest
	for range count {
		m, err := readNextManifest(dir, manifests)
		if err != nil {
			return nil, err
		}

		manifests = append(manifests, m)
	}

	if lastIncrement > len(manifests) {
		return nil, fmt.Errorf("%w: %s has no increment %d; it has %d",
			event.ErrInvalid, dir, lastIncrement, len(manifests))
	}

	return manifests, nil
}

// readNextManifest reads and validates the manifest that follows the earlier ones.
func readNextManifest(dir string, earlier []*manifest) (*manifest, error) {
	number := len(earlier) + 1
	next := &manifest{dir: filepath.Join(dir, incrementName(number))}
	path := filepath.Join(next.dir, manifestFile)
	text, textErr := readSmallFile(path)
	sum, sumErr := readSmallFile(filepath.Join(next.dir, sumFile))
	if err := errors.Join(textErr, sumErr); err != nil {
		return nil, damagedError(number, err)
	}

	next.sum = checksum(text)
	if !strings.HasPrefix(string(sum), next.sum) {
		return nil, damagedError(number, fmt.Errorf("%s does not have its checksum", path))
	}

	// The format is checked before the decoding error, because an unknown format may be the cause of that error.
	decodeErr := json.Unmarshal(text, next)
	if next.Format != 0 && next.Format != formatVersion {
		return nil, fmt.Errorf("%w: %s has format %d, but this program reads only format %d",
			event.ErrConfig, next.dir, next.Format, formatVersion)
	}

	if decodeErr != nil {
		return nil, damagedError(number, decodeErr)
	}

	previousSum := ""
	if len(earlier) > 0 {
		previousSum = earlier[len(earlier)-1].sum
	}
	if next.Previous != previousSum {
		return nil, damagedError(number, fmt.Errorf("%s is from another backup than the increment before it", next.dir))
	}

	if err := next.validate(earlier); err != nil {
		return nil, damagedError(number, fmt.Errorf("%s: %w", path, err))
	}

	return next, nil
}

// damagedError returns the error for a damaged increment. It names the last increment that can still be restored.
func damagedError(number int, err error) error {
	if number > 1 {
		err = fmt.Errorf("%w; a restore with --increment %d does not need it", err, number-1)
	}

	return fmt.Errorf("%w: increment %d of the backup is damaged or incomplete: %w", event.ErrCorrupt, number, err)
}

// checkFileSizes returns an error if a file is missing or has the wrong size, because an increment that is added to a
// damaged backup could never be restored. It does not read the files.
func checkFileSizes(manifests []*manifest) error {
	for i, m := range manifests {
		for _, f := range m.files() {
			path := filepath.Join(m.dir, filepath.Base(f.Name))
			info, err := os.Stat(path)
			if err != nil {
				return damagedError(i+1, err)
			}
			if info.Size() != f.Bytes {
				return damagedError(i+1, fmt.Errorf("%s has %d bytes instead of %d", path, info.Size(), f.Bytes))
			}
		}
	}

	return nil
}

// Verify checks that a backup has all its files, unchanged, and that their lines form a complete log. It returns the
// increments, and needs no server. The error wraps event.ErrCorrupt, or event.ErrNotFound if there is no increment.
// If s.Keys names a key file, Verify also checks that the file is intact and has the keys of all events.
func Verify(ctx context.Context, s System, dir string) (all []Increment, err error) {
	if err := s.checkKeyOptions(); err != nil {
		return nil, err
	}

	manifests, err := readCompleteManifests(dir)
	if err != nil {
		return nil, err
	}

	for i, m := range manifests {
		all = append(all, m.describe(i+1))
	}

	if err := verify(ctx, s, manifests); err != nil {
		return all, err
	}

	all[len(all)-1].KeyFile, err = verifyKeys(ctx, s, manifests)
	return all, err
}

// check verifies the size and the checksum of the file in dir.
func (f file) check(dir string) error {
	in, size, err := openRegular(filepath.Join(dir, filepath.Base(f.Name)))
	if err != nil {
		return err
	}
	defer in.Close()
	if size != f.Bytes {
		return fmt.Errorf("%s has %d bytes instead of %d", in.Name(), size, f.Bytes)
	}

	sum := sha256.New()
	if _, err := io.Copy(sum, in); err != nil {
		return err
	}
	if hex.EncodeToString(sum.Sum(nil)) != f.SHA256 {
		return fmt.Errorf("%s does not have its checksum", in.Name())
	}

	return nil
}

// readCompleteManifests returns the manifests of all increments, and fails if there is none.
func readCompleteManifests(dir string) ([]*manifest, error) {
	manifests, err := readManifests(dir, 0)
	if err != nil {
		return nil, err
	}

	if len(manifests) == 0 {
		// foreignFiles returns a more helpful error if dir is the folder of a single increment.
		if _, err := foreignFiles(dir); err != nil {
			return nil, err
		}

		return nil, fmt.Errorf("%w: %s has no complete backup", event.ErrNotFound, dir)
	}

	return manifests, nil
}
