package jobs

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// Place is the place of a job in the order of pages. The zero value precedes all jobs.
type Place struct {
	Consumer string
	// Stream is Subject.StreamName.
	Stream string
	Offset int64
	ID     ID
}

// Place returns the job's place in the order of pages.
func (j *Job) Place() Place {
	return Place{Consumer: j.Consumer, Stream: j.StreamName(), Offset: j.Offset, ID: j.ID}
}

func (p Place) compare(other Place) int {
	return cmp.Or(cmp.Compare(p.Consumer, other.Consumer), cmp.Compare(p.Stream, other.Stream),
		cmp.Compare(p.Offset, other.Offset), cmp.Compare(p.ID, other.ID))
}

// cursor is the content of Page.Cursor. It carries the total of the first page, so that later pages need not count.
type cursor struct {
	last  Place
	total int
}

const cursorSeparator = "\x00"

func (c cursor) String() string {
	offset := fmt.Sprintf("%019d", c.last.Offset)
	fields := []string{c.last.Consumer, c.last.Stream, offset, string(c.last.ID), strconv.Itoa(c.total)}
	return base64.RawURLEncoding.EncodeToString([]byte(strings.Join(fields, cursorSeparator)))
}

// parseCursor returns the zero cursor for an empty text.
func parseCursor(text string) (cursor, error) {
	if text == "" {
		return cursor{}, nil
	}

	invalid := fmt.Errorf("%w: the cursor is not that of a page of jobs", event.ErrInvalid)
	decoded, err := base64.RawURLEncoding.DecodeString(text)
	fields := strings.Split(string(decoded), cursorSeparator)
	last := len(fields) - 1
	if err != nil || last < 4 {
		return cursor{}, invalid
	}

	stream := strings.Join(fields[1:last-2], cursorSeparator) // the key of a damaged record can contain any byte
	offset, offsetErr := strconv.ParseInt(fields[last-2], 10, 64)
	total, totalErr := strconv.Atoi(fields[last])
	if offsetErr != nil || totalErr != nil || total < 1 {
		return cursor{}, invalid
	}

	return cursor{Place{Consumer: fields[0], Stream: stream, Offset: offset, ID: ID(fields[last-1])}, total}, nil
}
