package event

import (
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
)

// StreamID identifies the stream of one aggregate instance. It is unique within its aggregate type and tenant (see
// [Address]).
//
// An ID consists of 1 to 128 bytes of [A-Za-z0-9._:-]. It must not consist only of dots, because "." and ".." have a
// special meaning in URL paths. [StreamIDOf] turns any other key into an ID.
type StreamID string

// PartitionKey returns the part of the ID before its first colon, or the whole ID if it has no colon. The key of both
// "c17:order-9" and "c17" is "c17". The key has a meaning only in a decider.KeyedBoundary.
func (id StreamID) PartitionKey() StreamID {
	key, _, _ := strings.Cut(string(id), ":")
	return StreamID(key)
}

// CheckStreamID returns an error that wraps ErrInvalid if s, a string or a record's key, is not a valid stream ID.
func CheckStreamID[T ~string | ~[]byte](s T) error {
	if len(s) == 0 {
		return fmt.Errorf("%w: the stream ID is empty; it needs 1 to %d characters", ErrInvalid, maxsize.StreamID)
	}
	if len(s) > maxsize.StreamID {
		return fmt.Errorf("%w: the stream ID has %d bytes; at most %d are allowed", ErrInvalid, len(s),
			maxsize.StreamID)
	}

	dots := 0
	for i := 0; i < len(s); i++ {
		if s[i] == '.' {
			dots++
		}

		if !isStreamByte(s[i]) {
			return fmt.Errorf(
				"%w: the stream ID %q has a character at byte %d that is not one of A-Z a-z 0-9 . _ : -",
				ErrInvalid, string(s), i)
		}
	}

	if dots == len(s) {
		return fmt.Errorf("%w: the stream ID %q consists of dots, which mean something else in a URL",
			ErrInvalid, string(s))
	}

	return nil
}

func isStreamByte(b byte) bool {
	switch {
	case b >= 'a' && b <= 'z', b >= 'A' && b <= 'Z', b >= '0' && b <= '9':
		return true
	}

	return b == '.' || b == '_' || b == ':' || b == '-'
}

// Version is the number of events in a stream. Version 0 means that the stream does not exist.
type Version int64
