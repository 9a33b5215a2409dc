package keyfile

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/klauspost/compress/zstd"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
)

// These limits, in bytes, prevent a small compressed file from expanding to a large amount of memory.
const (
	maxLine   = 1 << 20
	maxWindow = 8 << 20
)

// File is an open key file. Its content stays the same even if a backup replaces the file at its path.
type File struct {
	Header
	file *os.File
}

// Open opens a key file, and reads its header. The File must be closed. The error wraps fs.ErrNotExist if there is no
// file, and event.ErrInvalid if the file is not a key file. It never quotes the content, because a file with the
// wrapping keys is easily given by mistake.
func Open(path string) (*File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("open the key file: %w", err)
	}
	if !info.Mode().IsRegular() { // Reading a pipe or a device might never end.
		return nil, fmt.Errorf("%w: the key file must be a regular file, which %s is not", event.ErrInvalid, path)
	}

	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open the key file: %w", err)
	}

	f := &File{file: file}
	if err := f.readHeader(); err != nil {
		f.Close()
		return nil, err
	}

	return f, nil
}

// Path returns the path at which the file was opened.
func (f *File) Path() string { return f.file.Name() }

// Close closes the file.
func (f *File) Close() { _ = f.file.Close() } // the file has only been read

// lines returns a scanner that starts at the first line, and a function that releases its memory.
func (f *File) lines() (_ *bufio.Scanner, release func()) {
	text, _ := zstd.NewReader(io.NewSectionReader(f.file, 0, math.MaxInt64), // the options are valid
		zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, maxLine)
	return lines, text.Close
}

func (f *File) readHeader() error {
	lines, release := f.lines()
	defer release()

	var first firstLine
	lines.Scan()
	decodeErr := json.Unmarshal(lines.Bytes(), &first)
	// The format is checked before the decoding error, because a later format may be the cause of that error.
	if first.Kind == kind && first.Format > formatVersion {
		return fmt.Errorf("%w: the key file %s has format %d, which a later cqrsflow wrote; this one reads up to %d",
			event.ErrConfig, f.Path(), first.Format, formatVersion)
	}
	if decodeErr != nil || first.Kind != kind {
		return fmt.Errorf("%w: %s is damaged, or is not a key file as `backup --key-file` writes it",
			event.ErrInvalid, f.Path())
	}

	f.Header = first.Header
	return nil
}

// Rows iterates over the rows, in the order of their IDs. It can be called repeatedly. If the file is damaged, the
// sequence ends with an error that wraps event.ErrCorrupt. The checksum is at the end, so the caller must read all rows
// once before it relies on any of them.
func (f *File) Rows(yield func(keystore.Row, error) bool) {
	if err := f.eachRow(func(row keystore.Row) bool { return yield(row, nil) }); err != nil {
		yield(keystore.Row{}, fmt.Errorf("%w: the key file %s is damaged: %w", event.ErrCorrupt, f.Path(), err))
	}
}

// eachRow calls visit for each row until visit returns false.
func (f *File) eachRow(visit func(keystore.Row) bool) error {
	lines, release := f.lines()
	defer release()

	sum := sha256.New()
	var previousID []byte
	for number := 1; lines.Scan(); number++ {
		text := lines.Bytes()
		if bytes.HasPrefix(text, []byte(lastLinePrefix)) {
			return checkEnd(lines, hex.EncodeToString(sum.Sum(nil)))
		}

		sum.Write(text)
		sum.Write([]byte{'\n'})
		if number == 1 {
			continue
		}

		row, err := parseRow(text)
		if err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
		if bytes.Compare(row.ID[:], previousID) <= 0 {
			return fmt.Errorf("line %d is repeated or out of order", number)
		}

		previousID = append(previousID[:0], row.ID[:]...)
		if !visit(row) {
			return nil
		}
	}

	return cmp.Or(lines.Err(), errors.New("its end is missing"))
}

func parseRow(text []byte) (keystore.Row, error) {
	var line keyLine
	if json.Unmarshal(text, &line) != nil {
		return keystore.Row{}, errors.New("it is not a key in JSON")
	}

	return line.row()
}

// checkEnd checks that the scanner's current line has the checksum, and is the last line.
func checkEnd(lines *bufio.Scanner, checksum string) error {
	var last lastLine
	if json.Unmarshal(lines.Bytes(), &last) != nil || last.SHA256 != checksum {
		return errors.New("it does not have its checksum")
	}
	if lines.Scan() {
		return errors.New("it has lines after its checksum")
	}

	return lines.Err()
}
