// Package zstd replaces github.com/DataDog/zstd, whose C code takes long to compile. It has only the functions that
// Pebble calls, and implements them in Go. The local stores do not use zstd.
//
// The replacement is in go.work, because `go install` refuses a module whose go.mod has one. So each other nested
// module needs its own go.work. An application that requires cqrsflow cannot use the replacement, so its documented
// builds set CGO_ENABLED=0. With cgo, the build tag pebblegozstd has the same effect.
package zstd

import (
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// Ctx compresses and decompresses single frames (RFC 8878). It is safe for concurrent use.
type Ctx struct{}

// NewCtx returns a Ctx.
func NewCtx() Ctx { return Ctx{} }

// CompressBound returns the largest size of a frame with the given number of uncompressed bytes.
func CompressBound(size int) int {
	// Data that cannot be compressed is stored as it is, with 3 bytes for each block and at most 22 for the frame.
	const bytesPerExtraByte, frameOverhead = 256, 64
	return size + size/bytesPerExtraByte + frameOverhead
}

// CompressLevel returns src as one frame. It uses the memory of dst if that has room for CompressBound(len(src)) bytes.
func (Ctx) CompressLevel(dst, src []byte, level int) ([]byte, error) {
	encoder, err := zstd.NewWriter(nil,
		zstd.WithEncoderLevel(zstd.EncoderLevelFromZstd(level)), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, fmt.Errorf("create a zstd encoder: %w", err)
	}

	return encoder.EncodeAll(src, dst[:0]), encoder.Close()
}

// DecompressInto decompresses src into dst, and returns the number of bytes. The error wraps io.ErrShortBuffer if dst
// is too short.
func (Ctx) DecompressInto(dst, src []byte) (int, error) {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return 0, fmt.Errorf("create a zstd decoder: %w", err)
	}
	defer decoder.Close()

	data, err := decoder.DecodeAll(src, nil)
	if err != nil {
		return 0, fmt.Errorf("decompress zstd: %w", err)
	}

	if len(data) > len(dst) {
		return 0, fmt.Errorf("decompress %d bytes of zstd into %d: %w", len(data), len(dst), io.ErrShortBuffer)
	}

	return copy(dst, data), nil
}
