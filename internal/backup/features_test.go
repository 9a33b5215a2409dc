//go:build integration || full

package backup

import (
	"context"
	"encoding/json"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
)

// unusedPostgres satisfies the requirement for the setting. The feature of these tests keeps its state in memory.
const unusedPostgres = "CQRSFLOW_POSTGRES_URL=postgres://localhost/unused"

// withCounters returns the saga with a feature whose state is the given numbers. onSave runs after they are saved.
func withCounters(counters *[]int, onSave func()) []cqrsflow.Part {
	save := func(_ context.Context, _ program.BackupSystem, write func(any) error) error {
		for _, counter := range *counters {
			if err := write(counter); err != nil {
				return err
			}
		}

		onSave()
		return nil
	}
	restore := func(
		_ context.Context, _ program.BackupSystem, values iter.Seq2[json.RawMessage, error],
	) ([]string, error) {
		*counters = nil
		for value, err := range values {
			if err != nil {
				return nil, err
			}

			var counter int
			if err := json.Unmarshal(value, &counter); err != nil {
				return nil, err
			}

			*counters = append(*counters, counter)
		}

		return []string{"The counters are back."}, nil
	}

	return append(saga.Parts(false), program.FeaturePart(program.Feature{
		Name: "counters",
		Recovery: program.RecoveryHooks{
			Backup: &program.Backup{Description: "the counters", Save: save, Restore: restore},
		},
	}))
}

func TestStateOfFeatures(t *testing.T) {
	t.Parallel()
	counters := []int{1, 2}
	var live *fixture
	openPurse := func() { live.send("open", "purse/ada", &schoolv1.OpenWallet{}) }
	live = newFixture(t, 1, withCounters(&counters, openPurse), unusedPostgres)
	live.startProcessor(t.TempDir())
	dir := t.TempDir()
	if taken := live.take(dir); taken.Events == 0 {
		t.Error("the backup lacks the events that were recorded while the state was saved")
	}

	counters = []int{3, 4}
	live.take(dir)

	// restoreInto restores without the checks of PostgreSQL's read models, for which the test has no server.
	restoreInto := func(t *testing.T, target *fixture, increment int) []string {
		t.Helper()
		r := NewRestorer(target.System, Options{Path: dir, Increment: increment})
		defer r.Close()
		r.system = target.system
		if err := r.Check(t.Context()); err != nil {
			t.Fatal(err)
		}

		if err := r.restoreFeatures(t.Context()); err != nil {
			t.Fatal(err)
		}

		return r.Notes
	}

	t.Run("the state of the chosen increment replaces the present state", func(t *testing.T) {
		restored := []int{9}
		notes := restoreInto(t, newFixture(t, 2, withCounters(&restored, nil), unusedPostgres), 1)
		if !slices.Equal(restored, []int{1, 2}) || !slices.Equal(notes, []string{"The counters are back."}) {
			t.Errorf("got %v with the notes %q, want [1 2] with the feature's note", restored, notes)
		}
	})

	t.Run("a program without the feature gets a warning", func(t *testing.T) {
		notes := newFixture(t, 1, saga.Parts(false)).restore(Options{Path: dir}).Notes
		if len(notes) != 3 || !strings.Contains(notes[0], "no part counters") {
			t.Errorf("got the notes %q, want a warning about the part counters, the drops and the pauses", notes)
		}
	})

	t.Run("a restore needs PostgreSQL", func(t *testing.T) {
		target := newFixture(t, 1, withCounters(new([]int), nil))
		target.assertRestoreFails(Options{Path: dir}, event.ErrConfig, "a restore of the counters")
	})

	t.Run("a backup without PostgreSQL fails, and writes nothing", func(t *testing.T) {
		source := newFixture(t, 1, withCounters(new([]int), nil))
		empty := t.TempDir()
		_, err := Take(t.Context(), source.System, empty)
		source.assertError(err, event.ErrConfig, "would omit the counters: set postgres.url")
		if written, err := os.ReadDir(empty); err != nil || len(written) > 0 {
			t.Errorf("got the files %v and the error %v, want neither", written, err)
		}
	})

	t.Run("a missing file is noticed", func(t *testing.T) {
		live.must(os.Remove(filepath.Join(dir, incrementName(2), stateFileName("counters"))))
		_, err := Verify(t.Context(), live.System, dir)
		live.assertError(err, event.ErrCorrupt, stateFileName("counters"))
	})
}
