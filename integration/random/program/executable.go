package main

import (
	"crypto/rand"

	"github.com/cqrsflow/cqrsflow/internal/process"
)

// Each process poses as a new executable, so that every start and every migrate runs the check of version numbers. All
// releases of this program are correct, so the check must never refuse one, whatever the faults have done to the data.
func init() {
	checksum, err := process.Executable()
	checksum += rand.Text()
	process.Executable = func() (string, error) { return checksum, err }
}
