package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newModules writes an application with an outdated chart, and the cqrsflow that it requires.
func newModules(t *testing.T) (application, library string) {
	dir := t.TempDir()
	const requirement = "require " + libraryModule + " v0.0.0\nreplace " + libraryModule + " => ../library\n"
	require.NoError(t, os.CopyFS(dir, fstest.MapFS{
		"library/go.mod":                       {Data: []byte("module " + libraryModule + "\n")},
		"library/helm/cqrsflow/Chart.yaml":     {Data: []byte("new")},
		"application/go.mod":                   {Data: []byte("module helpdesk\n" + requirement)},
		"application/helm/cqrsflow/Chart.yaml": {Data: []byte("old")},
		"application/helm/cqrsflow/gone.yaml":  {},
		"application/helm/production.yaml":     {},
	}))
	return filepath.Join(dir, "application"), filepath.Join(dir, "library")
}

func TestTheChartIsReplaced(t *testing.T) {
	application, _ := newModules(t)
	t.Chdir(filepath.Join(application, "helm"))
	require.NoError(t, run())

	chart, err := os.ReadFile("cqrsflow/Chart.yaml")
	require.NoError(t, err)
	assert.Equal(t, "new", string(chart))
	assert.NoFileExists(t, "cqrsflow/gone.yaml")
	assert.FileExists(t, "production.yaml")
}

func TestTheOriginalChartIsNeverDeleted(t *testing.T) {
	_, library := newModules(t)
	t.Chdir(library)
	assert.ErrorContains(t, run(), "this is cqrsflow itself")
	assert.FileExists(t, "helm/cqrsflow/Chart.yaml")
}

func TestTheChartStaysIfCqrsflowHasNone(t *testing.T) {
	application, library := newModules(t)
	require.NoError(t, os.RemoveAll(filepath.Join(library, "helm")))
	t.Chdir(application)
	assert.ErrorIs(t, run(), os.ErrNotExist)
	assert.FileExists(t, "helm/cqrsflow/Chart.yaml")
}
