package consumerstate

import (
	"context"
	"encoding/json"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// A loss can take away the evidence that work has been done. So it pauses all consumers with effects (ADR 73).

// AfterLoss returns a copy of pauses in which the named consumers are paused because of a loss. loss is a clause, such
// as "PostgreSQL was lost".
func AfterLoss(pauses map[string]operator.Pause, names []string, loss string) map[string]operator.Pause {
	after := map[string]operator.Pause{}
	maps.Copy(after, pauses)
	for _, name := range names {
		pause, isPaused := pauses[name]
		if !isPaused {
			pause = operator.Pause{Since: time.Now().UTC().Truncate(time.Millisecond), Automatic: true}
		}

		if !strings.Contains(pause.Loss, loss) {
			pause.Loss = strings.TrimPrefix(pause.Loss+", and "+loss, ", and ")
		}

		after[name] = pause
	}

	return after
}

// LossNote tells an operator that a loss has paused the named consumers.
func LossNote(names []string) string {
	return "These consumers are paused, because they may repeat effects: " + strings.Join(names, ", ") +
		". When the system runs, `cqrsflow consumer resume --all` shows what may repeat."
}

// PauseAfterLoss records the result of AfterLoss. It can be repeated.
func (t *Topic) PauseAfterLoss(ctx context.Context, names []string, loss string) error {
	state, err := t.Read(ctx)
	if err != nil {
		return err
	}

	records := t.changedPauses(state.Pauses, AfterLoss(state.Pauses, names, loss))
	if len(records) == 0 {
		return nil
	}

	return t.produce(ctx, records...)
}

// changedPauses returns a record for each pause in after that is new or different.
func (t *Topic) changedPauses(before, after map[string]operator.Pause) []*kgo.Record {
	var records []*kgo.Record
	for name, pause := range after {
		if pause != before[name] {
			records = append(records, PauseRecord(t.prefix, name, pause))
		}
	}

	return records
}

const unplacedPrefix = "unplaced/"

// MarkUnplaced adds a subscriber to State.Unplaced.
func (t *Topic) MarkUnplaced(ctx context.Context, subscriber string) error {
	value, _ := json.Marshal(time.Now().UTC()) // cannot fail for the current time
	return t.write(ctx, unplacedPrefix+subscriber, value)
}

const databaseKey = "database"

// Database is the copy of postgres.Identity.
type Database struct {
	ID        string    `json:"id"`
	SettledAt time.Time `json:"settledAt"`
}

// RecordDatabase replaces state.Database, and records the pauses that differ from state.Pauses.
//
// Both are written together. If only the pauses of a loss were written, the next check would find the same loss, and
// pause the consumers that an operator has resumed meanwhile.
func (t *Topic) RecordDatabase(
	ctx context.Context, state *State, database Database, pauses map[string]operator.Pause,
) error {
	value, _ := json.Marshal(database) // only a year beyond 9999 fails
	records := t.changedPauses(state.Pauses, pauses)
	records = append(records, &kgo.Record{Topic: t.name, Key: []byte(databaseKey), Value: value})
	return t.produce(ctx, records...)
}
