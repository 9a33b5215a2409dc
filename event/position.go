package event

import (
	"fmt"
	"strconv"
	"strings"
)

// Position is a consistency token. A client receives it in the response to a command, and passes it to a query. The
// query then waits until its read model includes the command's events.
//
// A position is the offset of a partition's latest command that appended events. Its text form is
// "<aggregate>/<partition>@<offset>", such as "order/3@1024". The zero Position means that no events have been appended
// yet.
type Position struct {
	// Aggregate is the name of the aggregate type, or of its consistency boundary if it has one.
	Aggregate string
	Partition int32
	Offset    int64
}

// IsZero reports whether p refers to no partition.
func (p Position) IsZero() bool { return p.Aggregate == "" }

// String returns the text form, which is empty for the zero Position.
func (p Position) String() string {
	return string(p.Append(make([]byte, 0, len(p.Aggregate)+24)))
}

// Append appends the text form to b.
func (p Position) Append(b []byte) []byte {
	if p.IsZero() {
		return b
	}

	b = append(b, p.Aggregate...)
	b = append(b, '/')
	b = strconv.AppendInt(b, int64(p.Partition), 10)
	b = append(b, '@')
	return strconv.AppendInt(b, p.Offset, 10)
}

// ParsePosition parses the text form. Its error wraps ErrMalformed.
func ParsePosition(s string) (Position, error) {
	malformed := func() (Position, error) {
		return Position{}, fmt.Errorf(
			"%w: position %q is not of the form aggregate/partition@offset, such as order/3@1024", ErrMalformed, s)
	}
	aggregate, rest, ok := strings.Cut(s, "/")
	if !ok || aggregate == "" {
		return malformed()
	}

	partitionText, offsetText, ok := strings.Cut(rest, "@")
	if !ok {
		return malformed()
	}

	partition, err := strconv.ParseInt(partitionText, 10, 32)
	if err != nil || partition < 0 {
		return malformed()
	}

	offset, err := strconv.ParseInt(offsetText, 10, 64)
	if err != nil || offset < 0 {
		return malformed()
	}

	return Position{Aggregate: aggregate, Partition: int32(partition), Offset: offset}, nil
}

// MarshalText implements encoding.TextMarshaler, with the text of String.
func (p Position) MarshalText() ([]byte, error) { return p.Append(nil), nil }

// UnmarshalText implements encoding.TextUnmarshaler. An empty text is the zero Position.
func (p *Position) UnmarshalText(text []byte) (err error) {
	*p = Position{}
	if len(text) > 0 {
		*p, err = ParsePosition(string(text))
	}

	return err
}
