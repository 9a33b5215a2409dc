package topology

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestGroupErrorLevel(t *testing.T) {
	for _, c := range []struct {
		err  error
		want slog.Level
	}{
		{&kgo.ErrGroupSession{Err: kerr.UnknownMemberID}, slog.LevelInfo},
		{
			fmt.Errorf("%w: read: %w", event.ErrUnavailable, &kgo.ErrGroupSession{Err: kerr.IllegalGeneration}),
			slog.LevelInfo,
		},
		{&kgo.ErrGroupSession{Err: kerr.GroupAuthorizationFailed}, slog.LevelWarn}, // no member will be able to join
		// For example, this is the error of a commit that did not happen.
		{kerr.UnknownMemberID, slog.LevelWarn},
		{errors.New("connection refused"), slog.LevelWarn},
	} {
		if got := GroupErrorLevel(c.err); got != c.want {
			t.Errorf("%v: %v, want %v", c.err, got, c.want)
		}
	}
}
