package commandapi

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
)

const (
	// smallBody is the size up to which a body is not counted, in bytes. Nearly all commands are smaller.
	smallBody = 64 << 10
	// LargeBodies is how many bodies of the largest size fit into the memory limit.
	LargeBodies = 4
	// memoryWait is how long a large body waits for memory.
	memoryWait = 10 * time.Second
)

// reserveMemory limits the total memory of large bodies, regardless of how many callers send them and how slowly. It
// waits until enough memory is free. The memory is released when the response has been written. A size of -1 means
// unknown, and counts as limit.
func (h *Handler) reserveMemory(c *apicore.Call, size, limit int64) error {
	if size < 0 {
		size = limit
	}
	if size <= smallBody {
		return nil
	}

	ctx, cancel := context.WithTimeout(c.Request.Context(), memoryWait)
	defer cancel()
	if err := h.bodyMemory.Acquire(ctx, size); err != nil {
		problem := apicore.NewProblem(apicore.CodeUnavailable,
			"Too many large requests are in progress; nothing was done.")
		return &apicore.CausedProblem{
			Problem: problem.WithHeader("Retry-After", "1"),
			Cause:   fmt.Errorf("memory for %d bytes: %w", size, err),
		}
	}

	c.ReleaseMemory = func() { h.bodyMemory.Release(size) }
	return nil
}
