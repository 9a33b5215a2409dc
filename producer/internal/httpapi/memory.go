package httpapi

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

const (
	// smallBody is the size up to which a body does not count against the memory limit, in bytes. Nearly all commands
	// are smaller.
	smallBody = 64 << 10
	// memoryWait is how long a large body waits for memory.
	memoryWait = 10 * time.Second
	// decodingMemory limits the memory of the commands that are being decoded and prepared, in bytes.
	decodingMemory = 128 << 20
)

// reserveMemory limits the total memory of large bodies, regardless of how many callers send them and how slowly. It
// waits until enough memory is free within the caller's share. The memory is released when the response has been
// written. If the size is unknown (-1), maxSize bytes are reserved.
func (h *Handler) reserveMemory(call *api.Call, size, maxSize int64) (err error) {
	if size < 0 {
		size = maxSize
	}

	call.ReleaseMemory, err = acquire(call, h.bodyMemory, size)
	return err
}

// reserveDecoding waits for the memory that a command's JSON takes once it is decoded, which can be fifty times its
// size. Call release when only the encoded command is left.
func (h *Handler) reserveDecoding(call *api.Call, json []byte) (release func(), err error) {
	// Even the largest body leaves room for other callers.
	return acquire(call, h.decodedMemory, min(codec.DecodedSize(json), decodingMemory/4))
}

// acquire waits for size bytes of a pool, unless the size is small. Its error is a problem.
func acquire(call *api.Call, pool *share.Pool, size int64) (release func(), err error) {
	if size <= smallBody {
		return func() {}, nil
	}

	ctx, cancel := context.WithTimeout(call.Request.Context(), memoryWait)
	defer cancel()
	if release, err = pool.Acquire(ctx, call.Holder(), size); err != nil {
		problem := api.Unavailable("Too many large requests are in progress; nothing was done.")
		return nil, problem.Because(fmt.Errorf("memory for %d bytes: %w", size, err))
	}

	return release, nil
}
