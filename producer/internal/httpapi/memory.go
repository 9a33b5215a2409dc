package httpapi

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

const (
	// smallBody is the size up to which a body does not count against the memory limit, in bytes. Nearly all commands
	// are smaller.
	smallBody = 64 << 10
	// memoryWait is how long a large body waits for memory.
	memoryWait = 10 * time.Second
)

// reserveMemory limits the total memory of large bodies, regardless of how many callers send them and how slowly. It
// waits until enough memory is free within the caller's share. The memory is released when the response has been
// written. If the size is unknown (-1), maxSize bytes are reserved.
func (h *Handler) reserveMemory(call *api.Call, size, maxSize int64) error {
	if size < 0 {
		size = maxSize
	}
	if size <= smallBody {
		return nil
	}

	ctx, cancel := context.WithTimeout(call.Request.Context(), memoryWait)
	defer cancel()
	release, err := h.bodyMemory.Acquire(ctx, call.Holder(), size)
	if err != nil {
		problem := api.NewProblem(api.CodeUnavailable,
			"Too many large requests are in progress; nothing was done.")
		return &api.CausedProblem{
			Problem: problem.WithHeader("Retry-After", "1"),
			Cause:   fmt.Errorf("memory for %d bytes: %w", size, err),
		}
	}

	call.ReleaseMemory = release
	return nil
}
