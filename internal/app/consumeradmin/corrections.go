package consumeradmin

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
)

// warnOfLostCorrections returns a warning if a seek may repeat commands that were restored without their digests, and
// otherwise "". The processor takes every command with such an ID for a duplicate, even a corrected command.
//
// The warning does not expire, because the deduplication window has no upper bound on the age of a command.
func (a *Admin) warnOfLostCorrections(ctx context.Context, kind Kind, to seek.Target, plan seek.Plan) (string, error) {
	isReplay := plan.Repeats > 0 && to.Name != seek.Committed
	if !isReplay || kind == Outbound {
		return "", nil
	}
	if a.RestoreProgress == nil {
		return "", errNoKafka
	}

	progress, err := a.RestoreProgress(ctx)
	if err != nil || progress == nil {
		return "", err
	}

	var restored struct {
		Until time.Time `json:"withoutDigestsUntil"`
	}
	if err := json.Unmarshal(progress, &restored); err != nil {
		return "", fmt.Errorf("%w: decode the record of the restore: %w", event.ErrCorrupt, err)
	}
	if restored.Until.IsZero() || to.Time.After(restored.Until) {
		return "", nil
	}

	return fmt.Sprintf("the commands to aggregates with personal fields, and to their boundaries, were restored "+
		"without digests up to %s, so a correction of such a command would count as a duplicate and be lost; choose "+
		"a later time, or add --accept-lost-corrections and send any such corrections yourself",
		restored.Until.UTC().Format(time.RFC3339Nano)), nil
}
