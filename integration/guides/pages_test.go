//go:build integration || full

package guides_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
)

// omission stands for lines or characters that a page leaves out.
const omission = "…"

// tutorial contains the chapters of the tutorial, in order.
var tutorial = []string{
	"tutorial/first-aggregate.md",
	"tutorial/transactions.md",
	"tutorial/policies.md",
	"tutorial/payments.md",
	"tutorial/refunds.md",
	"tutorial/queries.md",
	"tutorial/testing.md",
	"tutorial/deployment.md",
}

// pagesByModule contains the pages that a reader follows in order, by the name of the module that init has written.
var pagesByModule = map[string][]string{
	"boxoffice": slices.Concat(tutorial, []string{"guides/schema-evolution.md"}),
	"cdnow":     {"tutorial/pipeline.md"},
	"helpdesk":  {"guides/embedding.md"},
}

// depotSections contains the anchors of the sections that quote the depot, by page. The tests of the depot and those in
// howto_test.go check them, so readBlocks leaves them out.
var depotSections = map[string][]string{
	"guides/embedding.md":        {"migrate-from-a-table-of-events"},
	"guides/schema-evolution.md": {"correct-wrong-events", "split-an-event-type", "split-an-aggregate"},
}

var (
	// fencedBlock matches a paragraph and the code block after it.
	fencedBlock = regexp.MustCompile("(?m)((?:^[^`\n].*\n|^`[^`].*\n)*)\n```(\\w*)\n((?s:.*?))^```\n")
	// instruction matches the words with which a paragraph tells the reader to edit a file.
	instruction = regexp.MustCompile("(?i)\\b(create|replace|append|change)(?:\\sto)?\\s`([\\w/]+\\.\\w+)`:\n$")
)

// block is a code block of a page.
type block struct {
	language string
	text     string
	// action is "create", "replace", "append" or "change" if the reader must edit the file at path. Otherwise, it is
	// empty.
	action string
	path   string
}

func (b block) isSource() bool {
	return slices.Contains([]string{"go", "proto", "sql", "cedar", "diff"}, b.language)
}

func readBlocks(t *testing.T, page string) []block {
	t.Helper()

	text := docpage.Read(t, "../../docs/"+page, depotSections[page]...)

	var blocks []block
	for _, match := range fencedBlock.FindAllStringSubmatch(text, -1) {
		b := block{language: match[2], text: match[3]}
		if words := instruction.FindStringSubmatch(match[1]); words != nil {
			b.action = strings.ToLower(words[1])
			b.path = words[2]
		}
		blocks = append(blocks, b)
	}

	if len(blocks) == 0 {
		t.Fatalf("%s has no code blocks", page)
	}
	return blocks
}

func readFile(t *testing.T, path string) string {
	t.Helper()

	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// edit follows the instruction of a block in the module in dir.
func edit(t *testing.T, dir string, b block) {
	t.Helper()

	path := filepath.Join(dir, b.path)
	text := b.text
	switch b.action {
	case "append":
		text = readFile(t, path) + "\n" + b.text
	case "change":
		var err error
		text, err = patch(readFile(t, path), b.text)
		if err != nil {
			t.Fatalf("change %s: %v", b.path, err)
		}
	}

	writeFile(t, path, text)
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()

	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// patch applies a diff whose hunks are separated by omissions. Each hunk must match exactly one place, so that a reader
// cannot choose the wrong one.
func patch(text, diff string) (string, error) {
	for hunk := range strings.SplitSeq(diff, " "+omission+"\n") {
		var before, after strings.Builder
		for line := range strings.Lines(hunk) {
			if line[0] != '+' {
				before.WriteString(line[1:])
			}
			if line[0] != '-' {
				after.WriteString(line[1:])
			}
		}

		if count := strings.Count(text, before.String()); count != 1 {
			return "", fmt.Errorf("got %d places with these lines, want 1:\n%s", count, before.String())
		}
		text = strings.Replace(text, before.String(), after.String(), 1)
	}

	return text, nil
}

// containsExcerpt reports whether text contains the parts of an excerpt between its omissions, in order. It ignores
// white space.
func containsExcerpt(text, excerpt string) bool {
	text = strings.Join(strings.Fields(text), "")
	for part := range strings.SplitSeq(excerpt, omission) {
		var found bool
		_, text, found = strings.Cut(text, strings.Join(strings.Fields(part), ""))
		if !found {
			return false
		}
	}

	return true
}

// checkExcerpt checks that a file below one of the directories contains the code of a block.
func checkExcerpt(t *testing.T, b block, dirs ...string) {
	t.Helper()

	found := false
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if filepath.Ext(path) == "."+b.language && containsExcerpt(readFile(t, path), b.text) {
				found = true
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	if !found {
		t.Errorf("no file in %s contains this code:\n%s", strings.Join(dirs, " or "), b.text)
	}
}

// The guides quote the examples and the code of the tutorial, which other tests compile and run.
func TestGuidesQuoteTheExamples(t *testing.T) {
	const ticket, school = "../../docs/examples/ticket", "../../examples/school"
	boxOffice := writeTutorialModule(t)

	for guide, dirs := range map[string][]string{
		"import":       {"../../imports"},
		"lists":        {ticket},
		"projections":  {ticket},
		"sagas":        {ticket},
		"subscribers":  {ticket, boxOffice},
		"transactions": {school, boxOffice},
	} {
		t.Run(guide, func(t *testing.T) {
			for _, b := range readBlocks(t, "guides/"+guide+".md") {
				if b.isSource() {
					checkExcerpt(t, b, dirs...)
				}
			}
		})
	}
}

// writeTutorialModule returns a new directory with the files that a reader has at the end of the tutorial.
func writeTutorialModule(t *testing.T) string {
	t.Helper()

	dir := copyTemplates(t, "boxoffice")
	for _, page := range tutorial {
		for _, b := range readBlocks(t, page) {
			if b.action != "" {
				edit(t, dir, b)
			}
		}
	}

	return dir
}

// The excerpts and the diffs of the pages match the templates of init and the earlier pages. Unlike TestFollowTutorial,
// this test compiles nothing, so it can be part of the ordinary suite.
func TestChaptersMatchTheTemplates(t *testing.T) {
	for module, pages := range pagesByModule {
		dir := copyTemplates(t, module)
		for _, page := range pages {
			t.Run(page, func(t *testing.T) {
				for _, b := range readBlocks(t, page) {
					switch {
					case b.action != "":
						edit(t, dir, b)
					case b.isSource():
						checkExcerpt(t, b, dir)
					}
				}
			})
		}
	}
}

// copyTemplates returns a new directory with the files that init writes for a module.
func copyTemplates(t *testing.T, module string) string {
	t.Helper()
	const templates = "../../cmd/cqrsflow/internal/scaffold/template"

	dir := t.TempDir()
	err := fs.WalkDir(os.DirFS(templates), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		text := strings.ReplaceAll(readFile(t, filepath.Join(templates, name)), "{{.Module}}", module)
		writeFile(t, filepath.Join(dir, strings.TrimSuffix(name, ".tmpl")), text)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	return dir
}

func TestThePipelineTutorialIsShort(t *testing.T) {
	assert.LessOrEqual(t, len(strings.Fields(readFile(t, "../../docs/tutorial/pipeline.md"))), 4000)
}
