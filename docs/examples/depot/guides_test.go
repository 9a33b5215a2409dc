//go:build integration || full

package depot_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
)

var codeBlock = regexp.MustCompile("(?ms)^ *```(?:go|proto|yaml)\n(.*?)^ *```")

// Each paragraph of code in these guides and sections is part of this package, so the compiler and the tests have
// checked it.
func TestGuidesShowThisCode(t *testing.T) {
	var sources strings.Builder
	for _, pattern := range []string{"*.go", "customers/*.go", "prices/*.go", "*.yaml", "v1/*.proto"} {
		paths, err := filepath.Glob(pattern)
		require.NoError(t, err)

		for _, path := range paths {
			sources.WriteString(read(t, path))
		}
	}

	code := withoutLayout(sources.String())
	for _, guide := range []string{
		"decisions.md#use-external-data",
		"decisions.md#delete-a-stream",
		"embedding.md#migrate-from-a-table-of-events",
		"external-topics.md",
		"history.md",
		"routes.md",
		"schedules.md",
		"schema-evolution.md#correct-wrong-events",
		"schema-evolution.md#split-an-event-type",
		"schema-evolution.md#split-an-aggregate",
	} {
		t.Run(guide, func(t *testing.T) {
			blocks := codeBlock.FindAllStringSubmatch(docpage.Read(t, "../../guides/"+guide), -1)
			require.NotEmpty(t, blocks)

			for _, block := range blocks {
				for paragraph := range strings.SplitSeq(block[1], "\n\n") {
					if !strings.Contains(code, withoutLayout(paragraph)) {
						t.Errorf("docs/examples/depot does not contain this code:\n%s", paragraph)
					}
				}
			}
		})
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func withoutLayout(text string) string { return strings.Join(strings.Fields(text), " ") }
