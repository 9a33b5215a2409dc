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
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/dirlock"
)

// A partition that moves between workers, or between processes that share the folder, brings its store along: the first
// one of the partition. An owner that is slow to close it cannot be told from one that hangs. So the next owner
// restores a spare store meanwhile, and serves with whichever it gets first.

const (
	// firstStoreTimeout is how long the next owner waits for the first store before it begins with a spare one.
	firstStoreTimeout = 250 * time.Millisecond
	// lockPollInterval is how often it then looks whether the first one is free.
	lockPollInterval = 20 * time.Millisecond
)

// firstStore returns the folder of a partition's first store. Spare ones have a number after it.
func (p *Processor) firstStore(t *aggregates.Type, number int32) string {
	return filepath.Join(p.cfg.Dir, t.Name, strconv.Itoa(int(number)))
}

// lockOf returns the folder and the name of a store's lock.
func lockOf(dir string) (parent, name string) {
	return filepath.Dir(dir), filepath.Base(dir) + ".lock"
}

// lockStore locks the first store of a partition or, if that is in use, a spare one, and returns its folder.
func lockStore(ctx context.Context, first string) (dir string, lock *dirlock.Lock, err error) {
	if err := os.MkdirAll(filepath.Dir(first), 0o700); err != nil {
		return "", nil, err
	}

	until := time.Now().Add(firstStoreTimeout)
	for dir, spare := first, 1; ; {
		lock, err := dirlock.Acquire(lockOf(dir)) // it waits a moment
		if !errors.Is(err, dirlock.ErrLocked) {
			return dir, lock, err
		}
		if ctx.Err() != nil {
			return "", nil, ctx.Err()
		}

		if time.Now().After(until) {
			dir = fmt.Sprintf("%s.%d", first, spare)
			spare++
		}
	}
}

// restoreUntilFirstIsFree calls restore. For a spare store that has not served yet, it ends the context when the first
// one is free, and reports whether to go on with that one. A contradiction is not passed over: it may be the only trace
// of lost data.
func (p *Processor) restoreUntilFirstIsFree(
	ctx context.Context,
	part *partition,
	restore func(context.Context) error,
) (freed bool, err error) {
	first := p.firstStore(part.typ, part.number)
	if part.dir == first || part.supersedes {
		return false, restore(ctx)
	}

	p.cfg.Logger.Info("the last owner still has the local store: restoring a spare one meanwhile", "dir", part.dir)
	ctx, stop := context.WithCancel(ctx)
	var looking sync.WaitGroup
	looking.Go(func() {
		defer stop()
		for freed = dirlock.Free(lockOf(first)); !freed && backoff.Sleep(ctx, lockPollInterval) == nil; {
			freed = dirlock.Free(lockOf(first))
		}
	})
	err = restore(ctx)
	stop()
	looking.Wait()
	part.supersedes = err == nil
	return freed && err != nil && !errors.Is(err, event.ErrCorrupt), err
}

// promote makes the closed spare store in dir the first one of its partition, unless the first one is in use. They are
// swapped, because the other may have the only trace of lost data.
func promote(first, dir string) error {
	lock, err := dirlock.Acquire(lockOf(first))
	if errors.Is(err, dirlock.ErrLocked) {
		return nil
	}
	if err != nil {
		return err
	}

	old := dir + ".old"
	return errors.Join(os.Rename(first, old), os.Rename(dir, first), os.Rename(old, dir), lock.Release())
}
