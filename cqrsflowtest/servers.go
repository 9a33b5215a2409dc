package cqrsflowtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// Servers are real servers for [MainOn].
type Servers struct {
	// Brokers are the addresses of Kafka, as host:port. Required.
	Brokers []string
	// PostgresURL is the URL of a database in which the user may create schemas. Required.
	PostgresURL string
	// ElasticsearchURL is optional. Without it, full-text search uses PostgreSQL, and custom indexes are off.
	ElasticsearchURL string
	// Env contains further settings, by the names of their environment variables. Use it for logins and certificates,
	// and for CQRSFLOW_REPLICATION, which is 1 by default.
	Env map[string]string
	// Exclusive declares that only these tests use the Kafka. Otherwise an application with inbound, outbound or reply
	// topics does not start, because these topics have no prefix. They are not removed after the tests.
	Exclusive bool
	// Stop, if set, is called after the tests.
	Stop func(context.Context) error
}

// MainOn is like [Main], but runs the system on real servers. It calls start when a test first needs the system. Pass
// Start of package cqrsflowtest/containers, or a function that returns the addresses of servers that already run.
//
// The system gets a random prefix ([System.Prefix]), so several packages can share the servers. After the tests, MainOn
// removes the topics, consumer groups, schemas and indexes with that prefix, and nothing else. A run that is killed
// cannot clean up, and leaves names that begin with "test".
func MainOn(m *testing.M, start func(context.Context) (Servers, error), c cqrsflow.Config, parts ...cqrsflow.Part) {
	current.startServers = start
	Main(m, c, parts...)
}

// part returns the part that takes the place of embedded.Part. The system then creates its topics and secrets itself.
func (s *Servers) part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{Name: "embedded", Override: func(host *process.Host) error {
		if len(s.Brokers) == 0 || s.PostgresURL == "" || !host.Local {
			return fmt.Errorf("%w: Servers needs Brokers and PostgresURL, and no brokers in Env", event.ErrConfig)
		}

		host.SharesKafka = !s.Exclusive
		host.Settings.Kafka.Brokers = s.Brokers
		host.Settings.Postgres.URL = s.PostgresURL
		return nil
	}})
}

// environment returns the settings for an application with these parts.
func (s *Servers) environment(parts []cqrsflow.Part) map[string]string {
	env := map[string]string{}
	maps.Copy(env, s.Env)
	if s.ElasticsearchURL != "" && slices.ContainsFunc(parts, isFeature("elasticsearch")) {
		env["CQRSFLOW_ELASTICSEARCH_URL"] = s.ElasticsearchURL
	}

	return env
}

// releaseServers removes everything with the system's prefix, and stops the servers. The application must have ended.
func (s *System) releaseServers() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if s.settings != nil {
		err = errors.Join(s.deleteFromKafka(ctx), s.dropSchemas(ctx))
		if s.services != nil && s.services.Searcher != nil {
			err = errors.Join(err, s.services.Searcher.DeleteAll(ctx))
		}
		if err != nil {
			err = fmt.Errorf("remove the data with the prefix %s: %w", s.Prefix, err)
		}
	}

	if s.servers.Stop != nil {
		err = errors.Join(err, s.servers.Stop(context.WithoutCancel(ctx)))
	}

	return err
}

func (s *System) deleteFromKafka(ctx context.Context) error {
	client, err := s.settings.Kafka.NewClient(kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer client.Close()

	admin := kadm.NewClient(client)
	topics, topicsErr := admin.ListTopics(ctx)
	groups, groupsErr := admin.ListGroups(ctx)
	if err := errors.Join(topicsErr, groupsErr); err != nil {
		return err
	}

	isForeign := func(name string) bool { return !strings.HasPrefix(name, s.Prefix+".") }
	deletedGroups, groupsErr := admin.DeleteGroups(ctx, slices.DeleteFunc(groups.Groups(), isForeign)...)
	deletedTopics, topicsErr := admin.DeleteTopics(ctx, slices.DeleteFunc(topics.Names(), isForeign)...)
	return errors.Join(groupsErr, deletedGroups.Error(), topicsErr, deletedTopics.Error())
}

func (s *System) dropSchemas(ctx context.Context) error {
	pool, err := pgxpool.New(ctx, s.servers.PostgresURL)
	if err != nil {
		return err
	}
	defer pool.Close()

	rows, _ := pool.Query(ctx, `SELECT quote_ident(nspname) FROM pg_namespace WHERE starts_with(nspname, $1)`, s.Prefix+"_")
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil || len(names) == 0 {
		return err
	}

	_, err = pool.Exec(ctx, "DROP SCHEMA "+strings.Join(names, ", ")+" CASCADE")
	return err
}
