package store

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestADamagedStoreIsNotOpenedAgain(t *testing.T) {
	pool := newPool(t, time.Hour)
	s, err := pool.Open(t.TempDir())
	require.NoError(t, err)
	assert.Panics(t, func() { s.opts.EventListener.DataCorruption(pebble.DataCorruptionInfo{Path: "8.sst"}) })
	require.NoError(t, s.Close())

	_, err = pool.Open(s.dir)
	assert.ErrorContains(t, err, "8.sst is damaged")
}

func TestADeletedDataDirectoryIsNotCreatedAgain(t *testing.T) {
	s := Store{dir: filepath.Join(t.TempDir(), "deleted", "0")}
	_, _, err := s.workspace()
	assert.ErrorIs(t, err, os.ErrNotExist)
}
