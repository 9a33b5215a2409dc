package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/base/spill"
)

var (
	// runBytes is the approximate number of bytes of commands that are sorted in memory at a time.
	runBytes = 32 << 20
	// mergeWidth is the number of runs that are merged into a longer run. Each run needs about 1 MiB while it is read.
	mergeWidth = 32
)

// sortOverhead is the approximate memory, in bytes, that an event needs in an externalSort besides its line.
const sortOverhead = 400

// externalSort sorts commands that may not fit into memory. It sorts one portion at a time, and writes each portion to
// a temporary file, as a run. Equal commands keep their order.
type externalSort struct {
	compare func(a, b *command) int
	// buffered contains the commands for the next run. bytes is their approximate size in memory.
	buffered []*command
	bytes    int
	// runs is the input for merge, after the last flush. The owner must call discardRuns.
	runs []*run
	// flushes is the number of portions that have been written.
	flushes int
}

// add adds a command that takes a number of bytes in memory.
func (s *externalSort) add(cmd *command, bytes int) {
	s.buffered = append(s.buffered, cmd)
	s.bytes += bytes
}

func (s *externalSort) flushIfFull(ctx context.Context) error {
	if s.bytes < runBytes {
		return nil
	}

	return s.flush(ctx)
}

// flush writes the buffered commands as a run.
func (s *externalSort) flush(ctx context.Context) error {
	if len(s.buffered) == 0 {
		return nil
	}

	slices.SortStableFunc(s.buffered, s.compare)
	err := s.appendRun(func(w *fileWriter) error {
		for _, cmd := range s.buffered {
			if err := w.write(cmd); err != nil {
				return err
			}
		}

		return nil
	})
	if err != nil {
		return err
	}

	s.buffered = nil
	s.bytes = 0
	s.flushes++

	// Only runs of the same length are merged, so that a command is rarely written again.
	for n := s.flushes; n%mergeWidth == 0; n /= mergeWidth {
		if err := s.mergeLastRuns(ctx); err != nil {
			return err
		}
	}

	return nil
}

// mergeLastRuns replaces the last mergeWidth runs with one run.
func (s *externalSort) mergeLastRuns(ctx context.Context) error {
	first := len(s.runs) - mergeWidth
	parts := slices.Clone(s.runs[first:])
	defer discardRuns(parts)

	s.runs = s.runs[:first]
	return s.appendRun(func(w *fileWriter) error {
		return merge(parts, s.compare, func(cmd *command) error { return errors.Join(ctx.Err(), w.write(cmd)) })
	})
}

func (s *externalSort) appendRun(fill func(*fileWriter) error) error {
	out, err := spill.NewFile("cqrsflow-restore-*.jsonl.zst")
	if err != nil {
		return fmt.Errorf("sort events in TMPDIR: %w", err)
	}

	s.runs = append(s.runs, &run{sorted: out})
	w := newFileWriter(out.File, "")
	fillErr := fill(w)
	if err := errors.Join(fillErr, w.zip.Close()); err != nil {
		return fmt.Errorf("sort events in TMPDIR: %w", err)
	}

	return nil
}

// discardRuns removes the temporary files of runs.
func discardRuns(runs []*run) {
	for _, r := range runs {
		if r.sorted != nil {
			r.sorted.Discard()
		}
	}
}
