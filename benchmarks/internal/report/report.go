// Package report turns the results of the comparison into the tables and the chart of the documentation.
package report

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// These paths are relative to the root of the repository.
const (
	// ResultsFile contains the results that the documentation shows.
	ResultsFile = "benchmarks/results.jsonl"
	chartFile   = "docs/comparison.svg"
)

// pages may contain tables.
var pages = []string{"README.md", "docs/performance.md"}

// markers matches a table in a page, from "<!-- figures -->" or "<!-- figures: NAME -->" to "<!-- /figures -->".
var markers = regexp.MustCompile(`(?ms)^(<!-- figures(?:: ([\w-]+))? -->)$.*?^<!-- /figures -->$`)

// tables contains the function that writes each table, by the name in its marker.
var tables = map[string]func(figures) string{
	"":              figures.comparison,
	"headlines":     figures.headlines,
	"three-brokers": figures.threeBrokers,
	"queries":       figures.queries,
	"table":         figures.tableOfEvents,
	"sums":          figures.sums,
	"backlogs":      figures.backlogRounds,
	"latencies":     figures.latencyRounds,
	"cpu":           figures.everydayCPU,
	"environment":   figures.environments,
}

// Summary returns the tables as Markdown. It omits those that have no results.
func Summary(measured []results.Result) string {
	var summary strings.Builder
	for _, name := range []string{"", "backlogs", "latencies", "cpu", "queries", "table", "sums"} {
		if text := tables[name](measured); text != notMeasured {
			summary.WriteString("\n" + text)
		}
	}

	return summary.String()
}

// Write draws the chart, and replaces the tables in the pages of the repository at root. Afterwards, ResultsFile has
// exactly the results that they show.
func Write(root string, measured []results.Result) error {
	files, err := render(root, measured)
	if err != nil {
		return err
	}

	for name, text := range files {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			return err
		}
	}

	return results.Write(filepath.Join(root, ResultsFile), measured)
}

// render returns the new text of each file, by its relative path.
func render(root string, measured figures) (map[string]string, error) {
	if len(measured) == 0 {
		return nil, errors.New("there are no results to report")
	}

	files := map[string]string{chartFile: measured.chart()}
	for _, name := range pages {
		page, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return nil, err
		}

		if files[name], err = fillTables(string(page), measured); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}

	return files, nil
}

func fillTables(page string, measured figures) (filled string, err error) {
	filled = markers.ReplaceAllStringFunc(page, func(old string) string {
		match := markers.FindStringSubmatch(old)
		write, ok := tables[match[2]]
		if !ok {
			err = fmt.Errorf("there is no table %q", match[2])
			return old
		}

		return match[1] + "\n\n" + write(measured) + "\n<!-- /figures -->"
	})
	return filled, err
}
