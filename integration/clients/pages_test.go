//go:build integration || full

package clients_test

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var codeBlock = regexp.MustCompile("(?ms)^```(?:go|python|js|java)\n(.*?)^```")

// Each block of code in these guides is a contiguous part of a program that the other tests run.
func TestGuidesShowTheCodeThatRuns(t *testing.T) {
	folders := map[string]string{"kafka-clients": "clients", "service-authentication": "publisher"}
	for guide, folder := range folders {
		t.Run(guide, func(t *testing.T) {
			page, err := os.ReadFile("../../docs/guides/" + guide + ".md")
			require.NoError(t, err)

			blocks := codeBlock.FindAllStringSubmatch(string(page), -1)
			require.NotEmpty(t, blocks, "the page has no code")

			sources := readFiles(t, os.DirFS("../../docs/examples/"+folder))
			for _, block := range blocks {
				code := withoutLayout(block[1])
				if !slices.ContainsFunc(sources, func(source string) bool { return strings.Contains(source, code) }) {
					t.Errorf("no file in docs/examples/%s contains this code:\n%s", folder, block[1])
				}
			}
		})
	}
}

// readFiles returns the text of each file, without its layout.
func readFiles(t *testing.T, folder fs.FS) (texts []string) {
	t.Helper()
	err := fs.WalkDir(folder, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}

		text, err := fs.ReadFile(folder, name)
		texts = append(texts, withoutLayout(string(text)))
		return err
	})
	require.NoError(t, err)
	return texts
}

func withoutLayout(text string) string { return strings.Join(strings.Fields(text), " ") }
