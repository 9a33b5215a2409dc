package wire

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// Hold is the reason why the processor does not decide a command of a [Replay]. The zero value means that the command
// is not held.
type Hold uint8

// The reasons for a hold. Their numbers are stored.
const (
	// HoldDifferent means that the event or record has caused a different command to the stream before.
	HoldDifferent Hold = 1 + iota
	// HoldFailed means that the command was sent before, and was not accepted.
	HoldFailed
	// HoldRestored means that a command with this ID was accepted, but cannot be compared, because it was restored from
	// a backup without its digest.
	HoldRestored
	// HoldUnknown means that the event or record is older than the deduplication window or the last restore, so that
	// the command may have had its effect.
	HoldUnknown
	// HoldMissing means that the command has never been sent.
	HoldMissing
	// HoldCorrected means that a correction with this ID has been accepted already. This hold cannot be released,
	// because a consumer that repeats a correction after a crash may not derive the same command again.
	HoldCorrected
)

var holdNames = []string{"", "different", "failed", "restored", "unknown", "missing", "corrected"}

// String returns the name that operators use, such as "failed". It is empty for the zero value.
func (h Hold) String() string {
	if int(h) >= len(holdNames) {
		h = HoldUnknown
	}

	return holdNames[h]
}

// MayHaveHadEffect reports whether the event or record may have had its effect on the stream before the replay.
func (h Hold) MayHaveHadEffect() bool { return h != 0 && h != HoldFailed && h != HoldMissing }

// MarshalText implements encoding.TextMarshaler.
func (h Hold) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. The error wraps [event.ErrInvalid].
func (h *Hold) UnmarshalText(text []byte) error {
	i := slices.Index(holdNames, string(text))
	if i < 0 {
		return fmt.Errorf("%w: %.40q is not the reason for a hold; these are %s",
			event.ErrInvalid, text, strings.Join(holdNames[1:], ", "))
	}

	*h = Hold(i)
	return nil
}

// Replay marks a command that a consumer sends for an event or a record that an operator has made it read again. Such a
// command has no new effect: unless it repeats an accepted command, the processor holds it. The mark also contains the
// holds that the operator has released, which means that the command is decided despite them.
//
// The zero value is the mark of an ordinary command. The numbers are stored.
type Replay uint8

// Replayed is the mark of a replay that releases no hold.
const Replayed Replay = 1

// replayedName begins the text form of a mark.
const replayedName = "replayed"

// NewReplay returns the mark for the commands of a seek. sendsMissing releases [HoldMissing].
func NewReplay(sendsMissing bool) Replay {
	if sendsMissing {
		return Replayed.Release(HoldMissing)
	}

	return Replayed
}

// Release returns the mark of a replay that also releases h.
func (r Replay) Release(h Hold) Replay { return r | Replayed | 1<<h }

// Releases reports whether a command with this mark is decided despite h.
func (r Replay) Releases(h Hold) bool { return h != 0 && h != HoldCorrected && r&(1<<h) != 0 }

// String returns "replayed", followed by the released holds, such as "replayed,missing". It is empty for the zero
// value.
func (r Replay) String() string {
	if r == 0 {
		return ""
	}

	names := []string{replayedName}
	for hold, name := range holdNames {
		if r.Releases(Hold(hold)) {
			names = append(names, name)
		}
	}

	return strings.Join(names, ",")
}

// MarshalText implements encoding.TextMarshaler.
func (r Replay) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. It ignores the names that it does not know, so a mark of another
// release of cqrsflow releases less, but is still a mark. It never fails.
func (r *Replay) UnmarshalText(text []byte) error {
	*r = 0
	if len(text) == 0 {
		return nil
	}

	*r = Replayed
	for name := range strings.SplitSeq(string(text), ",") {
		if hold := slices.Index(holdNames, name); hold > 0 {
			*r = r.Release(Hold(hold))
		}
	}

	return nil
}
