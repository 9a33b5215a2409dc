package config

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

// tokenTimeout is how long the token endpoint may take. The oauth2 package makes up to two requests, and both must fit
// into the timeout for connecting to Kafka.
const tokenTimeout = 3 * time.Second

// oauth returns the OAUTHBEARER mechanism (RFC 7628). Each connection logs in when it is opened, and again when the
// broker requires it (KIP-368).
func (k *Kafka) oauth() sasl.Mechanism {
	getToken := k.tokenFromFile
	if k.SASLTokenURL != "" {
		getToken = k.clientCredentials()
	}

	extensions := map[string]string{}
	for _, e := range k.SASLExtensions {
		name, value, _ := strings.Cut(e, "=")
		extensions[name] = value
	}

	return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		token, err := getToken()
		return oauth.Auth{Token: token, Extensions: extensions}, err
	})
}

func (k *Kafka) tokenFromFile() (string, error) {
	b, err := textfile.ReadFile(k.SASLTokenFile, bounded.MaxConfigFile)
	if err != nil {
		return "", fmt.Errorf("%w: kafka.sasl.token_file: %w", event.ErrConfig, err)
	}

	return strings.TrimSpace(string(b)), nil
}

// clientCredentials returns a function that gets tokens from the endpoint. All connections share one token until
// shortly before it expires.
func (k *Kafka) clientCredentials() func() (string, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if roots, err := x509.SystemCertPool(); err == nil && k.TLSCA != "" {
		pem, _ := textfile.ReadFile(k.TLSCA, bounded.MaxConfigFile) // Kafka.Options has already read this file.
		roots.AppendCertsFromPEM(pem)
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}

	cfg := clientcredentials.Config{
		ClientID:     k.SASLUsername,
		ClientSecret: k.SASLPassword,
		TokenURL:     k.SASLTokenURL,
		Scopes:       k.SASLScopes,
	}
	client := &http.Client{Transport: transport, Timeout: tokenTimeout}
	tokens := cfg.TokenSource(context.WithValue(context.Background(), oauth2.HTTPClient, client))
	return func() (string, error) {
		t, err := tokens.Token()
		if err == nil {
			return t.AccessToken, nil
		}

		if rejection, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
			status := rejection.Response.StatusCode
			isPermanent := status < http.StatusInternalServerError && status != http.StatusTooManyRequests
			if isPermanent {
				return "", fmt.Errorf("%w: the token endpoint for Kafka returned %s %s %s: check "+
					"kafka.sasl.token_url, kafka.sasl.username, kafka.sasl.password and kafka.sasl.scopes "+
					"(CQRSFLOW_KAFKA_SASL_TOKEN_URL, …)",
					event.ErrConfig, rejection.Response.Status, rejection.ErrorCode, rejection.ErrorDescription)
			}

			err = errors.New(rejection.Response.Status) // The original error includes the whole response body.
		}

		return "", fmt.Errorf("%w: get a token for Kafka from kafka.sasl.token_url: %w",
			event.ErrUnavailable, secret.RedactError(err))
	}
}
