// Package accountfile writes and reads the encrypted file in which a backup saves the accounts
// (auth/accounts/FORMAT.md).
//
// Each backup replaces the file, because an erased user would stay in the increments forever. It is written after the
// increment, so that a failure does not cost the backup of the events. A restore merges the file with the database and
// the log, because any of the three can be the oldest. An erasure in one of them wins.
package accountfile

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

const (
	// firstLine names the format and its version.
	firstLine = "cqrsflow accounts file 1"
	// keyPurpose derives the key of the file from the setting identity.keys.
	keyPurpose   = "accounts file"
	maxLineBytes = 64 << 20
)

// line is the content of each further line, which is encrypted separately. File, Number and IsLast reveal lines that
// were removed, reordered or taken from another file.
type line struct {
	File   string `json:"file"`
	Number int    `json:"number"`
	IsLast bool   `json:"last,omitempty"`
	Origin Origin `json:"origin,omitzero"`
	accountdb.Batch
}

// Origin is the durable form of program.AccountsOrigin.
type Origin struct {
	TopicID string    `json:"topicId"`
	Taken   time.Time `json:"taken"`
}

// Source calls visit with each batch of a new file, and stops at the first error.
type Source func(visit func(accountdb.Batch) error) error

// Replace creates or replaces a file, atomically and durably, with the mode 0600. After an error, the old file is
// unchanged. Calls for the same path must not be concurrent. A .gitignore next to the file keeps it out of Git.
func Replace(path string, keys secret.Keys, origin Origin, source Source) error {
	return safefile.ReplaceSecret(path, func(out io.Writer) error {
		return write(out, keys.Derive(keyPurpose), origin, source)
	})
}

func write(out io.Writer, keys secret.Keys, origin Origin, source Source) error {
	if _, err := fmt.Fprintln(out, firstLine); err != nil {
		return err
	}

	next := line{File: rand.Text(), Origin: origin}
	writeLine := func(batch accountdb.Batch) error {
		next.Number++
		next.Batch = batch
		text, err := json.Marshal(next)
		if err != nil {
			return err
		}

		_, err = fmt.Fprintln(out, keys.Seal(text))
		return err
	}
	if err := source(writeLine); err != nil {
		return err
	}

	next.IsLast = true
	return writeLine(accountdb.Batch{})
}

// Read returns the batches of a file. The sequence ends with an error unless the file is complete. That error wraps
// fs.ErrNotExist if there is no file, and event.ErrCorrupt if it is damaged or the keys do not fit.
func Read(path string, keys secret.Keys) iter.Seq2[accountdb.Batch, error] {
	return func(yield func(accountdb.Batch, error) bool) {
		err := read(path, keys.Derive(keyPurpose), func(l line) bool { return yield(l.Batch, nil) })
		if err != nil {
			yield(accountdb.Batch{}, err)
		}
	}
}

// Describe reads a whole file, and returns its origin and its number of users. The errors are those of [Read].
func Describe(path string, keys secret.Keys) (origin Origin, users int64, err error) {
	err = read(path, keys.Derive(keyPurpose), func(l line) bool {
		origin = l.Origin
		users += int64(len(l.Users))
		return true
	})
	return origin, users, err
}

// read calls visit with each line, until visit returns false.
func read(path string, keys secret.Keys, visit func(line) bool) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()

	corrupt := func(problem string) error { return fmt.Errorf("%w: %s %s", event.ErrCorrupt, path, problem) }
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxLineBytes)
	if !lines.Scan() || lines.Text() != firstLine {
		return errors.Join(corrupt("is not an accounts file of this release or an earlier one"), lines.Err())
	}

	var previous line
	for lines.Scan() {
		text, ok := keys.Open(lines.Text())
		if !ok {
			return corrupt("is damaged, or was encrypted with a key that is not in identity.keys")
		}

		var current line
		err := json.Unmarshal(text, &current)
		isSameFile := previous.Number == 0 || current.File == previous.File
		if err != nil || !isSameFile || current.Number != previous.Number+1 {
			return corrupt("is damaged")
		}
		if !visit(current) {
			return nil
		}

		previous = current
	}

	if !previous.IsLast {
		return errors.Join(corrupt("is incomplete"), lines.Err())
	}

	return lines.Err()
}
