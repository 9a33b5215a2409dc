package keyfile

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"iter"

	"github.com/klauspost/compress/zstd"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// Replace creates or replaces a key file, atomically and durably, with the mode 0600. The rows must be in the order of
// their IDs. If the sequence has an error, Replace returns that error and leaves the old file unchanged. Calls for the
// same path must not be concurrent. A .gitignore next to the file keeps it out of Git.
func Replace(path string, header Header, rows iter.Seq2[keystore.Row, error]) error {
	return safefile.ReplaceSecret(path, func(out io.Writer) error { return write(out, header, rows) })
}

// write writes the content of a key file.
func write(out io.Writer, header Header, rows iter.Seq2[keystore.Row, error]) error {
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

	return compressed.Close()
}
