package plan

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
)

// Entries returns the entries of all files, merged by their times. Each file keeps its order, and entries with the same
// time keep the order of the files. The sequence ends after an error.
func (p *Plan) Entries() iter.Seq2[*Entry, error] {
	return func(yield func(*Entry, error) bool) {
		var readers []*reader
		for _, file := range p.Files {
			next, stop := iter.Pull2(Decode[Entry](file.entries))
			defer stop()
			readers = append(readers, &reader{file: file, next: next})
		}

		for {
			for _, r := range readers {
				if err := r.fill(); err != nil {
					yield(nil, err)
					return
				}
			}

			readers = slices.DeleteFunc(readers, func(r *reader) bool { return r.head == nil })
			if len(readers) == 0 {
				return
			}

			first := slices.MinFunc(readers, func(a, b *reader) int { return a.head.Time().Compare(b.head.Time()) })
			if !yield(first.head, nil) {
				return
			}

			first.head = nil
		}
	}
}

// reader holds the next entry of a file.
type reader struct {
	file *File
	next func() (*Entry, error, bool)
	head *Entry
}

// fill reads the head if there is none. It stays nil at the end of the file.
func (r *reader) fill() (err error) {
	if r.head != nil {
		return nil
	}

	r.head, err, _ = r.next()
	if r.head != nil {
		r.head.file = r.file
	}

	return err
}

// CheckTimes returns an error unless all commands have times, which never decrease. reason says what needs that.
func (p *Plan) CheckTimes(reason string) error {
	var latest time.Time
	var previous *Entry
	for entry, err := range p.Entries() {
		if err != nil {
			return err
		}

		for _, command := range entry.Commands {
			if command.Time.IsZero() {
				return fmt.Errorf("%w: %s has no effective time, which each row needs %s; give it one with --time, "+
					"or in the import's code; nothing was sent", event.ErrInvalid, entry.Place(), reason)
			}
			if command.Time.Before(latest) {
				return fmt.Errorf("%w: %s (%s) is earlier than %s (%s); sort each file by time, oldest first, "+
					"which is needed %s; nothing was sent", event.ErrInvalid,
					entry.Place(), command.Time.Format(time.RFC3339Nano),
					previous.Place(), latest.Format(time.RFC3339Nano), reason)
			}

			latest, previous = command.Time, entry
		}
	}

	return nil
}

// CheckKeys returns an error if two files of one import have the same key. The history cannot show whether such rows
// agree, because it is read before either is sent.
func (p *Plan) CheckKeys() error {
	var seen spill.Map[string]
	defer seen.Close()
	for i, file := range p.Files {
		sharesName := func(other *File) bool { return other != file && other.Name == file.Name }
		if !slices.ContainsFunc(p.Files, sharesName) {
			continue
		}

		for entry, err := range Decode[Entry](file.entries) {
			if err != nil {
				return err
			}

			if earlier, isTaken := seen.Get(entry.ID); isTaken {
				return fmt.Errorf("%w: line %d of %s has the key of line %d of %s; remove the rows in which the files "+
					"overlap; nothing was sent", event.ErrMalformed, entry.Line(), file.Path, earlier[1],
					p.Files[earlier[0]].Path)
			}

			seen.Set(entry.ID, spill.Value{int64(i), entry.Line()})
		}
	}

	return seen.Err()
}
