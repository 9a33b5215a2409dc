//go:build unix

package pgserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
)

// cluster is a data directory, which PostgreSQL calls a cluster.
type cluster struct {
	dir     string   // Config.DataDir
	pgdata  string   // below dir
	account *account // the owner of pgdata; nil means the user of this process
	major   int      // version of PostgreSQL that created it; 0 if it does not exist yet
}

// openCluster reads the owner and the version of the cluster in dir. The cluster does not have to exist yet.
func openCluster(dir string) (*cluster, error) {
	cl := &cluster{dir: dir, pgdata: filepath.Join(dir, clusterName)}
	var err error
	if cl.account, err = chooseAccount(cl.pgdata); err != nil {
		return nil, err
	}

	raw, err := os.ReadFile(filepath.Join(cl.pgdata, "PG_VERSION"))
	if errors.Is(err, os.ErrNotExist) {
		return cl, nil
	}
	if err != nil {
		return nil, err
	}

	if cl.major, err = strconv.Atoi(strings.TrimSpace(string(raw))); err != nil {
		return nil, fmt.Errorf("%s/PG_VERSION: %w", cl.pgdata, err)
	}

	return cl, nil
}

func (cl *cluster) exists() bool { return cl.major != 0 }

// init creates the data directory under a temporary name and renames it, so that an interrupted attempt is never used.
func (cl *cluster) init(ctx context.Context, bin *binaries, cfg Config, logger *slog.Logger) error {
	tempDir := filepath.Join(cl.dir, newName)
	if err := cl.fill(ctx, bin, tempDir, cfg.CacheDir, logger); err != nil {
		return err
	}

	if !cfg.Disposable {
		if err := cl.runInitdb(ctx, bin, tempDir, "--sync-only"); err != nil {
			return err
		}
	}

	if err := os.Rename(tempDir, cl.pgdata); err != nil {
		return err
	}

	cl.major = bin.major
	return nil
}

// fill writes a new cluster into dir, without syncing it. The template only saves time, so its errors are just logged.
func (cl *cluster) fill(ctx context.Context, bin *binaries, dir, cacheDir string, logger *slog.Logger) error {
	if err := recreateDir(dir); err != nil {
		return err
	}

	cached, err := findTemplate(cacheDir, cl.account, bin)
	if err != nil {
		logger.Debug("there is no cache for the template of a cluster", "error", err)
		return cl.fillWithInitdb(ctx, bin, dir)
	}

	err = cached.extract(dir, cl.account)
	if err == nil {
		return nil
	}

	logger.Debug("there is no usable template of a cluster", "error", err)
	if err := cl.fillWithInitdb(ctx, bin, dir); err != nil {
		return err
	}

	if err := cached.save(dir); err != nil {
		logger.Debug("cannot save the template of a cluster", "error", err)
	}

	return nil
}

func (cl *cluster) fillWithInitdb(ctx context.Context, bin *binaries, dir string) error {
	if err := recreateDir(dir); err != nil {
		return err
	}

	if err := cl.account.chown(dir); err != nil {
		return err
	}

	return cl.runInitdb(ctx, bin, dir, bin.initArgs()...)
}

// recreateDir leaves an empty directory that only its owner can access.
func recreateDir(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}

	return os.Mkdir(dir, 0o700)
}

func (cl *cluster) runInitdb(ctx context.Context, bin *binaries, dir string, args ...string) error {
	cmd, cleanup, err := cl.command(ctx, bin.path("initdb"), dir, args...)
	if err != nil {
		return err
	}
	defer cleanup()

	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb as %s: %w\n%s", cl.account, err, lastLines(string(out), 15))
	}

	return nil
}

// initArgs returns the arguments with which initdb creates a cluster.
func (b *binaries) initArgs() []string {
	return append([]string{
		"--username=" + userName, "--encoding=UTF8", "--auth-local=trust", "--auth-host=reject", "--no-instructions",
		"--no-sync",
	}, b.localeArgs()...)
}

// localeArgs returns the arguments of initdb that select a Unicode locale which sorts by code point. From version 17,
// PostgreSQL has that locale built in. Older versions take the locale from the operating system, and nearly every Linux
// provides it.
func (b *binaries) localeArgs() []string {
	const firstWithBuiltinLocale = 17
	switch {
	case b.major >= firstWithBuiltinLocale:
		return []string{"--locale-provider=builtin", "--builtin-locale=C.UTF-8", "--locale=C"}
	case runtime.GOOS == "linux":
		return []string{"--locale=C.UTF-8"}
	default:
		return []string{"--locale=C"}
	}
}

// command prepares initdb or postgres to run as the cluster's account with pgdata as its data directory. The returned
// function must be called after the attempt to start the process.
//
// The account may not have access to the path of pgdata, for example below root's home. The process therefore inherits
// the opened directory as a file and refers to it as /proc/self/fd/3. Paths that PostgreSQL derives from this name also
// work in its children, which inherit the file. The working directory is /, because before version 16 the programs
// leave the working directory and return to it, which fails if the account has no access to it.
func (cl *cluster) command(ctx context.Context, path, pgdata string, args ...string) (*exec.Cmd, func(), error) {
	cmd := exec.CommandContext(ctx, path)
	cmd.Dir = "/"
	cmd.Env = environment()
	// With its own process group, Ctrl-C in a terminal does not end the server before its clients.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: cl.account.credential()}
	cleanup := func() {}
	if cl.account != nil && runtime.GOOS == "linux" {
		f, err := os.Open(pgdata)
		if err != nil {
			return nil, nil, err
		}

		cmd.ExtraFiles = []*os.File{f}
		pgdata = "/proc/self/fd/3"
		cleanup = func() { _ = f.Close() }
	}

	cmd.Args = append([]string{path, "-D", pgdata}, args...)
	return cmd, cleanup, nil
}

// environment returns this process's environment without variables that configure PostgreSQL, and with English
// messages.
func environment() []string {
	var env []string
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, "PG") && !strings.HasPrefix(kv, "LC_") && !strings.HasPrefix(kv, "LANG") {
			env = append(env, kv)
		}
	}

	return append(env, "LC_ALL=C", "PWD=/")
}

// lastLines returns the last n lines of s.
func lastLines(s string, n int) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
