package topology

import (
	"errors"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// GroupErrorLevel returns the level at which to log an error that a member of a consumer group gets while reading. It
// is a warning, unless the group merely continued without this member because it was silent for longer than its session
// timeout, on a machine that is busy or was asleep. The client then rejoins automatically and continues at the
// committed offsets, so nobody needs to act.
func GroupErrorLevel(err error) slog.Level {
	if _, ok := errors.AsType[*kgo.ErrGroupSession](err); ok &&
		(errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration) ||
			errors.Is(err, kerr.RebalanceInProgress)) {
		return slog.LevelInfo
	}

	return slog.LevelWarn
}
