package docpage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReadSelectsSections(t *testing.T) {
	const (
		title  = "# Title\n"
		first  = "## First, `run` it\n```sh\n# comment\n```\n"
		detail = "### Detail\ntext\n"
		last   = "## Last\ntext\n"
		page   = title + first + detail + last
	)
	path := filepath.Join(t.TempDir(), "page.md")
	require.NoError(t, os.WriteFile(path, []byte(page), 0o600))

	assert.Equal(t, page, Read(t, path))
	assert.Equal(t, first+detail, Read(t, path+"#first-run-it"))
	assert.Equal(t, detail, Read(t, path+"#detail"))
	assert.Equal(t, last, Read(t, path+"#last"))
	assert.Equal(t, title+last, Read(t, path, "first-run-it"))
	assert.False(t, HasAnchor(page, "comment"))
}
