package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// A benchmark that measures single roles runs them as child processes. A child gets the arguments and the
// environment of its parent, so it finds the same servers, and a childSpec in a hidden flag.

// childSpec describes the role that a child process runs.
type childSpec struct {
	Role, Prefix, Database, Dir string
}

// peerRun is the role of the child that runs the handler with which queries are compared.
const peerRun = "peer"

// childFlags are the flags of a benchmark with child processes.
type childFlags struct {
	benchFlags
	Child string `hidden:""`
}

// child is a running child process.
type child struct {
	cmd *exec.Cmd
	// url is the address of a role's HTTP server.
	url string
	// stop asks the process to end.
	stop  context.CancelFunc
	ended chan struct{}
}

// stopTimeout is how long a process may take to end before it is killed.
const stopTimeout = 20 * time.Second

// start starts a program. If it ends by itself, the measurement fails. The caller must call close.
func (s *sandbox) start(ctx context.Context, name string, args []string, stdout io.Writer) (*child, error) {
	ctx, stop := context.WithCancel(ctx)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...) //nolint:gosec // it is this program
	cmd.Env = s.parent.Environ
	cmd.Stdout = stdout
	cmd.Stderr = terminal.Unwrap(s.parent.Stderr) // The child escapes its own output.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = stopTimeout

	// The pipe closes if this process is killed, which also ends a child (see runChild).
	_, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		stop()
		return nil, fmt.Errorf("start the process %s: %w", name, err)
	}

	p := &child{cmd: cmd, stop: stop, ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		_ = cmd.Wait() // ProcessState has the result
		if ctx.Err() == nil {
			s.fail(fmt.Errorf("the process %s has ended early: %s", name, cmd.ProcessState))
		}
	}()
	return p, nil
}

// startRole starts a role of the benchmark's application, and waits until it is ready.
func (s *sandbox) startRole(ctx context.Context, role string) (*child, error) {
	executable, err := os.Executable()
	if err != nil {
		return nil, err
	}

	spec, err := json.Marshal(childSpec{Role: role, Prefix: s.env.prefix, Database: s.db.name, Dir: s.env.dir})
	if err != nil {
		return nil, err
	}

	output, stdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer output.Close()

	args := slices.Concat([]string{executable}, s.parent.Args, []string{"--child", string(spec)})
	child, err := s.start(ctx, role, args, stdout)
	_ = stdout.Close() // the child has its own copy
	if err != nil {
		return nil, err
	}

	lines := bufio.NewScanner(output)
	if !lines.Scan() {
		child.close()
		return nil, fmt.Errorf("the process %s has ended before it was ready", role)
	}

	child.url = lines.Text()
	return child, nil
}

// close stops the process, and waits until it has ended.
func (p *child) close() {
	p.stop()
	<-p.ended
}

// runChild runs the role in f.Child, until a signal arrives or the parent ends. It prints its URL when it is ready.
func (f *childFlags) runChild(env *cmdline.Env, settings *config.Settings, parts ...cqrsflow.Part) error {
	var spec childSpec
	if err := json.Unmarshal([]byte(f.Child), &spec); err != nil {
		return cmdline.UsageErrorf("--child: %w", err)
	}

	cfg, err := spec.config(settings)
	if err != nil {
		return err
	}

	cfg.Logger = newLogger(env.Stderr).With("role", spec.Role)
	application, err := spec.newServer(env.Ctx, cfg, parts)
	if err != nil {
		return err
	}

	stopProfile, err := f.startProfile("." + spec.Role)
	if err != nil {
		return err
	}
	defer stopProfile()

	server := httptest.NewServer(application)
	defer server.Close()

	ctx, cancel := context.WithCancel(env.Ctx)
	defer cancel()
	go func() { // ends with the process
		_, _ = io.Copy(io.Discard, env.Stdin)
		cancel()
	}()
	go func() {
		if application.Ready(ctx) == nil {
			fmt.Fprintln(env.Stdout, server.URL)
		}
	}()
	return application.Run(ctx)
}

// childServer is what a child process runs. *cqrsflow.App describes the methods.
type childServer interface {
	http.Handler
	Ready(context.Context) error
	Run(context.Context) error
}

func (s childSpec) newServer(ctx context.Context, cfg cqrsflow.Config, parts []cqrsflow.Part) (childServer, error) {
	switch s.Role {
	case peerRun:
		return newQueryPeer(ctx, cfg)
	case apiRole:
		cfg.Authenticate = userOfConnection
		return cqrsflow.New(cfg, parts...)
	case gatewayRole:
		return newGateway(cfg, parts)
	default:
		return cqrsflow.New(cfg, parts...)
	}
}

// config returns the configuration of the child's application. All other settings come from the environment variables
// or from the defaults, as in any application.
func (s childSpec) config(settings *config.Settings) (cqrsflow.Config, error) {
	kafka, err := settings.Kafka.Options()
	if err != nil {
		return cqrsflow.Config{}, err
	}

	postgres, err := pg.Database{URL: settings.Postgres.URL}.Config()
	if err != nil {
		return cqrsflow.Config{}, err
	}

	postgres.ConnConfig.Database = s.Database
	return cqrsflow.Config{
		Kafka:        kafka,
		Postgres:     postgres,
		Prefix:       s.Prefix,
		DataDir:      s.Dir,
		ProcessRoles: []string{s.Role},
		OpsAddr:      "127.0.0.1:0",
		PolicyMode:   "off",
		Processor:    cqrsflow.ProcessorConfig{Instance: "bench"},
	}, nil
}
