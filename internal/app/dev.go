package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/catchup"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/devfile"
	"github.com/cqrsflow/cqrsflow/internal/dirlock"
	"github.com/cqrsflow/cqrsflow/internal/embedded/kafka"
	"github.com/cqrsflow/cqrsflow/internal/embedded/postgres"
	"github.com/cqrsflow/cqrsflow/internal/imports"
	"github.com/cqrsflow/cqrsflow/internal/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/program"
	"github.com/cqrsflow/cqrsflow/internal/progress"
	"github.com/cqrsflow/cqrsflow/internal/telemetry"
	"github.com/cqrsflow/cqrsflow/producer"
)

// DevOptions are the options of `cqrsflow dev` that are not settings.
type DevOptions struct {
	// Reset deletes the data of earlier runs first.
	Reset bool
	// Import are commands to send as soon as everything is ready.
	Import []producer.Imported
	Stdout io.Writer
	Stderr io.Writer
}

// roles are those that dev runs.
func (d *dev) roles() []string {
	all := []string{config.RoleCommand, config.RoleProject, config.RoleReact, config.RoleAPI, config.RoleGateway}
	if d.program.Accounts {
		all = append(all, config.RoleIdentity)
	}
	return all
}

// Names in the data directory. Only these are ever emptied, and only if they are marked (folderMark).
const (
	kafkaDir    = "kafka"
	postgresDir = "postgres"
	identityDir = "identity"
	outboxDir   = "outbox"
	// storesDir has the local stores of command processors, instancesDir a locked file for each process.
	storesDir    = "stores"
	instancesDir = "processes"
)

// Dev runs all roles on embedded servers until ctx ends. The data stays for the next start.
func Dev(ctx context.Context, cfg *config.Settings, s *program.Set, o DevOptions) error {
	began := time.Now()
	if o.Reset && cfg.Postgres.URL != "" {
		return fmt.Errorf("%w: --reset deletes dev's own data, but not the tables in %s, which would no longer match: empty that database yourself, or use another one",
			event.ErrConfig, config.Name("postgres.url"))
	}
	dir, err := filepath.Abs(cfg.General.Data)
	if err != nil {
		return err
	}
	cfg.General.Data = dir
	lock, err := lockDir(dir, devfile.Lock)
	if errors.Is(err, dirlock.ErrLocked) {
		return fmt.Errorf("%w: another cqrsflow dev is running: %w; stop it, or choose another directory with %s", event.ErrConfig, err, config.Name("data"))
	}
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }()
	if err := devfile.Remove(dir); err != nil { // a killed dev may have left it, and client commands would use it
		return err
	}

	display := progress.New(o.Stderr)
	d := &dev{cfg: cfg, program: s, opts: o, display: display, log: displayLogger(cfg, display, o.Stderr)}
	return d.run(ctx, began)
}

type dev struct {
	cfg     *config.Settings
	program *program.Set
	opts    DevOptions
	display *progress.Display
	log     *slog.Logger
	*ports
	// sql is nil if the user's own PostgreSQL is used.
	sql *postgres.Server
	// users is true when the sample users exist, or could not be created.
	users atomic.Bool
}

// samplesPart is the part of /readyz for the sample users.
const samplesPart = "sample users"

func (d *dev) run(ctx context.Context, began time.Time) (err error) {
	if d.ports, err = openPorts(d.cfg, d.log, true, true); err != nil {
		return err
	}
	defer d.close() // this only matters if the start failed
	if d.opts.Reset {
		if err := d.reset(ctx); err != nil {
			return err
		}
	}
	lock, err := takeInstance(d.cfg) // after the reset, which would delete its file
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }()
	// The servers close last. The group's closers run in reverse order, so PostgreSQL is the very last.
	servers := lifecycle.New(lifecycle.Config{Logger: d.log})
	if err := d.startServers(ctx, servers); err != nil {
		return stopServers(servers, err)
	}
	return stopServers(servers, d.serve(ctx, began))
}

// stopServers closes the servers after everything else, and joins their errors with err.
func stopServers(servers *lifecycle.Group, err error) error {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	return errors.Join(err, servers.Wait(ended))
}

// startServers starts PostgreSQL and Kafka at the same time, because both take about equally long.
func (d *dev) startServers(ctx context.Context, servers *lifecycle.Group) error {
	if err := claimFolders(d.cfg.General.Data, kafkaDir, postgresDir); err != nil {
		return err
	}
	var sql *postgres.Server
	var broker *kafka.Server
	var starting errgroup.Group
	if d.cfg.Postgres.URL == "" {
		if r := d.cfg.Dev.PostgresRepository; r != "" {
			if err := os.Setenv(postgres.RepositoryEnv, r); err != nil {
				return err
			}
		}
		starting.Go(func() (err error) {
			sql, err = postgres.Start(ctx, postgres.Config{DataDir: filepath.Join(d.cfg.General.Data, postgresDir), Logger: d.log})
			return err
		})
	}
	starting.Go(func() (err error) {
		broker, err = kafka.Start(ctx, kafka.Config{Listener: d.kafka, DataDir: filepath.Join(d.cfg.General.Data, kafkaDir), Logger: d.log})
		return err
	})
	err := starting.Wait()
	if sql != nil {
		servers.OnClose("PostgreSQL", sql.Close)
		d.sql = sql
		d.cfg.Postgres.URL = sql.URL()
	}
	if broker != nil {
		servers.OnClose("Kafka", broker.Close)
		d.cfg.Kafka.Brokers = []string{broker.Addr()}
	}
	if err == nil {
		err = d.samePrefix(ctx)
	}
	return err
}

// samePrefix returns an error if all topics have another prefix. The read models in the same folder are made from these, and
// would find that their log is gone.
func (d *dev) samePrefix(ctx context.Context) error {
	opts, err := d.cfg.Kafka.Options()
	if err != nil {
		return err
	}
	client, err := kafkaclient.New(opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(ctx)
	if err != nil {
		return fmt.Errorf("%w: list the topics: %w", event.ErrUnavailable, err)
	}
	other, prefix := "", d.cfg.General.Prefix
	for _, name := range topics.Names() {
		stream, ok := strings.CutSuffix(name, ".events")
		i := strings.LastIndexByte(stream, '.')
		if !ok || i < 0 {
			continue
		}
		if other = stream[:i]; other == prefix {
			return nil
		}
	}
	if other == "" {
		return nil
	}
	return fmt.Errorf("%w: the data in %s has the prefix %s, not %s: set %s to %s, or choose another folder with %s", event.ErrConfig, d.cfg.General.Data, other, prefix,
		config.Name("prefix"), other, config.Name("data"))
}

// serve runs the roles on the running servers.
func (d *dev) serve(ctx context.Context, began time.Time) error {
	if err := makeSecrets(d.cfg, d.http.url(), d.program.Accounts); err != nil {
		return err
	}
	telemetry.LogErrors(d.log)
	p, err := newProcess(d.cfg, d.program, d.log, true, d.ops)
	if err != nil {
		return err
	}
	p.serveOps(d.ops)
	d.watch(p)
	p.ops.Register(samplesPart, func() (bool, string) { return d.users.Load(), "they are created at the end of the start" })
	if err := p.start(ctx, d.roles(), d.http); err != nil {
		return p.abandon(err)
	}
	f := d.file(d.http.url(), began)
	if err := devfile.Write(d.cfg.General.Data, f); err != nil {
		return p.abandon(err)
	}
	defer func() { _ = devfile.Remove(d.cfg.General.Data) }()
	p.group.Task(lifecycle.Intake, "import", func(ctx context.Context) error { return d.afterStart(ctx, p, f, began) })
	return p.group.Wait(ctx)
}

// file returns what the command line needs to find this process and its servers. server is the URL of the API; empty if unknown.
func (d *dev) file(server string, began time.Time) devfile.File {
	return devfile.File{PID: os.Getpid(), Server: server, Ops: baseURL(d.ops.Addr().String()), Kafka: d.cfg.Kafka.Brokers[0],
		Prefix: d.cfg.General.Prefix, Postgres: d.cfg.Postgres.URL, Token: d.cfg.Client.Token, PrincipalKeys: d.cfg.Principals.Keys, Started: began.UTC()}
}

// watch ends the process if its own PostgreSQL ends.
func (d *dev) watch(p *process) {
	if d.sql == nil {
		return
	}
	p.group.Go(lifecycle.Last, "PostgreSQL", func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case <-d.sql.Done():
			return errors.New("the embedded server has ended unexpectedly; its log is " + filepath.Join(d.cfg.General.Data, postgresDir, "postgres.log"))
		}
	})
}

// afterStart waits for readiness, prints the welcome text, and runs the import.
func (d *dev) afterStart(ctx context.Context, p *process, f devfile.File, began time.Time) error {
	if err := p.awaitReady(ctx, d.display); err != nil {
		return nil // ctx has ended, which the group handles
	}
	var password string
	var err error
	if d.program.Accounts {
		password, err = p.makeSampleUsers(ctx)
	}
	d.users.Store(true)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		d.log.Error("could not create the sample users; the next start tries again", "error", err)
	}
	d.welcome(f, time.Since(began), password)
	if len(d.opts.Import) == 0 {
		return nil
	}
	report, err := d.importAll(ctx, p)
	if ctx.Err() != nil {
		return nil
	}
	if report != nil {
		fmt.Fprintf(d.opts.Stdout, "import: %s\n", report)
	}
	if err != nil {
		// A failed import does not end dev: the data can still be used, and the import repeated.
		fmt.Fprintf(d.opts.Stderr, "import: %v\n", err)
		return nil
	}
	fmt.Fprintf(d.opts.Stdout, "All read models are complete, %.1f s after the start.\n", time.Since(began).Seconds())
	return nil
}

// importAll publishes the commands and waits until everything that results from them has been processed.
func (d *dev) importAll(ctx context.Context, p *process) (*imports.Report, error) {
	importing, catching := d.display.Bar("import", int64(len(d.opts.Import))), d.display.Bar("projections", 0)
	defer importing.Abandon()
	defer catching.Abandon()
	var published atomic.Bool
	following, ctx := errgroup.WithContext(ctx)
	following.Go(func() error {
		return catchup.Wait(ctx, p.client, Groups(p.cfg, p.program, p.admin), func() bool { return !published.Load() }, catching.Set)
	})
	report, err := imports.Run(ctx, p.as(CommandLine), p.program.Types, d.opts.Import, importing.Add)
	if err == nil {
		importing.Done()
	}
	importing.Abandon()
	published.Store(true)
	if werr := following.Wait(); werr != nil {
		return &report, errors.Join(err, werr)
	}
	catching.Done()
	return &report, err
}

// reset deletes the data of dev, but no other files in the directory.
func (d *dev) reset(ctx context.Context) error {
	sql := filepath.Join(d.cfg.General.Data, postgresDir)
	if found, _ := contents(sql); len(found) > 0 { // emptyFolders reports the error
		// A PostgreSQL that outlived its dev still has the files open. Start finds and ends it.
		s, err := postgres.Start(ctx, postgres.Config{DataDir: sql, Logger: d.log})
		if err == nil {
			err = s.Close()
		}
		if err != nil {
			d.log.Warn("PostgreSQL could not be stopped before its data is deleted", "error", err)
		}
	}
	return emptyFolders(d.cfg.General.Data, kafkaDir, postgresDir, storesDir, instancesDir, identityDir, outboxDir)
}

// baseURL returns the URL of a listening address for clients on this machine.
func baseURL(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "http://" + addr
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return "http://" + net.JoinHostPort(host, port)
}
