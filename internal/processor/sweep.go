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
	"github.com/cqrsflow/cqrsflow/internal/base/dirlock"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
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
		// Until the workers have their partitions, it is unknown which stores they need. Followers have locked all
		// stores by now, unless they are suspended.
		if _, joined, _ := p.Status(); joined || p.cfg.Follow {
			p.deleteUnusedStores(time.Now().Add(-personal.UnusedStoreAge))
		}
	}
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

	lock, err := dirlock.Acquire(lockOf(dir))
	if errors.Is(err, dirlock.ErrLocked) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()

	// Rename the store first, so that a crash cannot leave a part of it for the next owner.
	p.cfg.Logger.Info("deleting an unused local store with personal data", "dir", dir)
	deleted := dir + ".deleted"
	return errors.Join(os.RemoveAll(deleted), os.Rename(dir, deleted), os.RemoveAll(deleted))
}
