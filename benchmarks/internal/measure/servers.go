package measure

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"runtime"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// servers are the brokers and the PostgreSQL server that all programs use.
type servers struct {
	// brokers are separated by commas.
	brokers     string
	brokerCount int
	replication int
	postgres    *url.URL
	admin       *kadm.Client
	// description names the commit, the machine and the settings of PostgreSQL.
	description string
	containers  containers
}

// serverStartLimit is how long a server may take until it answers.
const serverStartLimit = 3 * time.Minute

// openServers connects to the configured servers. It starts PostgreSQL in Docker if none is configured, and Kafka if
// fewer brokers are configured than are needed. The caller must call close.
func openServers(ctx context.Context, cfg Config, neededBrokers int) (*servers, error) {
	s := &servers{}
	err := s.openKafka(ctx, cfg, neededBrokers)
	if err == nil {
		err = s.openPostgres(ctx, cfg)
	}
	if err != nil {
		s.close()
		return nil, err
	}

	return s, nil
}

func (s *servers) openKafka(ctx context.Context, cfg Config, neededBrokers int) error {
	if cfg.Brokers != "" {
		if err := s.connectKafka(ctx, cfg.Brokers, 1); err != nil {
			return err
		}
		if s.brokerCount >= neededBrokers {
			s.replication = max(neededBrokers, cmp.Or(cfg.Replication, min(s.brokerCount, 3)))
			return nil
		}

		s.admin.Close()
	}

	brokers, err := s.containers.startKafka(ctx, neededBrokers)
	if err != nil {
		return err
	}

	s.replication = neededBrokers
	return s.connectKafka(ctx, brokers, neededBrokers)
}

// connectKafka waits until the cluster has at least the given number of brokers.
func (s *servers) connectKafka(ctx context.Context, brokers string, count int) error {
	s.brokers = brokers
	client, err := s.newClient()
	if err != nil {
		return err
	}

	s.admin = kadm.NewClient(client)
	return awaitServer(ctx, "Kafka at "+brokers, func(ctx context.Context) error {
		found, err := s.admin.ListBrokers(ctx)
		s.brokerCount = len(found)
		if err == nil && len(found) < count {
			return fmt.Errorf("only %d of %d brokers are running", len(found), count)
		}

		return err
	})
}

func (s *servers) openPostgres(ctx context.Context, cfg Config) (err error) {
	address := cfg.Postgres
	if address == "" {
		if address, err = s.containers.startPostgres(ctx); err != nil {
			return err
		}
	}

	if s.postgres, err = url.Parse(address); err != nil || s.postgres.Host == "" {
		return fmt.Errorf("CQRSFLOW_POSTGRES_URL must have the form %s", "postgres://USER@HOST:PORT/DATABASE")
	}

	return awaitServer(ctx, "PostgreSQL at "+s.postgres.Host, func(ctx context.Context) error {
		conn, err := pgx.Connect(ctx, address)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close(ctx) }()

		var settings string
		err = conn.QueryRow(ctx, `SELECT split_part(current_setting('server_version'), ' ', 1) || ' with ' ||
				string_agg(name || '=' || current_setting(name), ', ')
			FROM unnest('{shared_buffers, max_wal_size, synchronous_commit, autovacuum}'::text[]) name`).Scan(&settings)
		s.description = fmt.Sprintf("%d cores; replication factor %d; PostgreSQL %s",
			runtime.NumCPU(), s.replication, settings)
		return err
	})
}

// awaitServer repeats a check until it succeeds, and returns its last error if the time is up.
func awaitServer(ctx context.Context, name string, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, serverStartLimit)
	defer cancel()

	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if sleep(ctx, 250*time.Millisecond) != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
}

func (s *servers) close() {
	if s.admin != nil {
		s.admin.Close()
	}

	s.containers.remove()
}

func (s *servers) newClient(options ...kgo.Opt) (*kgo.Client, error) {
	// The leaders of a new topic are known only a little later.
	options = append(options, kgo.MetadataMinAge(100*time.Millisecond))
	return kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(s.brokers, ",")...))...)
}

// execute runs a statement in the database of the configured URL.
func (s *servers) execute(ctx context.Context, statement string) error {
	conn, err := pgx.Connect(ctx, s.postgres.String())
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	_, err = conn.Exec(ctx, statement)
	return err
}

func (s *servers) deleteTopics(ctx context.Context, prefix string) error {
	topics, err := s.admin.ListTopics(ctx)
	if err != nil {
		return err
	}

	var names []string
	for name := range topics {
		if strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}

	deleted, err := s.admin.DeleteTopics(ctx, names...)
	return cmp.Or(err, deleted.Error())
}

// newName returns a unique name for a container, or a prefix for topics.
func newName() string { return "cqrsflow-bench-" + strings.ToLower(rand.Text()[:8]) }
