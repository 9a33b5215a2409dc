// Package textfile turns the files that people supply into UTF-8 text.
package textfile

import (
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// InvalidUTF8Error reports the first bytes of an input that are not UTF-8.
type InvalidUTF8Error struct {
	Line int // counted from 1; a line ends with LF, CRLF or CR
}

func (e *InvalidUTF8Error) Error() string {
	return fmt.Sprintf("line %d is not valid UTF-8; save the file as UTF-8", e.Line)
}

// NewReader returns the text of r as UTF-8, without a byte order mark and with its line ends unchanged. A byte order
// mark of UTF-8 or UTF-16 decides the encoding. Without one, enc applies, and nil means UTF-8.
//
// At invalid UTF-8, Read fails with an [*InvalidUTF8Error], after it has returned all text before it.
func NewReader(r io.Reader, enc encoding.Encoding) io.Reader {
	if enc == nil {
		enc = encoding.Nop // The decoder of unicode.UTF8 would replace invalid bytes.
	}
	decoder := transform.Chain(unicode.BOMOverride(enc.NewDecoder()), encoding.UTF8Validator)

	return &reader{text: transform.NewReader(r, decoder), line: 1}
}

// reader counts the lines of text, because the validator's error has no position.
type reader struct {
	text     io.Reader
	line     int
	previous byte
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.text.Read(p)
	for _, b := range p[:n] {
		if b == '\r' || b == '\n' && r.previous != '\r' {
			r.line++
		}
		r.previous = b
	}
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		return n, &InvalidUTF8Error{Line: r.line}
	}

	return n, err
}
