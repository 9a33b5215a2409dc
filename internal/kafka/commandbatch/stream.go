package commandbatch

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
)

// maxWindow is the largest window of zstd that the brokers accept, in bytes.
const maxWindow = 128 << 20

var (
	// snappy needs no stream, because the format cannot expand its input more than 22 times.
	snappy = kgo.DefaultDecompressor()

	gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}
	lz4Readers  = sync.Pool{New: func() any { return lz4.NewReader(nil) }}
	zstdReaders = sync.Pool{New: func() any {
		// The options are valid. Without concurrency, the reader has no goroutines, and need not be closed.
		reader, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		return reader
	}}
)

// withStream calls read with the decompressed bytes of src. The stream is valid only during the call.
func withStream(src []byte, codec kgo.CompressionCodecType, read func(io.Reader) error) error {
	switch codec {
	case kgo.CodecNone:
		return read(bytes.NewReader(src))
	case kgo.CodecSnappy:
		records, err := snappy.Decompress(src, codec)
		if err != nil {
			return err
		}

		return read(bytes.NewReader(records))
	case kgo.CodecGzip:
		reader := gzipReaders.Get().(*gzip.Reader)
		defer gzipReaders.Put(reader)
		if err := reader.Reset(bytes.NewReader(src)); err != nil {
			return err
		}

		return read(reader)
	case kgo.CodecLz4:
		reader := lz4Readers.Get().(*lz4.Reader)
		defer lz4Readers.Put(reader)
		reader.Reset(bytes.NewReader(src))
		return read(reader)
	case kgo.CodecZstd:
		reader := zstdReaders.Get().(*zstd.Decoder)
		defer zstdReaders.Put(reader)
		if err := reader.Reset(bytes.NewReader(src)); err != nil {
			return err
		}

		return read(reader)
	default:
		return fmt.Errorf("the compression codec %d is unknown", codec)
	}
}
