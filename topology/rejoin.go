package topology

import (
	"errors"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// GroupErrorLevel returns the log level for an error that a member of a consumer group gets while reading.
//
// The level is Info if the group removed the member after its session timeout, which happens on a machine that is busy
// or was suspended. The client then rejoins automatically and continues at the committed offsets, so an operator does
// not have to act. For all other errors, the level is Warn.
func GroupErrorLevel(err error) slog.Level {
	_, isSessionErr := errors.AsType[*kgo.ErrGroupSession](err)
	willRejoin := errors.Is(err, kerr.UnknownMemberID) ||
		errors.Is(err, kerr.IllegalGeneration) ||
		errors.Is(err, kerr.RebalanceInProgress)
	if isSessionErr && willRejoin {
		return slog.LevelInfo
	}

	return slog.LevelWarn
}
