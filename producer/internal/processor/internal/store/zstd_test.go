package store

import (
	"bytes"
	"crypto/rand"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

// The stores do not use zstd, but an application can have a Pebble of its own, which internal/purezstd then serves.
func TestPebbleCanUseZstd(t *testing.T) {
	noise := make([]byte, 300_000)
	_, _ = rand.Read(noise) // it never fails

	for name, value := range map[string][]byte{"text": bytes.Repeat([]byte("text "), 60_000), "noise": noise} {
		t.Run(name, func(t *testing.T) {
			options := &pebble.Options{FS: vfs.NewMem()}
			options.Levels[0].Compression = func() *sstable.CompressionProfile { return sstable.ZstdCompression }
			db, err := pebble.Open("", options)
			require.NoError(t, err)
			defer db.Close()

			require.NoError(t, db.Set([]byte("key"), value, pebble.NoSync))
			require.NoError(t, db.Flush())

			got, closer, err := db.Get([]byte("key"))
			require.NoError(t, err)
			defer closer.Close()
			require.Equal(t, value, got)
		})
	}
}
