package processor

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// When the disk is full, all workers leave the group, so that other processes take over their partitions. They join
// again when the disk has room.

// The pause before the first search for free space doubles from the minimum to the maximum, because the disk can be too
// small for the partitions that come back.
const (
	minDiskPause = time.Second
	maxDiskPause = 5 * time.Minute
)

// DiskSpace returns the available and the total bytes of the disk that has the local stores.
func (p *Processor) DiskSpace() (free, size uint64, err error) {
	usage, err := p.stores.FS.GetDiskUsage(p.cfg.Dir)
	return usage.AvailBytes, usage.TotalBytes, err
}

// onDiskFull suspends the workers. It can be called from any goroutine, and does not block.
func (p *Processor) onDiskFull(cause error) {
	reason := fmt.Errorf("the disk of the local stores is full: %w", cause)
	if !p.diskFull.Set(reason) {
		return
	}

	p.cfg.Logger.Error("the disk of the local stores is full; this process leaves its partitions to the other "+
		"processes until there is free space (docs/runbook/disk-full.md)", "dir", p.cfg.Dir, "error", cause)
	trySend(p.diskFilled)
}

// watchDisk resumes the workers whenever a full disk has room again. It returns when ctx ends.
func (p *Processor) watchDisk(ctx context.Context) {
	for attempt := 0; ; attempt++ {
		resumedAt := time.Now()
		select {
		case <-ctx.Done():
			return
		case <-p.diskFilled:
		}

		if time.Since(resumedAt) > 2*maxDiskPause {
			attempt = 0
		}

		err := backoff.Wait(ctx, minDiskPause, maxDiskPause, attempt)
		for err == nil && !p.stores.HasRoom(p.cfg.Dir) {
			err = backoff.Sleep(ctx, minDiskPause)
		}
		if err != nil {
			return
		}

		p.cfg.Logger.Info("the disk of the local stores has free space again; joining the group")
		p.diskFull.Set(nil)
	}
}
