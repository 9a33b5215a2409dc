package inbound

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// maxRepeatAge limits the lost progress that an inbound topic repeats without an operator. It is far below the default
// of processor.dedup_age, in case the role "command" has a lower setting than this process.
const maxRepeatAge = time.Hour

// deduplicationWindow describes which commands the processors recognize when they are repeated.
type deduplicationWindow app.BackupSystem

// covers implements engine.Config.RemembersCommands. It uses only half of the window, because the window moves on while
// the commands are repeated.
func (w deduplicationWindow) covers(ctx context.Context, age time.Duration) (bool, error) {
	limits := w.Settings.Processor
	if age > min(limits.DedupAge/2, maxRepeatAge) {
		return false, nil
	}

	var topics []string
	for _, log := range w.Program.Names() {
		topics = append(topics, topology.TopicsOf(w.Settings.General.Prefix, log).Commands)
	}

	admin := kadm.NewClient(w.Client)
	since := time.Now().Add(-age - wire.MaxClockSkew)
	firsts, firstsErr := admin.ListOffsetsAfterMilli(ctx, since.UnixMilli(), topics...)
	ends, endsErr := admin.ListEndOffsets(ctx, topics...)
	if err := errors.Join(firstsErr, endsErr, firsts.Error(), ends.Error()); err != nil {
		return false, fmt.Errorf("%w: count the recent commands: %w", event.ErrUnavailable, err)
	}

	fits := true
	firsts.Each(func(first kadm.ListedOffset) {
		end, _ := ends.Lookup(first.Topic, first.Partition)
		fits = fits && end.Offset-first.Offset <= int64(limits.DedupCount/2)
	})
	return fits, nil
}
