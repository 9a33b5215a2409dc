// Package testprogram builds the main packages that tests run as separate processes.
package testprogram

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// Build writes the executable of a main package of this module to path. The flags are build flags.
//
// It uses `go run`, which keeps linked executables in the build cache, whereas `go build` links them again for every
// new output path. All test packages therefore share one link of each program.
//
// Call it from a test and not from TestMain, so that a change of the program invalidates the test's cached result.
func Build(pkg, path string, flags ...string) error {
	// With -exec, the go command runs "cp EXECUTABLE path" instead of the executable itself.
	args := slices.Concat([]string{"run"}, flags, []string{"-exec", "cp", pkg, path})
	output, err := exec.Command("go", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, output)
	}

	return RegisterSources(pkg)
}

// sourcesTemplate makes `go list` print the paths that a package of this module is built from, one in each line.
const sourcesTemplate = `{{if and .Module .Module.Main}}{{$dir := .Dir}}
{{- println .Module.GoMod}}{{println $dir}}
{{- range .GoFiles}}{{printf "%s/%s\n" $dir .}}{{end}}
{{- range .EmbedFiles}}{{printf "%s/%s\n" $dir .}}{{end}}
{{- end}}`

// RegisterSources makes the sources of a package and of its dependencies inputs of the running test. pkg can be a
// pattern. A test that runs the go command needs this, because `go test` reuses a result until the test binary changes,
// or a file that the test process itself has accessed. It would therefore miss a change in what the go command reads.
func RegisterSources(pkg string) error {
	var stderr strings.Builder
	list := exec.Command("go", "list", "-deps", "-f", sourcesTemplate, pkg)
	list.Stderr = &stderr
	output, err := list.Output()
	if err != nil {
		return fmt.Errorf("list the sources of %s: %w\n%s", pkg, err, stderr.String())
	}

	for line := range strings.Lines(string(output)) {
		if _, err := os.Stat(strings.TrimSuffix(line, "\n")); err != nil {
			return fmt.Errorf("register the sources of %s: %w", pkg, err)
		}
	}

	return nil
}
