// Package exampletest builds docs/examples/ticket for tests. It builds the example in a separate module, as users do,
// so the example cannot import internal packages.
package exampletest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
)

const module = "github.com/cqrsflow/cqrsflow"

// Module is the path of an example's module.
const Module = "example.com/shop"

// Build builds the example's program in the empty directory dir and returns the program's path. If includeShop is true,
// the program also contains the sample shop. Otherwise it is exactly the documented program and, in the slow suites,
// its tests run first.
func Build(dir string, includeShop bool) (string, error) {
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(root(), "docs/examples/ticket"))); err != nil {
		return "", err
	}

	if includeShop {
		mainFile := filepath.Join(dir, "main.go")
		text, err := os.ReadFile(mainFile)
		if err != nil {
			return "", err
		}

		imports := "import (\n\t" + strconv.Quote(module+"/examples/shop") +
			"\n\t" + strconv.Quote(module+"/consumers/elasticsearch")
		withShop := strings.NewReplacer(
			"Main(parts...)", "Main(append(append(parts, elasticsearch.Part()), shop.Parts()...)...)",
			"import (", imports,
		).Replace(string(text))
		if err := os.WriteFile(mainFile, []byte(withShop), 0o644); err != nil {
			return "", err
		}
	}

	if err := WriteModule(dir); err != nil {
		return "", err
	}

	// Without debug information, linking takes half the time.
	commands := [][]string{
		{"test", "-mod=mod", "-ldflags=-w", "./..."},
		{"build", "-mod=mod", "-ldflags=-w", "-o", "shop", "."},
	}
	if includeShop || !testmode.Full { // the module's tests link several more programs
		commands = commands[1:]
	}

	for _, args := range commands {
		cmd := exec.Command("go", args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("go %s: %w\n%s", args[0], err, out)
		}
	}

	return filepath.Join(dir, "shop"), nil
}

// WriteModule makes dir a module that requires the cqrsflow of this checkout. It copies the versions of the
// dependencies instead of running `go mod tidy`, which would need a network.
func WriteModule(dir string) error {
	if err := testprogram.RegisterSources(module + "/..."); err != nil {
		return err
	}

	mod, err := os.ReadFile(filepath.Join(root(), "go.mod"))
	if err != nil {
		return err
	}

	sum, err := os.ReadFile(filepath.Join(root(), "go.sum"))
	if err != nil {
		return err
	}

	mod = bytes.Replace(mod, []byte("module "+module), []byte("module "+Module), 1)
	mod = fmt.Appendf(mod, "\nrequire %s v0.0.0\n\nreplace %s => %q\n", module, module, root())
	mod = fmt.Appendf(mod, "replace github.com/DataDog/zstd => %q\n", filepath.Join(root(), "internal/purezstd"))
	if err := os.WriteFile(filepath.Join(dir, "go.mod"), mod, 0o644); err != nil {
		return err
	}

	return os.WriteFile(filepath.Join(dir, "go.sum"), sum, 0o644)
}

// root returns the directory of the checkout.
func root() string {
	_, file, _, _ := runtime.Caller(0)
	return filepath.Join(filepath.Dir(file), "../../..")
}
