package codecheck

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// floors are the folders of internal, from the lowest to the highest. DESIGN.md describes them.
var floors = []string{
	"base", "model", "access", "operator", "kafka", "readmodel", "http", "config", "devserver", "process", "app",
	"cmdline", "backup", "testkit", "codecheck", "purezstd",
}

// Indirect imports count, so that a cycle cannot hide behind a public package such as topology.
func TestInternalIsOrdered(t *testing.T) {
	t.Chdir(root)
	entries, err := os.ReadDir("internal")
	require.NoError(t, err)
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	require.ElementsMatch(t, floors, names, "each folder of internal needs a place in the order")

	pairs := list(t, "-f", `{{range .Deps}}{{$.ImportPath}}>{{.}} {{end}}`, "./internal/...")
	require.NotEmpty(t, pairs)
	for _, pair := range pairs {
		importer, imported, _ := strings.Cut(pair, ">")
		assert.LessOrEqual(t, floorOf(imported), floorOf(importer), "%s must not link %s", importer, imported)
	}
}

// floorOf returns the index of a package's folder in floors, or -1 if the package is not in internal.
func floorOf(pkg string) int {
	return slices.IndexFunc(floors, func(floor string) bool {
		return strings.HasPrefix(pkg+"/", modulePath+"/internal/"+floor+"/")
	})
}
