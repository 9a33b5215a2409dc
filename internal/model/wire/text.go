package wire

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
)

// ParsePositions parses a comma-separated list of positions, as in the HTTP header Cqrs-After. It returns nil for an
// empty string.
func ParsePositions(s string) ([]event.Position, error) {
	var out []event.Position
	for part := range strings.SplitSeq(s, ",") {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}

		p, err := event.ParsePosition(part)
		if err != nil {
			return nil, err
		}

		out = append(out, p)
	}

	return out, nil
}

// FormatPositions joins the text forms of the positions with ", ". It omits zero positions.
func FormatPositions(positions []event.Position) string {
	parts := make([]string, 0, len(positions))
	for _, p := range positions {
		if !p.IsZero() {
			parts = append(parts, p.String())
		}
	}

	return strings.Join(parts, ", ")
}

// ParseMetadata parses and checks the text form (see [event.Metadata.String]). The pairs may be in any order, and
// spaces around keys and values are ignored. In a value, only "," and "%" have to be percent-encoded. An empty text
// yields nil. Errors wrap [event.ErrInvalid].
func ParseMetadata(text string) (event.Metadata, error) {
	if text == "" {
		return nil, nil
	}

	if pairs := strings.Count(text, ",") + 1; pairs > maxsize.MetadataPairs {
		return nil, fmt.Errorf("%w: the metadata has %d pairs; at most %d are allowed",
			event.ErrInvalid, pairs, maxsize.MetadataPairs)
	}

	m := event.Metadata{}
	for pair := range strings.SplitSeq(text, ",") {
		key, value, err := parsePair(pair)
		if err != nil {
			return nil, err
		}

		if _, repeated := m[key]; repeated {
			return nil, fmt.Errorf("%w: the metadata has the key %q twice", event.ErrInvalid, key)
		}

		m[key] = value
	}

	return m, nil
}

func parsePair(pair string) (key, value string, err error) {
	key, encoded, found := strings.Cut(pair, "=")
	if !found {
		return "", "", fmt.Errorf("%w: the metadata %.64q is not KEY=VALUE; write a comma in a value as %%2C",
			event.ErrInvalid, pair)
	}

	key = strings.TrimSpace(key)
	value, err = url.PathUnescape(strings.TrimSpace(encoded))
	if err != nil {
		return "", "", fmt.Errorf("%w: the metadata value of %.64q is not percent-encoded; write %% as %%25",
			event.ErrInvalid, key)
	}

	return key, value, event.Metadata{key: value}.Check()
}

// AppendEventID appends the ID of the event at version v of stream s to b (see event.Envelope.ID).
func AppendEventID(b []byte, s event.StreamID, v event.Version) []byte {
	b = append(b, s...)
	b = append(b, '/')
	return strconv.AppendInt(b, int64(v), 10)
}

// ParseStreamID returns s as a StreamID if it is valid. Its error wraps ErrInvalid and reports the offending byte.
func ParseStreamID(s string) (event.StreamID, error) {
	if err := event.CheckStreamID(s); err != nil {
		return "", err
	}

	return event.StreamID(s), nil
}
