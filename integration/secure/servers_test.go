//go:build full

package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

// The credentials that all servers accept.
const (
	user     = "cqrsflow"
	password = "seven-lamps"
	apiKey   = "c2V2ZW46bGFtcHM=" // if the node cannot create one
)

// kafka starts a broker that requires TLS, a client certificate from the authority, and a login.
func kafka(t *testing.T, ca *harness.Authority) *containers.KafkaServer {
	t.Helper()
	cert, key, certFile, keyFile := ca.Issue(t, "kafka")
	const listener = "KAFKA_LISTENER_NAME_CLIENT_"
	scram := "org.apache.kafka.common.security.scram.ScramLoginModule required;"
	opts := []containers.Option{
		containers.File("/certs/kafka.pem", append(append([]byte{}, key...), cert...)),
		containers.File("/certs/ca.pem", ca.PEM),
		containers.Env("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "CLIENT:SASL_SSL,CONTROLLER:PLAINTEXT,BROKER:PLAINTEXT"),
		containers.Env("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"),
		containers.Env(listener+"PLAIN_SASL_JAAS_CONFIG",
			fmt.Sprintf(`org.apache.kafka.common.security.plain.PlainLoginModule required user_%s="%s";`,
				user, password)),
		containers.Env(listener+"SCRAM___SHA___256_SASL_JAAS_CONFIG", scram),
		containers.Env(listener+"SCRAM___SHA___512_SASL_JAAS_CONFIG", scram),
		// Kafka's validator for tests, which accepts unsigned tokens until they expire.
		containers.Env(listener+"OAUTHBEARER_SASL_JAAS_CONFIG",
			`org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="kafka";`),
		containers.Env("KAFKA_SSL_KEYSTORE_TYPE", "PEM"),
		containers.Env("KAFKA_SSL_KEYSTORE_LOCATION", "/certs/kafka.pem"),
		containers.Env("KAFKA_SSL_TRUSTSTORE_TYPE", "PEM"),
		containers.Env("KAFKA_SSL_TRUSTSTORE_LOCATION", "/certs/ca.pem"),
		containers.Env("KAFKA_SSL_CLIENT_AUTH", "required"),
		containers.Env(listener+"SSL_CLIENT_AUTH", "required"),
	}
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}

	connect := func(hostPort string) (*kgo.Client, error) {
		return kgo.NewClient(kgo.SeedBrokers(hostPort), kgo.DisableClientMetrics(),
			kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()),
			kgo.DialTLSConfig(&tls.Config{
				RootCAs:      pool(ca),
				Certificates: []tls.Certificate{pair},
				MinVersion:   tls.VersionTLS12,
			}))
	}
	opts = append(opts, containers.Ready(func(ctx context.Context, hostPort string) error {
		cl, err := connect(hostPort)
		if err != nil {
			return err
		}
		defer cl.Close()
		_, err = kadm.NewClient(cl).ListTopics(ctx)
		return err
	}))
	k := containers.Kafka(t, opts...)
	cl, err := connect(k.Brokers[0])
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		made, err := kadm.NewClient(cl).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{
			{User: user, Mechanism: mechanism, Iterations: 4096, Password: password},
		})
		if err == nil {
			err = made.Error()
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	return k
}

// token writes a token for oauthbearer to a file, and returns its path.
func token(t *testing.T, expires time.Time) string {
	t.Helper()
	part := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	path := filepath.Join(t.TempDir(), "token")
	text := part(`{"alg":"none"}`) + "." + part(fmt.Sprintf(`{"sub":%q,"exp":%d}`, user, expires.Unix())) + "."
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	return path
}

// postgres starts a server that requires TLS. It returns a URL for clients that trust the authority.
func postgres(t *testing.T, ca *harness.Authority) string {
	t.Helper()
	cert, key, _, _ := ca.Issue(t, "postgres")
	address := func(hostPort string) string {
		return fmt.Sprintf("postgres://%s:%s@%s/cqrsflow?sslmode=verify-full&sslrootcert=%s", user, user, hostPort,
			ca.File)
	}
	// The server requires that it owns the key, and that no other user can read it.
	start := "cp /certs/server.key /tmp/server.key && chmod 600 /tmp/server.key && { chown postgres /tmp/server.key " +
		"|| true; } && exec docker-entrypoint.sh postgres" +
		" -c ssl=on -c ssl_cert_file=/certs/server.crt -c ssl_key_file=/tmp/server.key -c hba_file=/certs/pg_hba.conf"
	s := containers.Postgres(t,
		containers.File("/certs/server.crt", cert), containers.File("/certs/server.key", key),
		containers.File("/certs/pg_hba.conf", []byte("local all all trust\nhostssl all all all scram-sha-256\n")),
		containers.Command("bash", "-c", start),
		containers.Ready(func(ctx context.Context, hostPort string) error {
			c, err := pgx.Connect(ctx, address(hostPort))
			if err != nil {
				return err
			}

			return c.Close(ctx)
		}))
	at, err := pgx.ParseConfig(s.URL)
	if err != nil {
		t.Fatal(err)
	}

	return address(fmt.Sprintf("%s:%d", at.Host, at.Port))
}

// elasticsearch starts a node that requires TLS and a login. It returns the node's URL, a second URL, and an API key
// for the second URL. A node that lacks modules, such as the build for tests, rejects wrong keys but cannot create
// keys. In that case, the second URL leads to a proxy that requires TLS and the key.
func elasticsearch(t *testing.T, ca *harness.Authority) (node, door, key string) {
	t.Helper()
	cert, private, _, _ := ca.Issue(t, "elasticsearch")
	const config = "/usr/share/elasticsearch/config/certs/"
	trusting := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool(ca), MinVersion: tls.VersionTLS12}}
	t.Cleanup(trusting.CloseIdleConnections)
	s := containers.Elasticsearch(t,
		containers.File(config+"http.crt", cert), containers.File(config+"http.key", private),
		containers.Env("xpack.security.enabled", "true"), containers.Env("ELASTIC_PASSWORD", password),
		containers.Env("xpack.security.http.ssl.enabled", "true"),
		containers.Env("xpack.security.http.ssl.certificate", config+"http.crt"),
		containers.Env("xpack.security.http.ssl.key", config+"http.key"),
		containers.Ready(func(ctx context.Context, hostPort string) error {
			r, err := http.NewRequestWithContext(ctx, http.MethodGet,
				"https://"+hostPort+"/_cluster/health?wait_for_status=yellow&timeout=2s", nil)
			if err != nil {
				return err
			}

			r.SetBasicAuth("elastic", password)
			resp, err := trusting.RoundTrip(r)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				return fmt.Errorf("health: %s", resp.Status)
			}

			return nil
		}))
	node = "https" + s.URL[len("http"):]
	if made := makeKey(t, node, trusting); made != "" {
		return node, node, made
	}

	t.Log("the node cannot create API keys; a proxy in front of it checks one")
	to, err := url.Parse(node)
	if err != nil {
		t.Fatal(err)
	}

	behind := &httputil.ReverseProxy{Transport: trusting, Rewrite: func(p *httputil.ProxyRequest) {
		p.SetURL(to)
		p.Out.SetBasicAuth("elastic", password)
	}}
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if scheme, key, _ := strings.Cut(r.Header.Get("Authorization"), " "); !strings.EqualFold(scheme, "ApiKey") ||
			key != apiKey {
			http.Error(
				w, `{"error":{"type":"security_exception","reason":"who are you?"},"status":401}`,
				http.StatusUnauthorized)
			return
		}

		behind.ServeHTTP(w, r)
	}))
	pair, err := tls.X509KeyPair(cert, private)
	if err != nil {
		t.Fatal(err)
	}

	front.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	front.StartTLS()
	t.Cleanup(front.Close)
	return node, front.URL, apiKey
}

// makeKey creates an API key. It returns an empty string if the node cannot create any.
func makeKey(t *testing.T, node string, trusting http.RoundTripper) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, node+"/_security/api_key",
		strings.NewReader(`{"name":"cqrsflow"}`))
	if err != nil {
		t.Fatal(err)
	}

	r.SetBasicAuth("elastic", password)
	r.Header.Set("Content-Type", "application/json")
	resp, err := trusting.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}

	var made struct{ Encoded string }
	switch err := json.Unmarshal(body, &made); {
	case resp.StatusCode == http.StatusOK && err == nil && made.Encoded != "":
		return made.Encoded
	case strings.Contains(string(body), "Unknown filter type"): // the index of keys needs a missing module
		return ""
	}

	t.Fatalf("create an API key: %s %s", resp.Status, body)
	return ""
}

func pool(ca *harness.Authority) *x509.CertPool {
	p := x509.NewCertPool()
	p.AppendCertsFromPEM(ca.PEM)
	return p
}
