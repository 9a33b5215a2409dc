// Package scaffold is the subcommand init, which writes a new Go module with an aggregate, its tests and a program. The
// files are in the folder template.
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
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
)

const library = "github.com/cqrsflow/cqrsflow"

//go:embed all:template
var templates embed.FS

// Part adds the subcommand init.
func Part() cqrsflow.Part {
	return app.FeaturePart[cqrsflow.Part](app.Feature{Name: "init", Commands: func(*app.Program) []app.Command {
		return []app.Command{
			{
				Name:  "init",
				Group: "Run",
				Help: "Write a new Go module with an aggregate, its tests, a policy, a program, a Dockerfile and " +
					"values for the Helm chart.",
				Grammar: &initCmd{},
			},
		}
	}})
}

type initCmd struct {
	Name   string `arg:"" help:"Module path, such as helpdesk or example.com/helpdesk, whose last element names the directory. Alternatively a directory, such as ../helpdesk or a dot."`
	Module string `placeholder:"PATH" help:"Module path, if it differs from the name."`
	Source string `type:"existingdir" placeholder:"DIR" help:"A clone of cqrsflow to use instead of a release. Defaults to the clone that this program was built from, if it exists."`
}

// project is what the templates get.
type project struct {
	// Dir is the folder. Name is for images and topics: lower-case letters and digits.
	Dir, Module, Name string
	// Version is that of cqrsflow. Replace is the path of its clone, relative to Dir, as in a go.mod; empty for a
	// release.
	Version, Replace string
}

func (c *initCmd) Run(e *subcommand.Env) error {
	p, err := c.project()
	if err != nil {
		return subcommand.UsageError{Err: err}
	}

	taken, err := exec.Command("go", "list", "std").Output()
	if err != nil {
		return fmt.Errorf("init needs Go, to generate the code of the schema: %w", err)
	}

	if slices.Contains(append(strings.Fields(string(taken)), "main", "std", "cmd", "all", "tool", "work", library),
		p.Module) {
		return subcommand.UsageError{
			Err: fmt.Errorf("the module path %s is taken; choose another, such as example.com/%s", p.Module, p.Name),
		}
	}

	undo, err := claim(p.Dir)
	if err != nil {
		return err
	}

	if err = p.write(); err == nil {
		err = p.complete(e)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write the module %s: %w", p.Module, err), undo())
	}

	fmt.Fprintf(e.Stdout,
		"The module %s is in %s. See its README.md for the next steps.\n\n  cd %s\n  go test ./...\n  go run . dev\n",
		p.Module, p.Dir, p.Dir)
	return nil
}

func (c *initCmd) project() (project, error) {
	p := project{Dir: c.Name, Module: c.Name}
	if strings.HasPrefix(c.Name, ".") || filepath.IsAbs(c.Name) {
		dir, err := filepath.Abs(c.Name)
		if err != nil {
			return p, err
		}

		p.Module = filepath.Base(dir)
	} else {
		p.Dir = lastPart(c.Name)
	}

	p.Module = cmp.Or(c.Module, p.Module)
	if err := module.CheckImportPath(p.Module); err != nil {
		return p, fmt.Errorf("%w; choose a name such as helpdesk or example.com/helpdesk", err)
	}

	p.Name = cmp.Or(regexp.MustCompile(`^[^a-z]+|[^a-z0-9]`).ReplaceAllString(strings.ToLower(lastPart(p.Module)),
		""), "app")
	p.Name = p.Name[:min(len(p.Name), 16)]

	_, file, _, _ := runtime.Caller(0)
	source := cmp.Or(c.Source, clone(filepath.Dir(file)), clone("."))
	if source == "" {
		if built, ok := debug.ReadBuildInfo(); ok && built.Main.Sum != "" { // by go install …@version
			p.Version = built.Main.Version
			return p, nil
		}

		return p, errors.New("this program was not installed from a release, so the module needs a clone of " +
			"cqrsflow: name it with --source DIR")
	}

	source = clone(source)
	if source == "" {
		return p, fmt.Errorf("--source %s is not a clone of %s", c.Source, library)
	}

	dir, err := filepath.Abs(p.Dir)
	if err != nil {
		return p, err
	}

	// A relative path works for colleagues who have the same two folders, but not through a symbolic link.
	if parent, _ := filepath.EvalSymlinks(filepath.Dir(dir)); parent == filepath.Dir(dir) {
		if relative, err := filepath.Rel(dir, source); err == nil && strings.HasPrefix(relative, "..") {
			source = relative
		}
	}

	p.Version = "v0.0.0"
	p.Replace = modfile.AutoQuote(filepath.ToSlash(source))
	return p, nil
}

// lastPart returns the last part of a module's path, before a major version.
func lastPart(modulePath string) string {
	prefix, _, _ := module.SplitPathVersion(modulePath)
	return path.Base(prefix)
}

// clone returns the root of the clone of cqrsflow that dir is in; "" if it is in none. The module cache does not count.
func clone(dir string) string {
	if dir, err := filepath.Abs(dir); err == nil && !strings.Contains(dir, library+"@") {
		for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			if text, err := os.ReadFile(filepath.Join(dir, "go.mod")); err == nil &&
				modfile.ModulePath(text) == library {
				return dir
			}
		}
	}

	return ""
}

// claim creates a folder, or accepts one that has nothing but .git. undo leaves it as it was.
func claim(dir string) (undo func() error, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return func() error { return os.RemoveAll(dir) }, os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: choose another name", err)
	}

	if len(entries) > 1 || len(entries) == 1 && entries[0].Name() != ".git" {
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

// write writes the templates. Their names end in .tmpl, so that Go does not take them for a module of this repository.
func (p project) write() error {
	return fs.WalkDir(templates, "template", func(name string, e fs.DirEntry, err error) error {
		to := filepath.Join(p.Dir, strings.TrimSuffix(strings.TrimPrefix(name, "template"), ".tmpl"))
		if err != nil || e.IsDir() {
			return cmp.Or(err, os.MkdirAll(to, 0o755))
		}

		var text bytes.Buffer
		if err := template.Must(template.ParseFS(templates, name)).Execute(&text, p); err != nil {
			return err
		}

		return os.WriteFile(to, text.Bytes(), 0o644)
	})
}

// complete generates the code of the schema, and adds the module's requirements.
func (p project) complete(e *subcommand.Env) error {
	for _, args := range [][]string{{"run", "-mod=mod", library + "/cmd/protogo"}, {"mod", "tidy"}, {"fmt", "./..."}} {
		fmt.Fprintln(e.Stderr, "go", strings.Join(args, " "))
		cmd := exec.CommandContext(e.Ctx, "go", args...)
		cmd.Dir = p.Dir
		cmd.Env = append(os.Environ(), "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			return cmp.Or(e.Ctx.Err(), fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out))
		}
	}

	return nil
}
