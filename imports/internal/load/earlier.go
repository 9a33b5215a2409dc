package load

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// One query of the history covers at most this many entries.
const (
	maxBatchEntries = 1000
	maxBatchBytes   = 4 * bounded.MiB
)

// effects contains the commands of a row that have appended events. The value is true if the command was signed.
type effects map[effect]bool

type effect struct {
	id, aggregate string
	stream        event.StreamID
}

// awaitHistory waits until the history has the events before the ends.
func (r *run) awaitHistory(ctx context.Context, ends []event.Position) (readstore.EventOffsets, error) {
	history := ReadModel{Name: readstore.HistoryModel.Name, Logs: slices.Collect(maps.Keys(r.Logs))}
	reached, err := r.awaitReadModel(ctx, history, ends)
	if err != nil {
		return reached, fmt.Errorf("find the rows that have been imported before: %w", err)
	}

	return reached, nil
}

// earlierRuns finds the effects of earlier runs in the history.
type earlierRuns struct {
	*run
	// ends are those of the events topics before this run has sent anything.
	ends []event.Position
	// reached are offsets at which the history has had all events before the ends.
	reached readstore.EventOffsets
}

func (r *run) openEarlierRuns(ctx context.Context) (e *earlierRuns, err error) {
	e = &earlierRuns{run: r}
	if e.ends, err = r.eventEnds(ctx, slices.Collect(maps.Keys(r.Logs))); err != nil {
		return nil, err
	}

	e.reached, err = r.awaitHistory(ctx, e.ends)
	return e, err
}

// effectsOf returns the effects of the entries, by their IDs. A crash or a failover of PostgreSQL can set the history
// back, so the result counts only if the history is still complete afterwards.
func (e *earlierRuns) effectsOf(ctx context.Context, entries []*plan.Entry) (found map[string]effects, err error) {
	for {
		var current readstore.EventOffsets
		err = retry(ctx, func() (err error) {
			if found, err = e.findEffects(ctx, entries); err == nil {
				current, err = readstore.ReadEventOffsets(ctx, *e.Pool, readstore.HistoryModel.Name)
			}

			return err
		})
		if err != nil || current.Covers(e.reached) {
			return found, err
		}

		if e.reached, err = e.awaitHistory(ctx, e.ends); err != nil {
			return nil, err
		}
	}
}

// withEarlier calls visit for each entry of the plan, with its effects from earlier runs.
func (r *run) withEarlier(ctx context.Context, visit func(*plan.Entry, effects) error) error {
	history, err := r.openEarlierRuns(ctx)
	if err != nil {
		return err
	}

	var batch []*plan.Entry
	var size int64
	flush := func() error {
		earlier, err := history.effectsOf(ctx, batch)
		for i := 0; i < len(batch) && err == nil; i++ {
			err = visit(batch[i], earlier[batch[i].ID])
		}

		batch, size = nil, 0
		return err
	}

	for entry, err := range r.Plan.Entries() {
		if err != nil {
			return err
		}

		batch = append(batch, entry)
		size += entry.Size()
		if len(batch) < maxBatchEntries && size < maxBatchBytes {
			continue
		}

		if err := flush(); err != nil {
			return err
		}
	}

	return flush()
}

// findEffects returns the effects of the entries, by their IDs.
func (r *run) findEffects(ctx context.Context, entries []*plan.Entry) (map[string]effects, error) {
	ids := make([]string, len(entries))
	for i, entry := range entries {
		ids[i] = entry.ID
	}

	found, err := readstore.CommandsWithEvents(ctx, *r.Pool, ids)
	commandLine := principal.Principal{Kind: principal.Service, ID: program.CommandLine}.String()
	byRow := map[string]effects{}
	for _, command := range found {
		// Any sender can choose such an ID, but must not keep a row from being imported.
		row, isOwn := r.rowOf(command.To.Tenant, command.ID)
		if !isOwn || (command.Principal != "" && command.Principal != commandLine) {
			continue
		}

		if byRow[row] == nil {
			byRow[row] = effects{}
		}

		byRow[row][effect{command.ID, command.To.Aggregate, command.To.Stream}] = command.Principal != ""
	}

	return byRow, err
}

// divide returns the indexes of the entry's commands that have taken effect before, and of the others. The first are
// sent only so that the processor compares them. It returns neither if the row no longer has all its earlier commands.
func (r *run) divide(entry *sentEntry, earlier effects) (repeated, fresh []int) {
	var uncompared []int
	for i, command := range entry.Commands {
		wasSigned, isRepeated := earlier[effect{command.ID, r.Plan.Targets[command.Type].Name, command.Stream}]
		switch {
		case !isRepeated:
			fresh = append(fresh, i)
		case wasSigned == r.IsSigned:
			repeated = append(repeated, i)
		default: // The processor would take it for the command of another sender, and apply it again.
			uncompared = append(uncompared, i)
		}
	}

	if len(repeated)+len(uncompared) < len(earlier) {
		entry.hasChanged = true
		return nil, nil
	}

	for _, i := range uncompared {
		entry.results[i].kind = notCompared
	}

	return repeated, fresh
}
