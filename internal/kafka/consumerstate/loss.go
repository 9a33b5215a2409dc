package consumerstate

import (
	"context"
	"encoding/json"
	"maps"
	"strings"
	"time"
)

// A loss can take away the evidence that work has been done. So it pauses all consumers with effects (docs/adr/0073).

// AfterLoss returns a copy of pauses in which the named consumers are paused because of a loss. loss is a clause, such
// as "PostgreSQL was lost".
func AfterLoss(pauses map[string]Pause, names []string, loss string) map[string]Pause {
	after := map[string]Pause{}
	maps.Copy(after, pauses)
	for _, name := range names {
		pause, isPaused := pauses[name]
		if !isPaused {
			pause = Pause{Since: time.Now().UTC().Truncate(time.Millisecond), Automatic: true}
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

	for name, pause := range AfterLoss(state.Pauses, names, loss) {
		if pause == state.Pauses[name] {
			continue
		}

		if err := t.Pause(ctx, name, pause); err != nil {
			return err
		}
	}

	return nil
}

const databaseKey = "database"

// Database is the copy of pgstore.Identity.
type Database struct {
	ID        string    `json:"id"`
	SettledAt time.Time `json:"settledAt"`
}

// RecordDatabase replaces State.Database.
func (t *Topic) RecordDatabase(ctx context.Context, database Database) error {
	value, _ := json.Marshal(database) // only a year beyond 9999 fails
	return t.write(ctx, databaseKey, value)
}
