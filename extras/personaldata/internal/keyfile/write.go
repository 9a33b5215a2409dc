package keyfile

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/zstd"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// temporarySuffix follows the name of a key file while its successor is written. The name is fixed, so that the next
// backup removes the keys that a killed process has left behind.
const temporarySuffix = ".cqrsflow-unfinished"

// Replace creates or replaces a key file, atomically and durably, with the mode 0600. The rows must be in the order of
// their IDs. If the sequence has an error, Replace returns that error and leaves the old file unchanged. Calls for the
// same path must not be concurrent. A .gitignore next to the file keeps it out of Git.
func Replace(path string, header Header, rows iter.Seq2[keystore.Row, error]) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}

	temporary := path + temporarySuffix
	if err := safefile.GitIgnore(filepath.Dir(path), filepath.Base(path), filepath.Base(temporary)); err != nil {
		return err
	}

	if err := os.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	out, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	writeErr := write(out, header, rows)
	if err := errors.Join(writeErr, out.Close()); err != nil {
		return errors.Join(err, os.Remove(temporary))
	}

	if err := os.Rename(temporary, path); err != nil {
		return errors.Join(err, os.Remove(temporary))
	}

	// Without this, a power failure could bring back the old file, with keys that have been erased since.
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}

	return errors.Join(dir.Sync(), dir.Close())
}

// write writes the content of a key file, and syncs it to the disk.
func write(out *os.File, header Header, rows iter.Seq2[keystore.Row, error]) error {
	compressed, err := zstd.NewWriter(out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}

	sum := sha256.New()
	lines := json.NewEncoder(io.MultiWriter(compressed, sum))
	if err := lines.Encode(firstLine{Kind: kind, Format: formatVersion, Header: header}); err != nil {
		return err
	}

	for row, err := range rows {
		if err != nil {
			return err
		}

		if err := lines.Encode(lineOf(&row)); err != nil {
			return err
		}
	}

	if err := lines.Encode(lastLine{SHA256: hex.EncodeToString(sum.Sum(nil))}); err != nil {
		return err
	}

	if err := compressed.Close(); err != nil {
		return err
	}

	return out.Sync()
}
