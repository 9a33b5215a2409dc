package backup

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// file describes a file of an increment in the manifest.
type file struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
	Events int64  `json:"events,omitempty"`
	// Lines includes the commands without events.
	Lines int64 `json:"lines,omitempty"`
}

// compressionWindow is the zstd window in bytes. It is small, because a restore keeps one file of every partition open.
const compressionWindow = 256 << 10

// fileWriter writes commands as compressed JSON lines.
type fileWriter struct {
	file
	prefix string // the system's prefix, for the "source" of each line
	out    *os.File
	sum    hash.Hash     // the checksum of the compressed bytes
	zip    *zstd.Encoder // writes to out and sum
	json   *json.Encoder // writes to zip
}

func createFile(path, prefix string) (*fileWriter, error) {
	out, err := safefile.CreateExclusive(path)
	if err != nil {
		return nil, err
	}

	return newFileWriter(out, prefix), nil
}

func newFileWriter(out *os.File, prefix string) *fileWriter {
	w := &fileWriter{file: file{Name: filepath.Base(out.Name())}, prefix: prefix, out: out, sum: sha256.New()}
	// NewWriter cannot fail, because the options are valid.
	w.zip, _ = zstd.NewWriter(io.MultiWriter(out, w.sum), zstd.WithWindowSize(compressionWindow),
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	w.json = json.NewEncoder(w.zip)
	return w
}

func (w *fileWriter) write(c *command) error {
	for i := range c.events {
		l := c.line(i, w.prefix)
		if err := w.json.Encode(&l); err != nil {
			return err
		}
	}

	w.Lines += int64(len(c.events))
	if !c.isEventless() {
		w.Events += int64(len(c.events))
	}

	return nil
}

// close makes the file durable, and completes its description.
func (w *fileWriter) close() error {
	flushErr := w.flush()
	w.SHA256 = hex.EncodeToString(w.sum.Sum(nil))
	return errors.Join(flushErr, w.out.Close())
}

// flush ends the compressed stream, records the file's size, and syncs the file to disk.
func (w *fileWriter) flush() error {
	if err := w.zip.Close(); err != nil {
		return err
	}

	size, err := w.out.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}

	w.Bytes = size
	return w.out.Sync()
}

// writeFile replaces a small file, atomically and durably.
func writeFile(path string, data []byte) error {
	return safefile.ReplaceDurably(path, ".new", func(out io.Writer) error {
		_, err := out.Write(data)
		return err
	})
}

func checksum(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// maxLine is the maximum length of a line in bytes. It is enough for the largest possible event
// (ProcessorConfig.EventBytes), encoded in base64.
const maxLine = 150 << 20

// eachLine calls f with the lines of a file, which is compressed if its name ends in .zst. It adds the file name and
// the line number to errors from f.
func eachLine(path string, f func([]byte) error) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	return eachLineOf(in, path, f)
}

// eachLineOf is like eachLine for a file that is already open.
func eachLineOf(text io.Reader, path string, f func([]byte) error) error {
	if strings.HasSuffix(path, ".zst") {
		zip, _ := zstd.NewReader(text, zstd.WithDecoderConcurrency(1)) // the options are valid
		defer zip.Close()
		text = zip
	}

	lines := bufio.NewScanner(text)
	lines.Buffer(nil, maxLine)
	number := 1
	for ; lines.Scan(); number++ {
		if err := f(lines.Bytes()); err != nil {
			return fmt.Errorf("%s, line %d: %w", path, number, err)
		}
	}

	if err := lines.Err(); err != nil {
		return fmt.Errorf("%s, line %d: %w", path, number, err)
	}

	return nil
}

// renameDurably renames a folder so that the new name survives a crash.
func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}

	return safefile.SyncDir(filepath.Dir(to))
}
