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
)

// file is a file of an increment.
type file struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
	Events int64  `json:"events,omitempty"`
	// Lines includes the commands without events. It is 0 in backups of earlier versions.
	Lines int64 `json:"lines,omitempty"`
}

// window is that of the compression. It is small, because a restore has a file of every partition open.
const window = 256 << 10

// fileWriter writes commands as compressed JSON lines.
type fileWriter struct {
	file
	prefix string
	out    *os.File
	sum    hash.Hash
	zip    *zstd.Encoder
	json   *json.Encoder
}

// createAnew replaces whatever has the name, so that a link that was planted there is never followed.
func createAnew(path string) (*os.File, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}

	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

func createFile(path, prefix string) (*fileWriter, error) {
	out, err := createAnew(path)
	if err != nil {
		return nil, err
	}

	return newFileWriter(out, prefix), nil
}

func newFileWriter(out *os.File, prefix string) *fileWriter {
	w := &fileWriter{file: file{Name: filepath.Base(out.Name())}, prefix: prefix, out: out, sum: sha256.New()}
	// the options are valid
	w.zip, _ = zstd.NewWriter(io.MultiWriter(out, w.sum), zstd.WithWindowSize(window),
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	w.json = json.NewEncoder(w.zip)
	return w
}

func (w *fileWriter) write(c *command) error {
	for i := range c.events {
		if err := w.json.Encode(new(c.line(i, w.prefix))); err != nil {
			return err
		}
	}

	w.Lines += int64(len(c.events))
	if !c.eventless() {
		w.Events += int64(len(c.events))
	}

	return nil
}

// close makes the file durable, and completes its description.
func (w *fileWriter) close() (err error) {
	if err = w.zip.Close(); err == nil {
		w.Bytes, err = w.out.Seek(0, io.SeekCurrent)
	}
	if err == nil {
		err = w.out.Sync()
	}

	w.SHA256 = hex.EncodeToString(w.sum.Sum(nil))
	return errors.Join(err, w.out.Close())
}

// writeFile replaces a small file, atomically and durably.
func writeFile(path string, data []byte) error {
	f, err := createAnew(path + ".new")
	if err != nil {
		return err
	}

	if _, err = f.Write(data); err == nil {
		err = f.Sync()
	}

	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}

	return rename(f.Name(), path)
}

// rename is durable.
func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}

	dir, err := os.Open(filepath.Dir(to))
	if err != nil {
		return err
	}

	return errors.Join(dir.Sync(), dir.Close())
}

func checksum(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// maxLine is more than the largest event (ProcessorConfig.EventBytes) takes in base64.
const maxLine = 150 << 20

// eachLine calls f with the lines of a file, which is compressed if its name ends in .zst. Errors of f get the file's
// name and the line's number.
func eachLine(path string, f func([]byte) error) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	return eachLineOf(in, path, f)
}

func eachLineOf(text io.Reader, path string, f func([]byte) error) error {
	if strings.HasSuffix(path, ".zst") {
		zip, _ := zstd.NewReader(text, zstd.WithDecoderConcurrency(1)) // the options are valid
		defer zip.Close()
		text = zip
	}

	lines, n := bufio.NewScanner(text), 1
	for lines.Buffer(nil, maxLine); lines.Scan(); n++ {
		if err := f(lines.Bytes()); err != nil {
			return fmt.Errorf("%s, line %d: %w", path, n, err)
		}
	}

	if err := lines.Err(); err != nil {
		return fmt.Errorf("%s, line %d: %w", path, n, err)
	}

	return nil
}
