//go:build unix

package pgserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// Names inside DataDir.
const (
	lockName    = "lock"
	logName     = "postgres.log"
	socketName  = "socket"     // contains the path of the socket's directory
	clusterName = "pgdata"     // PGDATA, created by initdb and owned by the server's user
	newName     = "pgdata.new" // a PGDATA that initdb has not finished
)

// Server is a running embedded server. Its methods may be called concurrently.
type Server struct {
	url     string
	proc    *process
	cluster *cluster
	logger  *slog.Logger
	lock    *safefile.DirLock
	// close calls shutdown once, and returns the same error on later calls.
	close func() error
}

// Start starts a server on cfg.DataDir and returns when the server accepts queries. On first use it creates the
// database. If an earlier process has left a server running there, Start stops that server first. ctx applies only to
// Start, not to the server.
//
// Errors wrap ErrNoBinaries, ErrOtherVersion and safefile.ErrLocked.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	if cfg.DataDir == "" {
		return nil, errors.New(`embedded postgres: DataDir is "": it must name a directory`)
	}

	logger := cmp.Or(cfg.Logger, slog.Default()).With("component", "embedded-postgres")
	dir, err := filepath.Abs(cfg.DataDir)
	if err != nil {
		return nil, fmt.Errorf("start embedded postgres: %w", err)
	}

	cfg.DataDir = dir
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("start embedded postgres: create data directory: %w", err)
	}

	lock, err := safefile.LockDir(dir, lockName)
	if err != nil {
		return nil, fmt.Errorf("start embedded postgres: %w", err)
	}

	s, err := start(ctx, cfg, logger)
	if err != nil {
		_ = lock.Release()
		return nil, fmt.Errorf("start embedded postgres: %w", err)
	}

	s.lock = lock
	s.close = sync.OnceValue(s.shutdown)
	return s, nil
}

// start does the work of Start after the directory is locked.
func start(ctx context.Context, cfg Config, logger *slog.Logger) (_ *Server, err error) {
	began := time.Now()
	cl, err := openCluster(cfg.DataDir)
	if err != nil {
		return nil, err
	}

	if err := cl.stopOrphanedServer(ctx, logger); err != nil {
		return nil, fmt.Errorf("end the server that an earlier process left running: %w", err)
	}

	bin, err := findBinaries(ctx, cfg, cl, logger)
	if err != nil {
		return nil, err
	}

	isFirstStart := !cl.exists()
	if isFirstStart {
		if err := cl.init(ctx, bin, cfg, logger); err != nil {
			return nil, err
		}
	}

	socket, err := cl.makeSocketDir(logger)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			cl.removeSocketDir()
		}
	}()
	proc, err := cl.run(bin, socket, cfg.Disposable)
	if err != nil {
		return nil, err
	}

	if err := waitReady(ctx, proc, socket); err != nil {
		if !proc.hasEnded() { // otherwise err already contains the exit status
			err = errors.Join(err, proc.stop(logger))
		}

		return nil, err
	}

	logger.Info("PostgreSQL is ready", "version", bin.version, "binaries", bin.dir, "dir", cfg.DataDir,
		"first_start", isFirstStart, "took", time.Since(began).Round(time.Millisecond))
	return &Server{url: socketURL(socket, databaseName), proc: proc, logger: logger, cluster: cl}, nil
}

// URL returns a connection URL for pgx. It leads to the database "cqrsflow" through a Unix socket that only this user
// and root can access. It is the same at every start with the same data directory, unless Start has logged a warning.
func (s *Server) URL() string { return s.url }

// Done is closed when the server process has ended, whether by Close or on its own.
func (s *Server) Done() <-chan struct{} { return s.proc.done }

// Close shuts the server down, waits for its end and releases the directory. The shutdown is fast: it rolls back open
// transactions and closes connections. Close returns an error if the server had already ended on its own. It can be
// called more than once; later calls return the first error.
func (s *Server) Close() error { return s.close() }

func (s *Server) shutdown() error {
	err := s.proc.stop(s.logger)
	s.cluster.removeSocketDir()
	err = errors.Join(err, s.lock.Release())
	if err != nil {
		return fmt.Errorf("close embedded postgres: %w", err)
	}

	return nil
}
