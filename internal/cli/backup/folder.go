package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
)

// format is the version of docs/format/backup.md. Readers refuse later ones.
const format = 1

// The files of an increment besides its events.
const (
	manifestFile = "manifest.json"
	sumFile      = "manifest.sha256"
	schemasFile  = "schemas.binpb"
)

// manifest describes an increment.
type manifest struct {
	Format int `json:"format"`
	// Previous is the checksum of the manifest before it.
	Previous string    `json:"previous,omitempty"`
	Prefix   string    `json:"prefix"`
	Taken    time.Time `json:"taken"`
	Parts    []*part   `json:"partitions"`
	Schemas  file      `json:"schemas"`
	// Reactors and Subscribers are what these had not done yet, by name.
	Reactors    map[string]runner.Pending `json:"reactors"`
	Subscribers map[string]runner.Pending `json:"subscribers"`
	// Others is the same for consumers that the program did not have. They can be of any kind.
	Others map[string]runner.Pending `json:"others,omitempty"`
	// Elsewhere is what the system had that is not in the log.
	Elsewhere []string `json:"elsewhere,omitempty"`

	dir, sum string
}

// part is a partition of a log.
type part struct {
	Log       string `json:"log"`
	Partition int32  `json:"partition"`
	// TopicID and Generation tell whether offsets still mean the same.
	TopicID    string `json:"topicId"`
	Generation int64  `json:"generation,omitempty"`
	// NextEvent and NextOutcome are where the next increment goes on. Latest is the latest recorded time before that.
	NextEvent   int64     `json:"nextEvent"`
	NextOutcome int64     `json:"nextOutcome"`
	Latest      time.Time `json:"latest,omitzero"`
	Files       []file    `json:"files,omitempty"`
}

// at returns a position in the partition.
func (p *part) at(offset int64) event.Position {
	return event.Position{Aggregate: p.Log, Partition: p.Partition, Offset: offset}
}

func (m *manifest) files() (all []file) {
	for _, p := range m.Parts {
		all = append(all, p.Files...)
	}

	return append(all, m.Schemas)
}

// Increment is a point that can be restored. Events and Bytes are what it has added.
type Increment struct {
	Number int       `json:"number"`
	Taken  time.Time `json:"taken"`
	Events int64     `json:"events"`
	Bytes  int64     `json:"bytes"`
	// Elsewhere says what has to be saved beside it.
	Elsewhere []string `json:"elsewhere,omitempty"`
}

func (m *manifest) describe(number int) Increment {
	i := Increment{Number: number, Taken: m.Taken, Elsewhere: m.Elsewhere}
	for _, f := range m.files() {
		i.Events = i.Events + f.Events
		i.Bytes = i.Bytes + f.Bytes
	}

	return i
}

func incrementName(number int) string { return fmt.Sprintf("%06d", number) }

var isIncrement = regexp.MustCompile(`^[0-9]{6}$`).MatchString

// open returns the manifests of a folder up to a number, or all of them if that is 0. There may be none.
func open(dir string, upTo int) (all []*manifest, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return !isIncrement(e.Name()) })
	previous := ""
	for i := 0; i < len(entries) && (upTo == 0 || i < upTo); i++ {
		m := &manifest{dir: filepath.Join(dir, incrementName(i+1))}
		text, err := readSmallFile(filepath.Join(m.dir, manifestFile))
		sum, sumErr := readSmallFile(filepath.Join(m.dir, sumFile))
		m.sum = checksum(text)
		if errors.Join(err, sumErr) != nil {
			return nil, damaged(i+1, errors.Join(err, sumErr))
		}

		switch err := json.Unmarshal(text, m); {
		case !strings.HasPrefix(string(sum), m.sum):
			return nil, damaged(i+1, fmt.Errorf("%s does not have its checksum", filepath.Join(m.dir, manifestFile)))
		case m.Format > format:
			return nil, fmt.Errorf("%w: %s has format %d, which a later cqrsflow wrote; this one reads up to %d",
				event.ErrConfig, m.dir, m.Format, format)
		case err != nil:
			return nil, damaged(i+1, err)
		case m.Previous != previous:
			return nil, damaged(i+1, fmt.Errorf("%s is from another backup than the increment before it", m.dir))
		}

		if err := m.validate(all); err != nil {
			return nil, damaged(i+1, fmt.Errorf("%s: %w", filepath.Join(m.dir, manifestFile), err))
		}

		all, previous = append(all, m), m.sum
	}

	if upTo > len(all) {
		return nil, fmt.Errorf("%w: %s has no increment %d; it has %d", event.ErrInvalid, dir, upTo, len(all))
	}

	return all, nil
}

func damaged(number int, err error) error {
	if number > 1 {
		err = fmt.Errorf("%w; a restore with --increment %d does not need it", err, number-1)
	}

	return fmt.Errorf("%w: increment %d of the backup is damaged or incomplete: %w", event.ErrCorrupt, number, err)
}

// whole returns an error if a file is missing or has another size, because no further increment could be restored. It
// reads none of them.
func whole(manifests []*manifest) error {
	for i, m := range manifests {
		for _, f := range m.files() {
			path := filepath.Join(m.dir, filepath.Base(f.Name))
			info, err := os.Stat(path)
			if err == nil && info.Size() != f.Bytes {
				err = fmt.Errorf("%s has %d bytes instead of %d", path, info.Size(), f.Bytes)
			}
			if err != nil {
				return damaged(i+1, err)
			}
		}
	}

	return nil
}

// Verify checks that a backup has all its files, unchanged, and that their lines form a complete log. It returns the
// increments, and needs no server. The error wraps event.ErrCorrupt, or event.ErrNotFound if there is no increment.
func Verify(ctx context.Context, s System, dir string) (all []Increment, err error) {
	manifests, err := open(dir, 0)
	if err == nil && len(manifests) == 0 {
		_, err = foreignFiles(dir) // it knows a single increment
		err = cmp.Or(err, fmt.Errorf("%w: %s has no complete backup", event.ErrNotFound, dir))
	}

	if err != nil {
		return nil, err
	}

	for i, m := range manifests {
		all = append(all, m.describe(i+1))
	}

	return all, verify(ctx, s, manifests)
}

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
	_, err = io.Copy(sum, in)
	if err == nil && hex.EncodeToString(sum.Sum(nil)) != f.SHA256 {
		err = fmt.Errorf("%s does not have its checksum", in.Name())
	}

	return err
}
