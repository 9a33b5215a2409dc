package docpage

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Read returns the text that a link leads to: a whole page for "page.md", and one section with its subsections for
// "page.md#anchor". It leaves out the sections with the omitted anchors, and fails the test if a heading is missing.
func Read(t *testing.T, link string, omitted ...string) string {
	t.Helper()
	path, anchor, _ := strings.Cut(link, "#")
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	text := string(content)
	find := func(anchor string) (start, end int) {
		t.Helper()
		start, end, found := findSection(text, anchor)
		if !found {
			t.Fatalf("%s has no heading with the anchor %s", path, anchor)
		}

		return start, end
	}

	if anchor != "" {
		start, end := find(anchor)
		text = text[start:end]
	}

	for _, anchor := range omitted {
		start, end := find(anchor)
		text = text[:start] + text[end:]
	}

	return text
}

// HasAnchor reports whether the text of a page has a heading to which GitHub gives that anchor.
func HasAnchor(text, anchor string) bool {
	_, _, found := findSection(text, anchor)
	return found
}

// findSection returns the offsets of a section, which ends before the next heading of the same or a higher level.
func findSection(text, anchor string) (start, end int, found bool) {
	all := headings(text)
	i := slices.IndexFunc(all, func(h heading) bool { return h.anchor == anchor })
	if i < 0 {
		return 0, 0, false
	}

	for _, next := range all[i+1:] {
		if next.level <= all[i].level {
			return all[i].offset, next.offset, true
		}
	}

	return all[i].offset, len(text), true
}

type heading struct {
	offset int
	level  int
	anchor string
}

var (
	// codeOrHeading also matches code blocks, so that their comments do not count as headings.
	codeOrHeading = regexp.MustCompile("(?m)^ *```(?s:.*?)^ *```|^(#+) (.*)")
	notInAnchor   = regexp.MustCompile(`[^\pL\pN _-]`)
)

func headings(text string) []heading {
	var all []heading
	for _, match := range codeOrHeading.FindAllStringSubmatchIndex(text, -1) {
		if match[2] < 0 {
			continue
		}

		title := strings.ToLower(text[match[4]:match[5]])
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(title, ""), " ", "-")
		all = append(all, heading{offset: match[0], level: match[3] - match[2], anchor: anchor})
	}

	return all
}
