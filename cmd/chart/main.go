// Command chart copies the Helm chart of the cqrsflow that a module requires into the module's folder helm/cqrsflow.
// `cqrsflow init` adds it to go.mod as a tool, and runs it. Run it again after each upgrade of cqrsflow:
//
//	go tool chart
//
// It replaces the folder, so keep your own settings in a values file outside it.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	libraryModule = "github.com/cqrsflow/cqrsflow"
	chartDir      = "helm/cqrsflow"
)

func main() {
	if len(os.Args) > 1 {
		fmt.Fprintf(os.Stderr, "chart takes no arguments: it replaces %s with the chart of the required cqrsflow\n",
			chartDir)
		os.Exit(2)
	}

	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "chart:", err)
		os.Exit(1)
	}
}

func run() error {
	application, err := moduleDir()
	if err != nil {
		return err
	}

	library, err := moduleDir(libraryModule)
	if err != nil {
		return err
	}
	if library == application {
		return errors.New("this is cqrsflow itself; run the command in the module of your application")
	}

	return replaceDir(filepath.Join(application, chartDir), filepath.Join(library, chartDir))
}

// moduleDir returns the directory of a required module, or that of the main module if there is no argument.
func moduleDir(module ...string) (string, error) {
	// The flag makes the go command ignore a vendor directory, which has no chart.
	list := exec.Command("go", append([]string{"list", "-mod=readonly", "-m", "-f", "{{.Dir}}"}, module...)...)
	list.Env = append(os.Environ(), "GOWORK=off")
	list.Stderr = os.Stderr
	output, err := list.Output()
	if err != nil {
		return "", fmt.Errorf("go list: %w", err)
	}

	dir := strings.TrimSpace(string(output))
	if dir == "" {
		return "", errors.New("run `go mod download` first, in the module of your application")
	}

	return dir, nil
}

// replaceDir makes target a copy of source. It leaves target unchanged if source does not exist.
func replaceDir(target, source string) error {
	if _, err := os.Stat(source); err != nil {
		return err
	}

	if err := os.RemoveAll(target); err != nil {
		return err
	}

	return os.CopyFS(target, os.DirFS(source))
}
