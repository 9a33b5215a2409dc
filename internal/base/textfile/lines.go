package textfile

import (
	"bufio"
	"io"
)

// NewScanner returns a scanner of the lines of r, which it decodes like [Decode]. It never returns a line that an error
// has cut short.
func NewScanner(r io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(&lineFeedReader{text: NewReader(r, nil)})
	lines.Split(func(data []byte, atEOF bool) (advance int, line []byte, err error) {
		return bufio.ScanLines(data, atEOF && lines.Err() == nil)
	})

	return lines
}

// lineFeedReader converts the line ends CRLF and CR to LF.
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
