//go:build full

package erasure_test

import (
	"fmt"
	"testing"
)

// debugLevel is in each line of a log that has the level debug.
const debugLevel = `"level":"DEBUG"`

// findInLogs searches the output of all processes and subcommands so far.
func (s *system) findInLogs(_ *testing.T, texts []string) (findings []finding) {
	for i, log := range s.logs {
		findings = append(findings, findIn([]byte(log.String()), texts, fmt.Sprint("output ", i), place{})...)
	}

	return findings
}
