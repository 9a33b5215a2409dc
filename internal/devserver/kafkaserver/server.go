package kafkaserver

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// Names inside DataDir. kfake's own files are in brokerDir.
const (
	lockName    = "lock"
	journalName = "endtxn.journal" // exists from the start until Close has saved everything
	brokerDir   = "broker"
)

// Config configures Start.
type Config struct {
	// Listener accepts TCP connections. Its address is advertised, or 127.0.0.1 if it listens on all interfaces.
	// Required. Close closes it, and so does Start if it fails.
	Listener net.Listener
	// DataDir is the directory for the log, the offsets and the transaction state. It is created with mode 0700 if it
	// does not exist. Only one process can use it at a time. Required.
	DataDir string
	// Logger receives the broker's messages; nil means slog.Default().
	Logger *slog.Logger
}

func (c Config) validate() error {
	if c.Listener == nil {
		return errors.New("embedded kafka: Listener is nil")
	}
	if c.DataDir == "" {
		return errors.New(`embedded kafka: DataDir is "": it must name a directory`)
	}

	return nil
}

// Server is a running embedded broker. Its methods may be called concurrently.
type Server struct {
	addr    string
	logger  *logger
	cluster *kfake.Cluster
	// journal records the last commit that was begun, for the recovery after a crash.
	journal *os.File
	lock    *safefile.DirLock
	// stopHolding ends holdEarlySyncs.
	stopHolding func()
	// close calls shutdown once, and returns the same error on later calls.
	close func() error
}

// Start starts a broker on the data in cfg.DataDir, which serves until Close. If the last broker was not closed, for
// example because of kill -9, Start repairs the data first (see the package comment).
//
// Errors wrap safefile.ErrLocked if another process uses DataDir. ctx is only checked at the beginning, because loading
// cannot be interrupted.
func Start(ctx context.Context, cfg Config) (_ *Server, err error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = cfg.Listener.Close()
		}
	}()
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("start embedded kafka: %w", err)
	}

	if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return nil, fmt.Errorf("start embedded kafka: create data directory: %w", err)
	}

	lock, err := safefile.LockDir(cfg.DataDir, lockName)
	if err != nil {
		return nil, fmt.Errorf("start embedded kafka: %w", err)
	}

	s, err := open(cfg, lock)
	if err != nil {
		_ = lock.Release()
		return nil, fmt.Errorf("start embedded kafka: %w", err)
	}

	return s, nil
}

// open does the work of Start after the lock is held. On an error, it releases everything except the lock.
func open(cfg Config, lock *safefile.DirLock) (_ *Server, err error) {
	log := newLogger(cfg.Logger)
	ln := newListener(cfg.Listener)
	dir := filepath.Join(cfg.DataDir, brokerDir)
	journalPath := filepath.Join(cfg.DataDir, journalName)
	if _, err := os.Stat(journalPath); err == nil {
		if err := recoverDir(dir, journalPath); err != nil {
			return nil, fmt.Errorf("recover %s: %w", cfg.DataDir, err)
		}

		log.slog.Info("the broker was not closed last time: recovered its data", "dir", dir)
	}

	journal, err := safefile.OpenFile(journalPath, os.O_CREATE|os.O_RDWR)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = journal.Close()
		}
	}()

	cluster, err := kfake.NewCluster(brokerOptions(ln, dir, log)...)
	if err != nil {
		return nil, err
	}

	journalCommits(cluster, journal, filepath.Join(dir, "groups.log"))
	declineClientMetrics(cluster)
	LimitByPartition(cluster)
	s := &Server{addr: ln.Addr().String(), logger: log, cluster: cluster, journal: journal, lock: lock}
	s.stopHolding = holdEarlySyncs(cluster)
	s.close = sync.OnceValue(s.shutdown)
	ln.open()
	return s, nil
}

// Addr returns the advertised address, host:port, with the chosen port if the configured one was 0.
func (s *Server) Addr() string { return s.addr }

// Close stops serving, saves all state and releases the directory. Clients should be closed before. Open transactions
// are saved as open, and time out after the next start. Close can be called more than once; later calls return the
// first error.
func (s *Server) Close() error { return s.close() }

// shutdown closes the broker. It removes the journal only if everything was saved, because a remaining journal makes
// the next Start repair the data.
func (s *Server) shutdown() error {
	s.logger.collectErrors()
	s.stopHolding()
	s.cluster.Close()
	errs := []error{s.logger.collected(), s.journal.Close()}
	if errors.Join(errs...) == nil {
		errs = append(errs, os.Remove(s.journal.Name()))
	}

	errs = append(errs, s.lock.Release())
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("close embedded kafka: %w", err)
	}

	return nil
}

// brokerOptions returns kfake's settings. They differ from its defaults so that nothing is ever deleted (see the
// package comment) and one broker is enough.
func brokerOptions(ln *listener, dir string, log *logger) []kfake.Opt {
	const never = "3153600000000" // 100 years, in milliseconds
	return []kfake.Opt{
		kfake.Ports(ln.port()), // one port means one broker
		kfake.ListenFn(ln.listen),
		kfake.DataDir(dir),
		kfake.ClusterID(newClusterID()), // only for a new directory; an existing one keeps its ID
		kfake.WithLogger(log),
		kfake.BrokerConfigs(map[string]string{
			"default.replication.factor": "1",
			"log.cleaner.backoff.ms":     never,
			"offsets.retention.minutes":  "52560000", // 100 years
			// kfake derives the producer ID of a new transactional ID from its name. An expired transactional ID would
			// therefore get its original producer ID back, which recovery has replaced after a crash. So transactional
			// IDs must not expire.
			"transactional.id.expiration.ms": "2147483647", // 25 days without a transaction, the maximum
		}),
	}
}

// declineClientMetrics makes the broker decline the metrics that clients offer (KIP-714). kfake would request all of
// them every 30 s, and discard them.
func declineClientMetrics(c *kfake.Cluster) {
	c.ControlKey(kmsg.GetTelemetrySubscriptions.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := r.ResponseKind().(*kmsg.GetTelemetrySubscriptionsResponse)
		resp.ClientInstanceID = r.(*kmsg.GetTelemetrySubscriptionsRequest).ClientInstanceID
		if resp.ClientInstanceID == [16]byte{} {
			_, _ = rand.Read(resp.ClientInstanceID[:]) // Java clients reject a response without an ID
		}

		// This is the time until the client's next request, and Kafka's default. With an hour, librdkafka repeats the
		// request in a busy loop.
		resp.PushIntervalMillis = int32(5 * time.Minute / time.Millisecond)
		return resp, nil, true
	})
}

func newClusterID() string {
	var id [16]byte
	_, _ = rand.Read(id[:])
	return base64.RawURLEncoding.EncodeToString(id[:])
}
