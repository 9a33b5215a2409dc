package processor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Each partition has a main store, called its first store. A file lock guards each store. When the partition moves
// between workers, or between processes that share the directory, the next owner takes over this store. The next owner
// cannot distinguish a former owner that is slow to close the store from one that hangs. So the next owner restores a
// second, spare store while it waits, and then uses whichever store is ready sooner.

const (
	// firstStoreTimeout is how long the next owner waits for the first store before it begins with a spare one.
	firstStoreTimeout = 250 * time.Millisecond
	// lockPollInterval is how often the next owner then checks whether the first store is free.
	lockPollInterval = 20 * time.Millisecond
)

// firstStore returns the directory of a partition's first store. Spare stores add a number to this name.
func (p *Processor) firstStore(t *aggregates.Type, number int32) string {
	return filepath.Join(p.cfg.Dir, t.Name, strconv.Itoa(int(number)))
}

// lockOf returns the directory and the name of a store's lock.
func lockOf(dir string) (parent, name string) {
	return filepath.Dir(dir), filepath.Base(dir) + ".lock"
}

// lockStore locks the first store of a partition, which is in firstDir. If the first store stays in use, lockStore
// locks a spare store instead. It returns the directory of the locked store.
func lockStore(ctx context.Context, firstDir string) (dir string, lock *safefile.DirLock, err error) {
	if err := os.MkdirAll(filepath.Dir(firstDir), 0o700); err != nil {
		return "", nil, err
	}

	deadline := time.Now().Add(firstStoreTimeout)
	dir = firstDir
	spare := 1
	for {
		lock, err := safefile.LockDir(lockOf(dir)) // Acquire waits briefly, so this loop does not spin
		if !errors.Is(err, safefile.ErrLocked) {
			return dir, lock, err
		}
		if ctx.Err() != nil {
			return "", nil, ctx.Err()
		}

		if time.Now().After(deadline) {
			dir = fmt.Sprintf("%s.%d", firstDir, spare)
			spare++
		}
	}
}

// restoreUntilFirstIsFree calls the restore function. If the partition uses a spare store that has never caught up with
// the log, the restore is canceled as soon as the first store is free. The result freed then reports that the caller
// should switch to the first store.
//
// freed is false if the restore found a contradiction between the spare store and the log, because the spare store may
// then be the only evidence of lost data.
func (p *Processor) restoreUntilFirstIsFree(
	ctx context.Context,
	part *partition,
	restore func(context.Context) error,
) (freed bool, err error) {
	firstDir := p.firstStore(part.typ, part.number)
	// Processes that follow keep their stores open, so the first store would not become free.
	if part.dir == firstDir || part.spareCaughtUp || p.cfg.Follow {
		return false, restore(ctx)
	}

	p.cfg.Logger.Info("the last owner still has the local store: restoring a spare one meanwhile", "dir", part.dir)
	ctx, stop := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		defer stop()
		freed = safefile.IsLockFree(lockOf(firstDir))
		for !freed && backoff.Sleep(ctx, lockPollInterval) == nil {
			freed = safefile.IsLockFree(lockOf(firstDir))
		}
	})
	err = restore(ctx)
	stop()
	polling.Wait()
	part.spareCaughtUp = err == nil
	return freed && err != nil && !errors.Is(err, event.ErrCorrupt), err
}

// promote makes the closed spare store in spareDir the first store of its partition, unless the first store is in use.
// The two stores are swapped, because the old first store may hold the only evidence of lost data.
func promote(firstDir, spareDir string) error {
	lock, err := safefile.LockDir(lockOf(firstDir))
	if errors.Is(err, safefile.ErrLocked) {
		return nil
	}
	if err != nil {
		return err
	}

	tempDir := spareDir + ".old"
	return errors.Join(os.Rename(firstDir, tempDir), os.Rename(spareDir, firstDir), os.Rename(tempDir, spareDir),
		lock.Release())
}
