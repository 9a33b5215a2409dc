package textfile

import (
	"bufio"
	"io"

	"golang.org/x/text/encoding"
)

// NewScanner returns a scanner of the lines of r, which it decodes like [Decode]. It never returns a line that an error
// has cut short.
func NewScanner(r io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(NewLineFeedReader(r, nil))
	lines.Split(func(data []byte, atEOF bool) (advance int, line []byte, err error) {
		return bufio.ScanLines(data, atEOF && lines.Err() == nil)
	})

	return lines
}

// NewLineFeedReader is like [NewReader], but also converts the line ends CRLF and CR to LF.
func NewLineFeedReader(r io.Reader, enc encoding.Encoding) io.Reader {
	return &lineFeedReader{text: NewReader(r, enc)}
}

type lineFeedReader struct {
	text     io.Reader
	previous byte
}

func (r *lineFeedReader) Read(p []byte) (int, error) {
	n, err := r.text.Read(p)
	converted := p[:0]
	for _, b := range p[:n] {
		if b == '\r' {
			converted = append(converted, '\n')
		} else if b != '\n' || r.previous != '\r' {
			converted = append(converted, b)
		}

		r.previous = b
	}

	return len(converted), err
}
