package processor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// A store that is not in use receives no Forgotten events. So in logs with personal data, the processor deletes every
// folder that has been unused for personal.UnusedStoreAge: the stores of partitions that have moved, spare stores,
// stores that were set aside, and the files of interrupted restores.

// sweepInterval is the time between two searches for unused stores.
const sweepInterval = time.Minute

// storeFolder matches the names of the folders that the processor creates for a log. The group is the suffix of a
// folder that is not a store itself, and that therefore has no lock.
var storeFolder = regexp.MustCompile(`^\d+(?:\.\d+)?(\.(?:restore|old|deleted|lost-\d+|damaged-\d+))?$`)

// sweepStores deletes unused stores with personal data until ctx ends.
func (p *Processor) sweepStores(ctx context.Context) {
	for backoff.Sleep(ctx, sweepInterval) == nil {
		if p.hasLockedItsStores() {
			p.deleteUnusedStores(time.Now().Add(-personal.UnusedStoreAge))
		}
	}
}

// hasLockedItsStores reports whether a store without a lock is one that this process does not need now. Until the
// workers have their partitions or the followers have started, that is unknown.
func (p *Processor) hasLockedItsStores() bool {
	if _, joined, _ := p.Status(); joined || !p.cfg.Follow {
		return joined
	}

	followers := p.standby.Load()
	isSuspended := followers == nil
	return isSuspended || followers.hasAllFollowers.Load()
}

// deleteUnusedStores deletes the folders with personal data that are not in use, and were last changed before cutoff.
func (p *Processor) deleteUnusedStores(cutoff time.Time) {
	for _, typ := range p.cfg.Types {
		if !typ.Personal {
			continue
		}

		parent := filepath.Join(p.cfg.Dir, typ.Name)
		entries, err := os.ReadDir(parent)
		for _, entry := range entries {
			err = errors.Join(err, p.deleteIfUnused(parent, entry, cutoff))
		}

		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			p.cfg.Logger.Error("cannot delete unused local stores, which may contain erased personal data",
				"dir", parent, "error", err)
		}
	}
}

// deleteIfUnused implements deleteUnusedStores for one entry of the folder parent.
func (p *Processor) deleteIfUnused(parent string, entry fs.DirEntry, cutoff time.Time) (err error) {
	name := storeFolder.FindStringSubmatch(entry.Name())
	if name == nil || !entry.IsDir() {
		return nil
	}

	info, err := entry.Info()
	if err != nil || info.ModTime().After(cutoff) {
		return err
	}

	dir := filepath.Join(parent, entry.Name())
	isStore := name[1] == ""
	if !isStore {
		p.cfg.Logger.Info("deleting an old folder of a local store with personal data", "dir", dir)
		return os.RemoveAll(dir)
	}

	lock, err := safefile.LockDir(lockOf(dir))
	if errors.Is(err, safefile.ErrLocked) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()

	p.cfg.Logger.Info("deleting an unused local store with personal data", "dir", dir)
	return deleteStore(dir)
}

// deleteStore deletes a closed store, whose lock the caller holds. It renames the store first, so that a crash cannot
// leave a part of it for the next owner.
func deleteStore(dir string) error {
	deleted := dir + ".deleted"
	return errors.Join(os.RemoveAll(deleted), os.Rename(dir, deleted), os.RemoveAll(deleted))
}

// deleteIfStale deletes a followed store that has not been able to apply erasures for personal.UnusedStoreAge. Such a
// store is open, so it never counts as unused. isUpdated reports whether the store has just reached a new cut. The
// caller must hold storeLock.
func (f *follower) deleteIfStale(isUpdated bool, now time.Time) error {
	if !f.typ.Personal || !f.hasStore() {
		return nil
	}

	since, err := f.part.trackStaleness(isUpdated, now)
	if err != nil || now.Sub(since) < personal.UnusedStoreAge {
		return err
	}

	f.p.cfg.Logger.Error("deleting a followed store with personal data, because it cannot apply erasures",
		"dir", f.part.dir, "since", since)
	err = errors.Join(f.part.store.Close(), deleteStore(f.part.dir))
	f.part.store = nil
	f.closeStore()
	f.recordResult(now, err)
	return err
}

// trackStaleness returns the time since which the store may lack erasures, or now. The time is kept in the store, so
// that restarts do not reset it.
func (p *partition) trackStaleness(isUpdated bool, now time.Time) (since time.Time, err error) {
	unerased, err := p.store.Forgotten("", 1) // such a stream is unreadable
	if err != nil {
		return now, err
	}

	isStale := !isUpdated || len(unerased) > 0
	note, wasStale, err := p.store.Note(store.StaleSince)
	switch {
	case err != nil:
		return now, err
	case isStale && wasStale:
		return time.Parse(time.RFC3339, string(note))
	case isStale:
		err = p.store.SetNote(store.StaleSince, now.AppendFormat(nil, time.RFC3339))
	case wasStale:
		err = p.store.DeleteNote(store.StaleSince)
	default:
		return now, nil
	}

	return now, errors.Join(err, p.store.Flush())
}
