package load

import (
	"bufio"
	"context"
	"encoding/gob"
	"fmt"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// lookupRows is the number of rows in one query of the history.
const lookupRows = 1000

// historySearch is the state of one call of findEarlier.
type historySearch struct {
	*run
	// ends are those of the events topics before this run has sent anything.
	ends []event.Position
	// reached are offsets at which the history has had all events before the ends.
	reached readstore.EventOffsets
	out     *gob.Encoder
}

// findEarlier writes the rowEffects of the rows that have taken effect to a file, in the order of the plan. It does so
// before anything is sent, so that the commands continue while PostgreSQL is unavailable.
func (r *run) findEarlier(ctx context.Context, file *spill.File) (err error) {
	out := bufio.NewWriter(file)
	h := &historySearch{run: r, out: gob.NewEncoder(out)}
	if h.ends, err = r.eventEnds(ctx, slices.Collect(maps.Keys(r.Logs))); err != nil {
		return err
	}
	if err := h.awaitHistory(ctx); err != nil {
		return err
	}

	var hasRunBefore bool
	err = h.query(ctx, func() (err error) {
		hasRunBefore, err = readstore.HasCommandsWithEvents(ctx, *r.Pool, r.Plan.IDs.Prefix())
		return err
	})
	if err != nil || !hasRunBefore {
		return err
	}

	var rows []string
	for entry, err := range r.Plan.EntryIDs() {
		if err == nil && len(rows) == lookupRows {
			err = h.save(ctx, rows)
			rows = rows[:0]
		}
		if err != nil {
			return err
		}

		rows = append(rows, entry.ID)
	}

	if err := h.save(ctx, rows); err != nil {
		return err
	}

	return out.Flush()
}

// awaitHistory waits until the history has the events before the ends.
func (h *historySearch) awaitHistory(ctx context.Context) (err error) {
	history := ReadModel{Name: readstore.HistoryModel.Name, Logs: slices.Collect(maps.Keys(h.Logs))}
	h.reached, err = h.awaitReadModel(ctx, history, h.ends)
	return err
}

// save writes the effects of some rows.
func (h *historySearch) save(ctx context.Context, rows []string) error {
	var commands []readstore.CommandWithEvents
	err := h.query(ctx, func() (err error) {
		commands, err = readstore.CommandsWithEvents(ctx, *h.Pool, rows)
		return err
	})
	if err != nil {
		return err
	}

	byRow := h.effectsByRow(commands)
	for _, row := range rows {
		if byRow[row] == nil {
			continue
		}

		if err := h.out.Encode(rowEffects{Row: row, Effects: byRow[row]}); err != nil {
			return fmt.Errorf("write a temporary file: %w", err)
		}
	}

	return nil
}

// query calls read, which queries the history. A crash or a failover of PostgreSQL can set the history back, so query
// repeats the call unless the history is still complete afterwards.
func (h *historySearch) query(ctx context.Context, read func() error) error {
	for {
		var current readstore.EventOffsets
		err := retry(ctx, func() (err error) {
			if err = read(); err == nil {
				current, err = readstore.ReadEventOffsets(ctx, *h.Pool, readstore.HistoryModel.Name)
			}

			return err
		})
		if err != nil || current.Covers(h.reached) {
			return err
		}

		if err := h.awaitHistory(ctx); err != nil {
			return err
		}
	}
}

func (h *historySearch) effectsByRow(commands []readstore.CommandWithEvents) map[string]effects {
	commandLine := principal.Principal{Kind: principal.Service, ID: program.CommandLine}.String()
	byRow := map[string]effects{}
	for _, command := range commands {
		// Any sender can choose such an ID, but must not keep a row from being imported.
		row, isOwn := h.rowOf(command.To.Tenant, command.ID)
		if !isOwn || (command.Principal != "" && command.Principal != commandLine) {
			continue
		}

		if byRow[row] == nil {
			byRow[row] = effects{}
		}

		byRow[row][effect{command.ID, command.To.Aggregate, command.To.Stream}] = command.Principal != ""
	}

	return byRow
}
