package textfile

import (
	"bytes"
	"fmt"
	"io"

	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
)

// Decode returns the text of a file's content, as [NewReader] reads it without a named encoding. It also converts all
// line ends to LF, because some parsers know no other. The only error is an [*InvalidUTF8Error].
func Decode(content []byte) ([]byte, error) {
	text := bytes.NewBuffer(make([]byte, 0, len(content)+bytes.MinRead))
	if _, err := text.ReadFrom(NewLineFeedReader(bytes.NewReader(content), nil)); err != nil {
		return nil, err
	}

	return text.Bytes(), nil
}

// ReadAll reads at most limit bytes like [bounded.ReadAll], and decodes them with [Decode].
func ReadAll(r io.Reader, limit int64) ([]byte, error) {
	content, err := bounded.ReadAll(r, limit)
	if err != nil {
		return nil, err
	}

	return Decode(content)
}

// ReadFile is like [ReadAll] for a file. Its errors name the file.
func ReadFile(path string, limit int64) ([]byte, error) {
	content, err := bounded.ReadFile(path, limit)
	if err != nil {
		return nil, err
	}

	text, err := Decode(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	return text, nil
}
