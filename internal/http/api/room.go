package api

import (
	"context"
	"fmt"
	"time"
)

const (
	// smallBody is the size up to which a body needs no room, in bytes. Nearly all commands are smaller.
	smallBody = 64 << 10
	// roomFor is how many bodies of the largest size there is room for at a time.
	roomFor = 4
	// roomWait is how long a large body waits for room.
	roomWait = 10 * time.Second
)

// takeRoom limits the memory that large bodies take together, however many callers send them, and however slowly. It
// waits until there is room, which is released when the request has been answered. A size of -1 is unknown, and counts
// as most.
func (a *API) takeRoom(c *call, size, most int64) error {
	if size < 0 {
		size = most
	}
	if size <= smallBody {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), roomWait)
	defer cancel()
	if err := a.room.Acquire(ctx, size); err != nil {
		return &causedProblem{problem(codeUnavailable, "Too many large requests are in progress; nothing was done.").with("Retry-After", "1"), fmt.Errorf("room for %d bytes: %w", size, err)}
	}
	c.leaveRoom = func() { a.room.Release(size) }
	return nil
}
