package harness

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Target contains the addresses of a running cqrsflow, on any kind of servers.
type Target struct {
	// API is the base URL of the HTTP API. Ops is the base URL of the operations port of a process that uses all
	// stores.
	API string
	Ops string
	// Brokers are the comma-separated addresses of Kafka. Prefix is the prefix of the topics. Postgres is the
	// connection URL.
	Brokers  string
	Prefix   string
	Postgres string
	// Settings are the environment variables that client commands need to connect to the target.
	Settings []string
}

// Do sends a request to the API and fails the test if there is no response. See Request for the arguments.
func (g Target) Do(t testing.TB, method, path, body string, headers ...string) Response {
	t.Helper()
	resp, err := Request(t.Context(), method, g.API+path, body, headers...)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}

	return resp
}

// Get sends a GET request to the API and passes the body to decode. A status other than 200 is an error.
func (g Target) Get(ctx context.Context, path string, decode func(b []byte) error, headers ...string) error {
	resp, err := Request(ctx, http.MethodGet, g.API+path, "", headers...)
	if err != nil {
		return err
	}
	if resp.Status != http.StatusOK {
		return fmt.Errorf("GET %s: %s", path, resp)
	}

	return decode(resp.Body)
}

// CLI runs a client command.
func (g Target) CLI(t testing.TB, args ...string) Result {
	t.Helper()
	return Run(t, g.Settings, "", args...)
}

// Must is like CLI, but fails unless the command succeeds.
func (g Target) Must(t testing.TB, args ...string) Result {
	t.Helper()
	r := g.CLI(t, args...)
	if r.Code != 0 {
		t.Fatalf("cqrsflow %v: %s", args, r)
	}

	return r
}

// Seeds returns the addresses of the brokers.
func (g Target) Seeds() []string { return strings.Split(g.Brokers, ",") }

// Kafka returns a plain Kafka client.
func (g Target) Kafka(t testing.TB, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kafkaclient.New(append([]kgo.Opt{kgo.SeedBrokers(g.Seeds()...), kgo.DisableClientMetrics()}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// Topic returns the full name of a topic, such as "order.events".
func (g Target) Topic(name string) string { return g.Prefix + "." + name }

// SearchPath returns a search_path with which queries can name the views and the tables of checkpoints and accounts
// without a schema.
func (g Target) SearchPath() string {
	return pg.Names{Prefix: g.Prefix}.SQL("{views}, {meta}, {accounts}")
}

// SQL connects to Postgres, with SearchPath. The caller closes the connection.
func (g Target) SQL(ctx context.Context) (*pgx.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	cfg, err := pgx.ParseConfig(g.Postgres)
	if err != nil {
		return nil, err
	}

	cfg.RuntimeParams["search_path"] = g.SearchPath()
	return pgx.ConnectConfig(ctx, cfg)
}

// Query builds a path with a query string. pairs contains alternating names and values.
func Query(path string, pairs ...string) string {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		q.Add(pairs[i], pairs[i+1])
	}

	return path + "?" + q.Encode()
}
