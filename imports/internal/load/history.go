package load

import (
	"bufio"
	"context"
	"encoding/gob"
	"fmt"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// lookupRows is the number of rows in one query of the history.
const lookupRows = 1000

// history is the read model of all events, with those from before this run has sent anything.
type history struct{ *currentModel }

func (r *run) awaitHistory(ctx context.Context) (*history, error) {
	model := ReadModel{Name: readstore.HistoryModel.Name, Logs: slices.Collect(maps.Keys(r.Logs))}
	current, err := r.awaitCurrent(ctx, model)
	return &history{current}, err
}

// findEarlier writes the rowEffects of the rows that have taken effect to a file, in the order of the plan. It does so
// before anything is sent, so that the commands continue while PostgreSQL is unavailable. It returns the files of the
// plan that have no such row.
func (h *history) findEarlier(ctx context.Context, file *spill.File) (newFiles []*plan.File, _ error) {
	newFiles = slices.Clone(h.Plan.Files)
	hasRunBefore := map[*plan.File]bool{}
	for _, source := range h.Plan.Files {
		hasRows, err := h.hasRowsOf(ctx, source.Name)
		if err != nil {
			return nil, err
		}
		if hasRows {
			hasRunBefore[source] = true
		}
	}

	if len(hasRunBefore) == 0 {
		return newFiles, nil
	}

	out := bufio.NewWriter(file)
	search := &earlierSearch{history: h, out: gob.NewEncoder(out), hasEffects: map[*plan.File]bool{}}
	for entry, err := range h.Plan.Entries() {
		if err == nil && len(search.rows) == lookupRows {
			err = search.save(ctx)
		}
		if err != nil {
			return nil, err
		}

		if hasRunBefore[entry.File()] {
			search.rows = append(search.rows, entry.ID)
			search.files = append(search.files, entry.File())
		}
	}

	if err := search.save(ctx); err != nil {
		return nil, err
	}

	return slices.DeleteFunc(newFiles, func(f *plan.File) bool { return search.hasEffects[f] }), out.Flush()
}

// earlierSearch is the state of one call of findEarlier.
type earlierSearch struct {
	*history
	// rows contains the IDs for the next query, and files the file of each.
	rows       []string
	files      []*plan.File
	out        *gob.Encoder
	hasEffects map[*plan.File]bool
}

// save writes the effects of the rows, and empties them.
func (s *earlierSearch) save(ctx context.Context) error {
	byRow, err := s.effectsOf(ctx, s.rows)
	if err != nil {
		return err
	}

	for i, row := range s.rows {
		if byRow[row] == nil {
			continue
		}

		s.hasEffects[s.files[i]] = true
		if err := s.out.Encode(rowEffects{Row: row, Effects: byRow[row]}); err != nil {
			return fmt.Errorf("write a temporary file: %w", err)
		}
	}

	s.rows, s.files = s.rows[:0], s.files[:0]
	return nil
}

// effectsOf returns the effects of those of some rows that have any.
func (h *history) effectsOf(ctx context.Context, rows []string) (map[string]effects, error) {
	var commands []readstore.CommandWithEvents
	err := h.query(ctx, func() (err error) {
		commands, err = readstore.CommandsWithEvents(ctx, *h.Pool, rows)
		return err
	})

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

	return byRow, err
}
