//go:build full

package secure

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) {
	defer harness.Clean()
	m.Run()
}

// Everything works with TLS, client certificates and each SASL mechanism on Kafka, and with TLS on PostgreSQL and
// Elasticsearch. If a server rejects the connection, the error names the setting to check.
func TestServersThatWantTLSAndALogin(t *testing.T) {
	ca := harness.NewAuthority(t)
	stranger := harness.NewAuthority(t)
	broker, sql := kafka(t, ca), postgres(t, ca)
	node, search, apiKey := elasticsearch(t, ca)
	_, _, cert, key := ca.Issue(t, "cqrsflow")
	good := []string{
		"CQRSFLOW_KAFKA_BROKERS=" + broker.Brokers[0],
		"CQRSFLOW_KAFKA_TLS_CA_FILE=" + ca.File,
		"CQRSFLOW_KAFKA_TLS_CERT_FILE=" + cert,
		"CQRSFLOW_KAFKA_TLS_KEY_FILE=" + key,
		"CQRSFLOW_KAFKA_SASL_MECHANISM=scram-sha-512",
		"CQRSFLOW_KAFKA_SASL_USERNAME=" + user,
		"CQRSFLOW_KAFKA_SASL_PASSWORD=" + password,
		"CQRSFLOW_REPLICATION=1",
		"CQRSFLOW_PARTITIONS=2",
	}
	stores := []string{
		"CQRSFLOW_POSTGRES_URL=" + sql,
		"CQRSFLOW_ELASTICSEARCH_URL=" + search,
		"CQRSFLOW_ELASTICSEARCH_API_KEY=" + apiKey,
		"CQRSFLOW_ELASTICSEARCH_CA_FILE=" + ca.File,
		"CQRSFLOW_TOKEN=" + harness.Token,
	}
	bearer := func(expires time.Time) []string {
		return with(with(without(good, "KAFKA_SASL_USERNAME", "KAFKA_SASL_PASSWORD"), "KAFKA_SASL_MECHANISM",
			"oauthbearer"), "KAFKA_SASL_TOKEN_FILE", token(t, expires))
	}
	for _, mechanism := range []string{"plain", "scram-sha-256"} {
		if r := harness.Run(t, with(good, "KAFKA_SASL_MECHANISM", mechanism), "", "topology", "apply"); r.Code != 0 {
			t.Fatalf("%s: %s", mechanism, r)
		}
	}

	for mechanism, settings := range map[string][]string{
		"scram-sha-512": good,
		"oauthbearer":   bearer(time.Now().Add(time.Hour)),
	} {
		t.Run("everything works together with "+mechanism, func(t *testing.T) {
			if r := harness.Run(t, settings, "", "topology", "apply"); r.Code != 0 {
				t.Fatalf("topology apply failed: %s", r)
			}

			web := harness.FreeAddr(t)
			ops := harness.FreeAddr(t)
			p := harness.Start(t, "serve", append(slices.Clone(settings), stores...), "serve", "--roles",
				"command,project,react,api", "--policy-mode", "off", "--data", t.TempDir(), "--http", web, "--ops", ops)
			harness.AwaitReady(t, p, "http://"+ops)
			if r := harness.Run(t, []string{"CQRSFLOW_TOKEN=" + harness.Token}, "", "smoke", "--server",
				"http://"+web); r.Code != 0 {
				t.Errorf("smoke failed: %s", r)
			}

			p.Stop(t)
		})
	}

	_, _, theirCert, theirKey := stranger.Issue(t, "cqrsflow")
	for name, c := range map[string]struct {
		settings   []string
		wantOutput []string
	}{
		"Kafka: an authority that did not sign the broker": {
			with(good, "KAFKA_TLS_CA_FILE", stranger.File),
			[]string{"kafka.tls.ca_file", "unknown authority"},
		},
		"Kafka: no TLS": {
			without(good, "KAFKA_TLS_CA_FILE", "KAFKA_TLS_CERT_FILE", "KAFKA_TLS_KEY_FILE"),
			[]string{"kafka.tls"},
		},
		"Kafka: no certificate": {
			without(good, "KAFKA_TLS_CERT_FILE", "KAFKA_TLS_KEY_FILE"),
			[]string{"kafka.tls.cert_file"},
		},
		"Kafka: a certificate of somebody else": {
			with(with(good, "KAFKA_TLS_CERT_FILE", theirCert), "KAFKA_TLS_KEY_FILE", theirKey),
			[]string{"kafka.tls.cert_file"},
		},
		"Kafka: a wrong password": {
			with(good, "KAFKA_SASL_PASSWORD", "guess"),
			[]string{"kafka.sasl.password", "kafka.sasl.username"},
		},
		"Kafka: a wrong password, plain": {
			with(with(good, "KAFKA_SASL_MECHANISM", "plain"), "KAFKA_SASL_PASSWORD", "guess"),
			[]string{"kafka.sasl.password"},
		},
		"Kafka: a token that has expired": {
			bearer(time.Now().Add(-time.Hour)),
			[]string{"kafka.sasl.token_file"},
		},
		"Kafka: no login": {
			without(good, "KAFKA_SASL_MECHANISM", "KAFKA_SASL_USERNAME", "KAFKA_SASL_PASSWORD"),
			[]string{"kafka.sasl"},
		},
		"PostgreSQL: an authority that did not sign it": {
			append(slices.Clone(good),
				with(stores, "POSTGRES_URL", strings.Replace(sql, ca.File, stranger.File, 1))...),
			[]string{"CQRSFLOW_POSTGRES_URL", "unknown authority"},
		},
		"PostgreSQL: no TLS": {
			append(slices.Clone(good), with(stores, "POSTGRES_URL", strings.Split(sql, "?")[0]+"?sslmode=disable")...),
			[]string{"CQRSFLOW_POSTGRES_URL"},
		},
		"Elasticsearch: an authority that did not sign it": {
			append(slices.Clone(good),
				with(with(stores, "ELASTICSEARCH_URL", node), "ELASTICSEARCH_CA_FILE", stranger.File)...),
			[]string{"elasticsearch.ca_file", "unknown authority"},
		},
		"Elasticsearch: a wrong API key": {
			append(slices.Clone(good),
				with(with(stores, "ELASTICSEARCH_URL", node), "ELASTICSEARCH_API_KEY", "bm9ib2R5Om5vYm9keQ==")...),
			[]string{"elasticsearch.api_key"},
		},
		"Elasticsearch: no TLS": {
			append(slices.Clone(good), with(stores, "ELASTICSEARCH_URL", "http"+node[len("https"):])...),
			[]string{"CQRSFLOW_ELASTICSEARCH_URL"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			serve := []string{"serve", "--roles", "project", "--ops", harness.FreeAddr(t), "--data", t.TempDir()}
			stderr := ""
			if strings.HasPrefix(name, "Elasticsearch") { // the role starts without it
				p := harness.Start(t, "serve", c.settings, serve...)
				poll.Eventually(t, harness.Timeout, "the role starts without search", func() error {
					stderr = p.Stderr.String()
					if !strings.Contains(stderr, "cannot update version") {
						return errors.New(stderr)
					}

					return nil
				})
				p.Stop(t)
			} else {
				args := []string{"topology", "plan"}
				if strings.HasPrefix(name, "PostgreSQL") {
					args = serve
				}

				r := harness.Run(t, c.settings, "", args...)
				stderr = r.Stderr
				if r.Code == 0 {
					t.Fatalf("the connection was accepted: %s", r)
				}
			}

			for _, want := range c.wantOutput {
				if !strings.Contains(stderr, want) {
					t.Errorf("the error lacks %q: %s", want, stderr)
				}
			}

			if strings.Contains(stderr, password) || strings.Contains(stderr, apiKey) {
				t.Errorf("the error contains a secret: %s", stderr)
			}
		})
	}
}

// with returns the settings with one variable set; without returns them without some variables.
func with(settings []string, name, value string) []string {
	return append(without(settings, name), "CQRSFLOW_"+name+"="+value)
}

func without(settings []string, names ...string) []string {
	return slices.DeleteFunc(slices.Clone(settings), func(s string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(s, "CQRSFLOW_"+name+"=") })
	})
}
