package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path/filepath"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
)

// stateFileName returns the name of the file that contains a feature's state (program.Backup).
func stateFileName(feature string) string { return feature + ".state.jsonl.zst" }

// forFeatures returns the system as features see it.
func (s *system) forFeatures() program.BackupSystem {
	return program.BackupSystem{
		Program:  s.Program,
		Settings: s.Settings,
		Client:   s.client,
		Local:    s.Local,
	}
}

// checkStateCanBeSaved fails if a subscriber or a feature has state in PostgreSQL, and the settings lack its address. A
// restore uses only the state in the last increment, so an increment without it would also hide the state in earlier
// increments.
func (s System) checkStateCanBeSaved() error {
	for _, feature := range s.Program.Features {
		if feature.Recovery.Backup != nil {
			return s.requirePostgres(feature.Recovery.Backup.Description)
		}
	}

	if s.hasProgressInPostgres() {
		return s.requirePostgres("the checkpoints and dead letters of subscribers")
	}

	return nil
}

// requirePostgres fails if the settings lack the address of PostgreSQL. subject names the state that is stored there.
func (s System) requirePostgres(subject string) error {
	if s.Settings.Has("postgres.url") {
		return nil
	}

	return fmt.Errorf("%w: without PostgreSQL, the backup would omit %s: set postgres.url or, "+
		"for a backup of dev, start dev first", event.ErrConfig, subject)
}

// saveFeatures writes the state of each feature that has one to a file. It must run before the cut.
func (t *incrementWriter) saveFeatures(ctx context.Context) error {
	t.Features = map[string]file{}
	for _, feature := range t.Program.Features {
		if feature.Recovery.Backup == nil {
			continue
		}

		saved, err := t.saveFeature(ctx, feature)
		if err != nil {
			return fmt.Errorf("save %s: %w", feature.Recovery.Backup.Description, err)
		}

		t.Features[feature.Name] = saved
	}

	return nil
}

func (t *incrementWriter) saveFeature(ctx context.Context, feature *program.Feature) (file, error) {
	out, err := createFile(filepath.Join(t.dir, stateFileName(feature.Name)), t.prefix)
	if err != nil {
		return file{}, err
	}

	saveErr := feature.Recovery.Backup.Save(ctx, t.forFeatures(), func(value any) error {
		out.Lines++
		return out.json.Encode(value)
	})
	closeErr := out.close()
	return out.file, errors.Join(saveErr, closeErr)
}

// savedStates returns the source's files with the states of features, by the names of the features.
func (r *Restorer) savedStates() map[string]file {
	if r.lastManifest == nil {
		return nil
	}

	return r.lastManifest.Features
}

// checkFeatures returns an error if the source has the state of a feature, but the settings do not say where to put it.
func (r *Restorer) checkFeatures() error {
	for _, feature := range r.Program.Features {
		if _, saved := r.savedStates()[feature.Name]; saved && feature.Recovery.Backup != nil {
			return r.Settings.RequireKeys("a restore of "+feature.Recovery.Backup.Description, "postgres.url")
		}
	}

	return nil
}

// restoreFeatures replaces the state of each feature with the state in the last increment.
func (r *Restorer) restoreFeatures(ctx context.Context) error {
	target := r.forFeatures()
	target.WithoutTenants = r.WithoutTenants
	for _, feature := range r.Program.Features {
		if feature.Recovery.Backup == nil {
			continue
		}

		if !r.Settings.Has("postgres.url") {
			r.Notes = append(r.Notes, fmt.Sprintf("Warning: without the setting postgres.url, the restore cannot "+
				"remove %s that a former system may have left in PostgreSQL.", feature.Recovery.Backup.Description))
			continue
		}

		notes, err := feature.Recovery.Backup.Restore(ctx, target, r.savedValues(feature.Name))
		if err != nil {
			return fmt.Errorf("restore %s: %w", feature.Recovery.Backup.Description, err)
		}

		r.Notes = append(r.Notes, notes...)
	}

	for _, name := range slices.Sorted(maps.Keys(r.savedStates())) {
		if feature := r.Program.Feature(name); feature == nil || feature.Recovery.Backup == nil {
			r.Notes = append(r.Notes,
				fmt.Sprintf("Warning: this program has no part %s; its state in the backup is skipped.", name))
		}
	}

	return nil
}

// savedValues iterates over the saved state of a feature. The sequence is empty if the source has no such state.
func (r *Restorer) savedValues(feature string) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		saved, found := r.savedStates()[feature]
		if !found {
			return
		}

		err := eachLine(filepath.Join(r.lastManifest.dir, saved.Name), func(line []byte) error {
			if !yield(bytes.Clone(line), nil) {
				return errStopReading
			}

			return nil
		})
		if err != nil && !errors.Is(err, errStopReading) {
			yield(nil, err)
		}
	}
}

// checkStateFiles returns an error if the manifest lists a feature's state under a wrong name.
func (m *manifest) checkStateFiles() error {
	for feature, saved := range m.Features {
		if saved.Name != stateFileName(feature) || saved.Name != filepath.Base(saved.Name) {
			return fmt.Errorf("%.100q is not the name of the state of %.100q", saved.Name, feature)
		}
	}

	return nil
}
