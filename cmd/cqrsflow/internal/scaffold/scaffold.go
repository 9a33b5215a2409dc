// Package scaffold implements the init subcommand, which writes a new Go module with an aggregate, its tests and a
// program. The files are generated from the template directory.
//
// The module has air as a Go tool, which restarts `dev` after each edit. A watcher of our own would have to handle the
// ways in which editors save files on each operating system. air adds many modules to the application's go.mod, but
// none of them is linked into the application.
//
// The module also has the file of cqrsflowtest.GoldenVersions, because nothing else would remind a team to create it
// before the first deployment, and a test with golden states, because `dev` does not demand the new version that
// production needs.
package scaffold

import (
	"bytes"
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"text/template"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// libraryModule is the module path of cqrsflow.
const libraryModule = "github.com/cqrsflow/cqrsflow"

//go:embed all:template
var templates embed.FS

// Part adds the init subcommand.
func Part() cqrsflow.Part {
	commands := func(*program.Program) []program.Command { return []program.Command{Command()} }
	return program.FeaturePart(program.Feature{Name: "init", CommandLine: program.CommandLineHooks{Commands: commands}})
}

// Command returns the init subcommand. It needs no program.
func Command() program.Command {
	return program.Command{Name: "init", Group: "Run", Help: initHelp, Grammar: &initCmd{}}
}

const initHelp = "Write a new Go module with an aggregate, its tests, a policy, a program, a Dockerfile and " +
	"the Helm chart with its values."

type initCmd struct {
	Name   string `arg:"" help:"Module path, such as helpdesk or example.com/helpdesk, whose last element names the directory. Alternatively a directory, such as ../helpdesk or a dot."`
	Module string `placeholder:"PATH" help:"Module path, if it differs from the name."`
	Source string `type:"existingdir" placeholder:"DIR" help:"A clone of cqrsflow to use instead of a release. Defaults to the clone that this program was built from, if it exists."`
}

// project is the data for the templates.
type project struct {
	// Dir is the directory of the new module.
	Dir string
	// Module is the module path.
	Module string
	// Name is used in the names of images and topics. It contains only lower-case letters and digits.
	Name string
	// Version is the version of cqrsflow.
	Version string
	// Replace is the path of the cqrsflow clone in go.mod syntax, relative to Dir if possible. It is empty if the
	// module requires a version.
	Replace string
	// ReplaceZstd is the path of the clone's replacement for zstd in C, in the same form.
	ReplaceZstd string
	// IsInClone is true if Dir is below the clone, and therefore below the clone's go.work.
	IsInClone bool
}

// maxNameLength is the maximum length of project.Name.
const maxNameLength = 16

// invalidInName matches the characters that are removed from project.Name, which must begin with a letter.
var invalidInName = regexp.MustCompile(`^[^a-z]+|[^a-z0-9]`)

func (c *initCmd) Run(env *cmdline.Env) error {
	proj, err := c.project()
	if err != nil {
		return cmdline.UsageError{Err: err}
	}

	stdPackages, err := exec.Command("go", "list", "std").Output()
	if err != nil {
		return fmt.Errorf("init needs Go, to generate the code of the schema: %w", err)
	}

	// The go command does not accept these names as the path of a new module.
	reserved := append(strings.Fields(string(stdPackages)), "main", "std", "cmd", "all", "tool", "work", libraryModule)
	if slices.Contains(reserved, proj.Module) {
		return cmdline.UsageError{
			Err: fmt.Errorf("the module path %s is taken; choose another, such as example.com/%s",
				proj.Module, proj.Name),
		}
	}

	undo, err := prepareDir(proj.Dir)
	if err != nil {
		return err
	}

	if err := proj.create(env); err != nil {
		return errors.Join(fmt.Errorf("write the module %s: %w", proj.Module, err), undo())
	}

	fmt.Fprintf(env.Stdout, "The module %s is in %s. See its README.md for the next steps.\n\n  cd %[2]s\n",
		proj.Module, proj.Dir)
	for _, variable := range proj.buildEnv() {
		fmt.Fprintln(env.Stdout, "  export", variable)
	}

	fmt.Fprint(env.Stdout, "  go test ./...\n  go tool air\n")
	return nil
}

// project derives the data for the templates from the arguments, and chooses the cqrsflow release or clone to depend
// on.
func (c *initCmd) project() (project, error) {
	proj := project{Dir: c.Name, Module: c.Name}
	if strings.HasPrefix(c.Name, ".") || filepath.IsAbs(c.Name) {
		dir, err := filepath.Abs(c.Name)
		if err != nil {
			return proj, err
		}

		proj.Module = filepath.Base(dir)
	} else {
		proj.Dir = lastPart(c.Name)
	}

	proj.Module = cmp.Or(c.Module, proj.Module)
	if err := module.CheckImportPath(proj.Module); err != nil {
		return proj, fmt.Errorf("%w; choose a name such as helpdesk or example.com/helpdesk", err)
	}

	name := invalidInName.ReplaceAllString(strings.ToLower(lastPart(proj.Module)), "")
	name = cmp.Or(name, "app")
	proj.Name = name[:min(len(name), maxNameLength)]

	dir, err := filepath.Abs(proj.Dir)
	if err != nil {
		return proj, err
	}

	proj.IsInClone = findClone(dir) != ""

	// Prefer --source, then the version that `go install MODULE@VERSION` has built, then the clone that this program
	// was built from, then a clone around the working directory.
	if built, ok := debug.ReadBuildInfo(); ok && built.Main.Sum != "" && c.Source == "" {
		proj.Version = built.Main.Version
		return proj, nil
	}

	_, thisFile, _, _ := runtime.Caller(0)
	source := cmp.Or(c.Source, findClone(filepath.Dir(thisFile)), findClone("."))
	if source == "" {
		return proj, errors.New("this program was not installed with `go install`, so the module needs a clone of " +
			"cqrsflow: name it with --source DIR")
	}

	source = findClone(source)
	if source == "" {
		return proj, fmt.Errorf("--source %s is not a clone of %s", c.Source, libraryModule)
	}

	// Prefer a relative path, which also works for colleagues with the same directory layout. Keep the absolute path if
	// the new module is below a symbolic link, because ".." would then lead to another directory.
	if parent, _ := filepath.EvalSymlinks(filepath.Dir(dir)); parent == filepath.Dir(dir) {
		if relative, err := filepath.Rel(dir, source); err == nil && strings.HasPrefix(relative, "..") {
			source = relative
		}
	}

	proj.Version = "v0.0.0"
	proj.Replace = modfile.AutoQuote(filepath.ToSlash(source))
	proj.ReplaceZstd = modfile.AutoQuote(filepath.ToSlash(filepath.Join(source, "internal", "purezstd")))
	return proj, nil
}

// lastPart returns the last element of a module path, ignoring a major version suffix such as /v2.
func lastPart(modulePath string) string {
	prefix, _, _ := module.SplitPathVersion(modulePath)
	return path.Base(prefix)
}

// findClone returns the root of the cqrsflow clone that contains dir, or "" if there is none. A copy in the module
// cache is not a clone.
func findClone(dir string) string {
	dir, err := filepath.Abs(dir)
	if err != nil || strings.Contains(dir, libraryModule+"@") {
		return ""
	}

	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		goMod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && modfile.ModulePath(goMod) == libraryModule {
			return dir
		}
	}

	return ""
}

// prepareDir creates a directory, or accepts an existing directory that contains nothing except .git. The returned undo
// function restores the previous state.
func prepareDir(dir string) (undo func() error, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return func() error { return os.RemoveAll(dir) }, os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: choose another name", err)
	}

	hasOtherFiles := len(entries) > 1 || (len(entries) == 1 && entries[0].Name() != ".git")
	if hasOtherFiles {
		return nil, fmt.Errorf(
			"the folder %s is not empty, and init overwrites nothing: choose another name, or delete it", dir)
	}

	return func() error {
		entries, err := os.ReadDir(dir)
		for _, e := range entries {
			if e.Name() != ".git" {
				err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
			}
		}

		return err
	}, nil
}

// create writes the files of the module, and generates its code.
func (p project) create(env *cmdline.Env) error {
	if err := p.write(); err != nil {
		return err
	}

	if p.IsInClone {
		// Without a workspace of its own, the go command would use the clone's, which does not include the module.
		if err := os.WriteFile(filepath.Join(p.Dir, "go.work"), []byte("go 1.27.0\n\nuse .\n"), 0o644); err != nil {
			return err
		}
	}

	return p.runGoTools(env)
}

// write renders the templates. Their names end in .tmpl, so that Go does not treat them as a module in this repository.
func (p project) write() error {
	return fs.WalkDir(templates, "template", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		relative := strings.TrimSuffix(strings.TrimPrefix(name, "template"), ".tmpl")
		target := filepath.Join(p.Dir, relative)
		if entry.IsDir() {
			return os.MkdirAll(target, 0o755)
		}

		var text bytes.Buffer
		if err := template.Must(template.ParseFS(templates, name)).Execute(&text, p); err != nil {
			return err
		}

		return os.WriteFile(target, text.Bytes(), 0o644)
	})
}

// buildEnv returns the variables that keep the go command from compiling zstd in C, which Pebble imports. A module that
// uses a clone needs none, because it replaces that library, and so it shares the clone's build cache.
func (p project) buildEnv() []string {
	if p.Replace != "" {
		return nil
	}

	return []string{"CGO_ENABLED=0"}
}

// runGoTools generates the code of the schema, adds the module's requirements, and copies the chart.
func (p project) runGoTools(env *cmdline.Env) error {
	for _, args := range [][]string{
		{"run", "-mod=mod", libraryModule + "/cmd/protogo"},
		{"mod", "tidy"},
		{"fmt", "./..."},
		{"tool", "chart"},
	} {
		fmt.Fprintln(env.Stderr, "go", strings.Join(args, " "))
		cmd := exec.CommandContext(env.Ctx, "go", args...)
		cmd.Dir = p.Dir
		cmd.Env = slices.Concat(os.Environ(), p.buildEnv(), []string{"GOWORK=off"})
		if out, err := cmd.CombinedOutput(); err != nil {
			if env.Ctx.Err() != nil {
				return env.Ctx.Err()
			}

			return fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
		}
	}

	return nil
}
