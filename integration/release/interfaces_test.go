//go:build integration || full

package release_test

import (
	"fmt"
	"slices"
	"testing"
)

// breakage is a removal from an interface, or an incompatible change.
type breakage struct {
	// name is what an upgrade step must mention.
	name string
	// change describes the break.
	change string
}

type breakages []breakage

func (b *breakages) add(name, format string, args ...any) {
	*b = append(*b, breakage{name, fmt.Sprintf(format, args...)})
}

// names returns the distinct names, sorted.
func (b breakages) names() (names []string) {
	for _, found := range b {
		names = append(names, found.name)
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// The documents that this test reads are generated, and other tests fail if they differ from the code.
func TestEachBreakHasAnUpgradeStep(t *testing.T) {
	t.Parallel()
	release := releaseSource(t)
	steps := readUpgradeSteps(t)

	for name, compare := range map[string]func(t *testing.T, before, after source) breakages{
		"Go API":         compareGoAPIs,
		"HTTP API":       compareDocuments("docs/openapi.json", compareOpenAPI),
		"settings":       compareDocuments("docs/reference/configuration.md", compareItems(settingsIn)),
		"command line":   compareDocuments("docs/reference/cli.md", compareItems(commandsIn)),
		"metrics":        compareDocuments("docs/reference/metrics.md", compareItems(metricsIn)),
		"chart defaults": compareDocuments("helm/cqrsflow/values.yaml", compareItems(valuesIn)),
		"chart schema":   compareDocuments("helm/cqrsflow/values.schema.json", compareValueSchemas),
	} {
		t.Run(name, func(t *testing.T) {
			reported := map[breakage]bool{}
			for _, found := range compare(t, release, checkout) {
				if !steps.mention(found.name) && !reported[found] {
					reported[found] = true
					t.Errorf("%s: %s. Undo that, or mention `%[1]s` below \"Upgrade steps\" in CHANGELOG.md.",
						found.name, found.change)
				}
			}
		})
	}
}

// comparison finds the breaks between two versions of a document.
type comparison func(t *testing.T, before, after string) breakages

func compareDocuments(path string, compare comparison) func(t *testing.T, before, after source) breakages {
	return func(t *testing.T, before, after source) breakages {
		return compare(t, before.read(t, path), after.read(t, path))
	}
}
