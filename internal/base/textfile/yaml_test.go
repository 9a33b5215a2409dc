package textfile_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

func TestEmptyDocumentsAreIgnored(t *testing.T) {
	for _, text := range []string{"a: b", "---\na: b\n---\n", "---\n# A comment.\n---\na: b\n...\n", "{}\n---\na: b"} {
		root, err := textfile.YAML([]byte(text))
		require.NoError(t, err, text)

		var values map[string]string
		require.NoError(t, root.Decode(&values), text)
		assert.Equal(t, map[string]string{"a": "b"}, values, text)
	}

	for _, text := range []string{"", "# A comment.\n", "---\n"} {
		root, err := textfile.YAML([]byte(text))
		require.NoError(t, err, text)
		assert.Nil(t, root, text)
	}
}

func TestASecondDocumentIsRefused(t *testing.T) {
	_, err := textfile.YAML([]byte("a: b\n---\nc: d\n"))
	assert.ErrorContains(t, err, "line 2 begins a second document")
}

func TestTheErrorForATabNamesIt(t *testing.T) {
	_, err := textfile.YAML([]byte("a:\n\tb: c\n"))
	assert.ErrorContains(t, err, "line 2")
	assert.ErrorContains(t, err, "spaces instead of tabs")
}
