// Package testprogram builds the main packages that tests run as separate processes.
package testprogram

import (
	"fmt"
	"os/exec"
	"slices"
)

// Build writes the executable of a main package of this module to path. The flags are build flags.
//
// It uses `go run`, which keeps linked executables in the build cache, whereas `go build` links them again for every
// new output path. All test packages therefore share one link of each program.
func Build(pkg, path string, flags ...string) error {
	// With -exec, the go command runs "cp EXECUTABLE path" instead of the executable itself.
	args := slices.Concat([]string{"run"}, flags, []string{"-exec", "cp", pkg, path})
	output, err := exec.Command("go", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, output)
	}

	return nil
}
