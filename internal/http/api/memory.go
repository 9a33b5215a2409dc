package api

import (
	"context"
	"fmt"
	"time"
)

const (
	// smallBody is the size up to which a body is not counted, in bytes. Nearly all commands are smaller.
	smallBody = 64 << 10
	// largeBodies is how many bodies of the largest size fit into the memory limit.
	largeBodies = 4
	// memoryWait is how long a large body waits for memory.
	memoryWait = 10 * time.Second
)

// reserveMemory limits the memory that large bodies take together, however many callers send them, and however slowly.
// It waits until there is enough, which is released when the request has been answered. A size of -1 is unknown, and
// counts as most.
func (a *API) reserveMemory(c *call, size, most int64) error {
	if size < 0 {
		size = most
	}
	if size <= smallBody {
		return nil
	}

	ctx, cancel := context.WithTimeout(c.r.Context(), memoryWait)
	defer cancel()
	if err := a.bodyMemory.Acquire(ctx, size); err != nil {
		return &causedProblem{
			problem(codeUnavailable, "Too many large requests are in progress; nothing was done.").with("Retry-After",
				"1"),
			fmt.Errorf("memory for %d bytes: %w", size, err),
		}
	}

	c.releaseMemory = func() { a.bodyMemory.Release(size) }
	return nil
}
