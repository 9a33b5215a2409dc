//go:build integration || full

package release_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// upgradeSteps is the text below the headings "Upgrade steps" of the versions that follow the release.
type upgradeSteps string

var (
	versionHeading = regexp.MustCompile(`(?m)^## \S+`)
	anyHeading     = regexp.MustCompile(`(?m)^###? `)
	diffBlock      = regexp.MustCompile("(?ms)^( *)```diff\n(.*?)^ *```")
)

func readUpgradeSteps(t *testing.T) upgradeSteps {
	t.Helper()
	releaseHeading := versionHeading.FindString(releaseSource(t).read(t, "CHANGELOG.md"))
	require.NotEmpty(t, releaseHeading)

	later, _, found := strings.Cut(checkout.read(t, "CHANGELOG.md"), releaseHeading+"\n")
	require.True(t, found, "CHANGELOG.md lacks the heading %q", releaseHeading)
	return stepsIn(later)
}

func stepsIn(changelog string) (steps upgradeSteps) {
	for _, section := range anyHeading.Split(changelog, -1) {
		if text, isSteps := strings.CutPrefix(section, "Upgrade steps\n"); isSteps {
			steps += upgradeSteps(text)
		}
	}

	return steps
}

// mention reports whether a step has the name in backticks.
func (s upgradeSteps) mention(name string) bool { return strings.Contains(string(s), "`"+name+"`") }

// apply makes the changes of the steps' diff blocks in Go code. Each block replaces all occurrences of its old lines,
// however they are indented or wrapped. The lines may be fragments, such as the name of a function.
func (s upgradeSteps) apply(code string) string {
	for _, block := range diffBlock.FindAllStringSubmatch(string(s), -1) {
		var before, after string
		for line := range strings.Lines(block[2]) {
			line = strings.TrimPrefix(line, block[1])
			if line[0] != '+' {
				before += line[1:]
			}
			if line[0] != '-' {
				after += line[1:]
			}
		}

		old := regexp.MustCompile(strings.Join(strings.Fields(regexp.QuoteMeta(before)), `\s+`))
		code = old.ReplaceAllLiteralString(code, strings.TrimSpace(after))
	}

	return code
}

func TestOnlyUpgradeStepsExcuseABreak(t *testing.T) {
	steps := stepsIn("## 0.3.0\n### Upgrade steps\n- Rename `a.b`.\n### Changes\n- `c` is faster.\n" +
		"## 0.2.0\n### Upgrade steps\n- Remove `d`.\n")

	for name, want := range map[string]bool{"a.b": true, "d": true, "a": false, "c": false} {
		assert.Equal(t, want, steps.mention(name), name)
	}
}

func TestStepsChangeCode(t *testing.T) {
	steps := upgradeSteps("- Rename it:\n\n  ```diff\n  -event.Old(\n  +event.New(\n  ```\n" +
		"```diff\n Name: name,\n-Owned: true,\n```\n")

	got := steps.apply("f(event.Old(1), event.Old(2))\nSpec{\n\tName:  name,\n\tOwned: true,\n}")
	assert.Equal(t, "f(event.New(1), event.New(2))\nSpec{\n\tName: name,\n}", got)
}
