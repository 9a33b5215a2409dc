//go:build unix && (integration || full)

package pgserver

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestNewClustersComeFromATemplate(t *testing.T) {
	testmode.RequireServers(t)
	t.Parallel()
	bin, err := findBinaries(testContext(t), Config{}, testCluster(t), quiet)
	require.NoError(t, err)

	// create returns the control file of a new cluster. Each run of initdb writes another identifier into it.
	create := func(t *testing.T, cacheDir string) []byte {
		cl, err := openCluster(t.TempDir())
		require.NoError(t, err)
		require.NoError(t, cl.init(testContext(t), bin, Config{CacheDir: cacheDir, Disposable: true}, quiet))

		control, err := os.ReadFile(filepath.Join(cl.pgdata, "global", "pg_control"))
		require.NoError(t, err)
		return control
	}

	cacheDir := t.TempDir()
	first := create(t, cacheDir)
	assert.Equal(t, first, create(t, cacheDir), "the second cluster is a copy")

	t.Run("a damaged template is replaced", func(t *testing.T) {
		cached, err := findTemplate(cacheDir, nil, bin)
		require.NoError(t, err)
		archive, err := os.ReadFile(cached.path)
		require.NoError(t, err)

		clear(archive[len(archive)/2:][:1000])
		require.NoError(t, os.WriteFile(cached.path, archive, 0o600))

		replacement := create(t, cacheDir)
		assert.NotEqual(t, first, replacement)
		assert.Equal(t, replacement, create(t, cacheDir))
	})

	t.Run("the cache cannot be written", func(t *testing.T) {
		assert.NotEmpty(t, create(t, filepath.Join(os.DevNull, "cache")))
	})
}
