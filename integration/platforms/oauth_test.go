//go:build full

package platforms_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/traffic"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

// cqrsflow gets its tokens from a real Keycloak, and the broker verifies them. Commands are still processed after the
// first token has expired.
func TestClientCredentials(t *testing.T) {
	const lifespan = 20 * time.Second
	addr := harness.FreeAddr(t)
	_, port, _ := net.SplitHostPort(addr)
	realm := "http://" + addr + "/realms/master"
	endpoint := realm + "/protocol/openid-connect/token"
	var admin *oauth2.Token
	harness.RunExternalServer(t, func() (err error) {
		admin, err = (&oauth2.Config{
			ClientID: "admin-cli",
			Endpoint: oauth2.Endpoint{TokenURL: endpoint},
		}).PasswordCredentialsToken(t.Context(), "admin", "admin")
		return err
	}, harness.ServerScript(t, "keycloak.sh"), port)
	made, err := harness.Request(t.Context(), http.MethodPost, "http://"+addr+"/admin/realms/master/clients",
		`{"clientId":"shop","secret":"seven lamps&","serviceAccountsEnabled":true,"attributes":{"access.token.lifespan":"20"}}`, "Authorization: Bearer "+admin.AccessToken)
	if err != nil || made.Status != http.StatusCreated {
		t.Fatalf("cannot create the Keycloak client: %v, %v", made, err)
	}

	resp, err := http.Get(realm + "/protocol/openid-connect/certs")
	if err != nil {
		t.Fatal(err)
	}

	keys, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		t.Fatal(err)
	}

	const listener = "KAFKA_LISTENER_NAME_CLIENT_"
	kafka := containers.Kafka(t, containers.File("/keys.json", keys),
		containers.Env("KAFKA_OPTS", "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file:///keys.json"),
		containers.Env("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP",
			"CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,BROKER:PLAINTEXT"),
		containers.Env("KAFKA_SASL_ENABLED_MECHANISMS", "OAUTHBEARER"),
		containers.Env("KAFKA_CONNECTIONS_MAX_REAUTH_MS", "3600000"),
		containers.Env("KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL", "file:///keys.json"),
		containers.Env("KAFKA_SASL_OAUTHBEARER_CLOCK_SKEW_SECONDS", "0"),
		containers.Env("KAFKA_SASL_OAUTHBEARER_EXPECTED_ISSUER", realm),
		containers.Env("KAFKA_SASL_OAUTHBEARER_EXPECTED_AUDIENCE", "account"),
		containers.Env(listener+"OAUTHBEARER_SASL_JAAS_CONFIG",
			"org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "+
				"unsecuredLoginStringClaim_sub=kafka;"),
		containers.Env(listener+"OAUTHBEARER_SASL_SERVER_CALLBACK_HANDLER_CLASS",
			"org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"),
		containers.Ready(func(ctx context.Context, hostPort string) error {
			token, err := (&clientcredentials.Config{
				ClientID:     "shop",
				ClientSecret: "seven lamps&",
				TokenURL:     endpoint,
			}).Token(ctx)
			if err != nil {
				return err
			}

			cl, err := kgo.NewClient(kgo.SeedBrokers(hostPort), kgo.DisableClientMetrics(),
				kgo.SASL(oauth.Auth{Token: token.AccessToken}.AsMechanism()))
			if err != nil {
				return err
			}
			defer cl.Close()
			return cl.Ping(ctx)
		}))
	s := harness.NewSystem(t, harness.Servers{
		Brokers:  kafka.Brokers[0],
		Postgres: containers.Postgres(t).URL,
	}, "CQRSFLOW_KAFKA_SASL_MECHANISM=oauthbearer",
		"CQRSFLOW_KAFKA_SASL_TOKEN_URL="+endpoint, "CQRSFLOW_KAFKA_SASL_USERNAME=shop",
		"CQRSFLOW_KAFKA_SASL_PASSWORD=seven lamps&")
	s.Must(t, "doctor", "--roles", "command")
	if r := s.CLI(t, "doctor", "--roles", "command", "--kafka-sasl-username", "nobody"); r.Code != 1 ||
		!strings.Contains(r.Stdout, "kafka.sasl.username") || strings.Contains(r.Stdout, "lamps") {
		t.Errorf("with another client ID: %s", r)
	}

	all := s.Serve(t, strings.Join(harness.AllRoles, ","))
	all.AwaitReady(t)
	twice, cancel := context.WithTimeout(t.Context(), 2*lifespan)
	defer cancel()
	web := &traffic.HTTP{
		API:          s.API,
		Orders:       100_000,
		Stop:         twice.Done(),
		Clients:      1,
		Name:         "web",
		RetryTimeout: harness.Timeout,
		Read:         true,
	}
	if _, err := web.Run(t.Context()); err != nil || web.Repeated() > 0 {
		t.Errorf("%d of %d commands were repeated: %v", web.Repeated(), web.Acknowledged(), err)
	}

	all.Stop(t)
}
