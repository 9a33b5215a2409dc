package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// This file connects backups and restores with the feature that has the keys of personal data (program.KeyBackup).

// KeyOptions configures how the keys of personal data are saved and restored. In a program without personal data, it
// must be the zero value.
type KeyOptions struct {
	// File is the path of the key file.
	File string
	// WithoutFile allows Take to add an increment without saving the keys.
	WithoutFile bool
	// AcceptLost allows a restore of events whose keys are missing. Their personal fields read as empty.
	AcceptLost bool
}

// checkKeyOptions rejects options that would have no effect.
func (s System) checkKeyOptions() error {
	switch {
	case s.Program.KeyBackup() == nil && s.Keys != KeyOptions{}:
		return fmt.Errorf("%w: this program does not have personaldata.Part(), so it has no key file: leave out "+
			"--key-file, --without-key-file and --accept-lost-keys", event.ErrInvalid)
	case s.Keys.File != "" && s.Keys.WithoutFile:
		return fmt.Errorf("%w: give either --key-file or --without-key-file", event.ErrInvalid)
	}

	return nil
}

// checkKeysCanBeSaved fails if a backup into dir would lack the keys of personal data, or would contain them.
func (s System) checkKeysCanBeSaved(dir string) error {
	if err := s.checkKeyOptions(); err != nil {
		return err
	}

	switch {
	case s.Program.KeyBackup() == nil || s.Keys.WithoutFile:
		return nil
	case s.Keys.File == "":
		return fmt.Errorf("%w: personal data is encrypted, and cannot be restored without its keys: add --key-file "+
			"with a path outside the backup's folder, or --without-key-file if you save the keys in another way "+
			"(docs/guides/backup.md#personal-data)", event.ErrConfig)
	}

	if err := s.requirePostgres("the keys of personal data"); err != nil {
		return err
	}

	inside, err := isInside(s.Keys.File, dir)
	if err != nil {
		return err
	}
	if inside {
		return fmt.Errorf("%w: the key file %s is inside the backup's folder, so copies of that folder would keep "+
			"erased keys: choose a path outside %s", event.ErrConfig, s.Keys.File, dir)
	}

	return nil
}

// isInside reports whether a path is a folder, or is below it. Neither has to exist.
func isInside(path, dir string) (bool, error) {
	path, pathErr := resolve(path)
	dir, dirErr := resolve(dir)
	if err := errors.Join(pathErr, dirErr); err != nil {
		return false, err
	}

	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative), nil // Rel fails for paths on different drives
}

// resolve returns an absolute path in which the symbolic links of the existing part are replaced by their targets.
func resolve(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}

	resolved, err := filepath.EvalSymlinks(path)
	if !errors.Is(err, fs.ErrNotExist) || path == filepath.Dir(path) {
		return resolved, err
	}

	parent, err := resolve(filepath.Dir(path))
	return filepath.Join(parent, filepath.Base(path)), err
}

// hasPersonalData reports whether an aggregate type has personal fields, or shares a boundary with such a type. The
// digests of its commands are neither saved nor restored, because a digest confirms a guess of the command's content.
// The whole boundary counts, because a transaction can be sent to any of its members.
func (s System) hasPersonalData(aggregate string) bool {
	log := aggregates.LogOf(s.Program.Logs, aggregate)
	return log != nil && log.Personal
}

// checkNotEncrypted returns an error for an encrypted event, unless the program can save and restore its keys.
func (s System) checkNotEncrypted(e *event.Envelope) error {
	if !personal.IsEncrypted(e.Data) || s.Program.KeyBackup() != nil {
		return nil
	}

	return fmt.Errorf("%w: version %d of %s has encrypted personal data, whose keys this program cannot save or "+
		"restore: use a release with personaldata.Part()", event.ErrConfig, e.Version, e.Address())
}

// decodeBody decodes the body of an event. If the aggregate type has personal fields, the error quotes no value.
func decodeBody(aggregate *aggregates.Type, e *event.Envelope, body proto.Message) error {
	err := codec.Unmarshal(e.ContentType, e.Data, body)
	if err == nil || !aggregate.Personal {
		return err
	}

	return errors.New(personal.Redact(err.Error()))
}

// saveKeys replaces the key file. It must run after the cut, so that the file has the keys of all copied events, and
// before the increment is complete, so that no complete increment lacks its keys.
func (t *incrementWriter) saveKeys(ctx context.Context) error {
	keys := t.Program.KeyBackup()
	if keys == nil {
		return nil
	}
	if t.Keys.WithoutFile {
		t.noteOmission("the keys of personal data (--without-key-file), which a restore of personal fields needs")
		return nil
	}

	t.noteOmission("the key file and the wrapping keys of personal data, which are kept separately")
	earlier, err := readManifests(filepath.Dir(t.dir), 0) // again, because begin has removed their lists of files
	if err != nil {
		return err
	}

	eventsSince := func(since time.Time) program.Events {
		recent := slices.DeleteFunc(slices.Clone(earlier), func(m *manifest) bool { return m.Taken.Before(since) })
		return eventsOf(ctx, append(recent, &t.manifest))
	}

	// Replace the target of a symbolic link, because the erased keys would otherwise stay in that target.
	path, err := resolve(t.Keys.File)
	if err != nil {
		return err
	}

	saved, err := keys.Save(ctx, t.forFeatures(), path, eventsSince)
	if err != nil {
		return fmt.Errorf("save the keys of personal data: %w", err)
	}

	t.keyFile = &saved
	return nil
}

// eventsOf returns the events of some increments, one partition after the other.
func eventsOf(ctx context.Context, manifests []*manifest) program.Events {
	return func(visit func(*event.Envelope) error) error {
		for _, partition := range runsOf(manifests) {
			for cmd, err := range partition.commands {
				if err := errors.Join(err, ctx.Err()); err != nil {
					return err
				}

				if err := visitEvents(cmd, cmd.events, visit); err != nil {
					return err
				}
			}
		}

		return nil
	}
}

// visitEvents calls visit for the events of a command, in their original or restored form.
func visitEvents(cmd *command, events []event.Envelope, visit func(*event.Envelope) error) error {
	if cmd.isEventless() {
		return nil
	}

	for i := range events {
		if err := visit(&events[i]); err != nil {
			return err
		}
	}

	return nil
}

// verifyKeys checks the key file against the increments. It returns nil if there is no key file to check.
func verifyKeys(ctx context.Context, s System, manifests []*manifest) (*program.KeyFile, error) {
	if s.Keys.File == "" {
		return nil, nil
	}

	file, err := s.Program.KeyBackup().Verify(ctx, s.Keys.File, eventsOf(ctx, manifests))
	return &file, err
}

// checkKeys is a further pass over the source, in which the feature checks the keys and the personal fields of the
// events. It sets r.keys.
func (r *Restorer) checkKeys(ctx context.Context) (err error) {
	keys := r.Program.KeyBackup()
	if keys == nil || r.state.Done {
		return nil
	}

	events := func(visit func(*event.Envelope) error) error {
		var count int64
		return r.eachRestoredCommand(ctx, newExcluder(r.Options), func(cmd *command, placed []event.Envelope) error {
			count++
			if count%progressInterval == 0 || count == r.total {
				r.Progress("checking keys", count, r.total)
			}

			return visitEvents(cmd, placed, visit)
		})
	}
	source := program.KeySource{Path: r.Keys.File, AcceptLost: r.Keys.AcceptLost, Place: r.placeStream, Events: events}
	var unreadable error
	if r.lastManifest != nil {
		source.Taken = r.lastManifest.Taken
		source.LaterErasures, unreadable = r.laterErasures(ctx)
	}

	if r.keys, err = keys.Restore(ctx, r.forFeatures(), source); err != nil {
		return err
	}

	r.Encrypted, r.Notes = r.keys.Summary()
	if unreadable != nil { // That is no reason to fail, because the damage may be why an earlier increment is restored.
		r.Notes = append(r.Notes, fmt.Sprintf("Warning: the later increments cannot be searched for erasures. Repeat "+
			"the erasures since this increment, unless the key file is the latest one and their data was "+
			"encrypted: %v.", unreadable))
	}

	return nil
}

// laterErasures returns the Forgotten events of the increments that the restore leaves out, with their new addresses.
// With an error, it returns the events that it has found until then.
func (r *Restorer) laterErasures(ctx context.Context) (found []*event.Envelope, err error) {
	if r.Options.Increment == 0 {
		return nil, nil
	}

	all, err := readManifests(r.Path, 0)
	if err != nil {
		return nil, err
	}

	for _, later := range all[r.Options.Increment:] {
		for _, f := range later.files() {
			if err := f.check(later.dir); err != nil {
				return found, err
			}
		}

		err := eventsOf(ctx, []*manifest{later})(func(e *event.Envelope) error {
			if e.Type != personal.ForgottenType {
				return nil
			}

			if address, restored := r.placeStream(e.Address()); restored {
				placed := *e
				placed.Tenant = address.Tenant
				placed.Boundary = address.Boundary
				placed.Aggregate = address.Aggregate
				found = append(found, &placed)
			}

			return nil
		})
		if err != nil {
			return found, err
		}
	}

	return found, nil
}

// placeStream implements program.KeySource.Place.
func (r *Restorer) placeStream(stream event.Address) (_ event.Address, ok bool) {
	if slices.Contains(r.WithoutTenants, stream.Tenant) || slices.Contains(r.WithoutAggregates, stream.Aggregate) {
		return stream, false
	}

	// A key file from after the rename already has the new name.
	for former, current := range r.renamed {
		if stream.Aggregate == current {
			stream.Aggregate = former
			break
		}
	}

	// An error means that the source has no events of the stream, because the first pass would have rejected them.
	placed, err := r.address(stream)
	return placed, err == nil
}

// prepareKeys encrypts the events of the next transaction where necessary, and stores their keys.
func (w *writer) prepareKeys(ctx context.Context) error {
	if w.keys == nil {
		return nil
	}

	var events []*event.Envelope
	for _, cmd := range w.batch {
		if cmd.isEventless() {
			continue
		}

		for i := range cmd.placed {
			events = append(events, &cmd.placed[i])
		}
	}

	if err := w.keys.Prepare(ctx, events); err != nil {
		return err
	}

	if w.Encrypted > 0 {
		w.state.addWritten(events)
	}

	return nil
}
