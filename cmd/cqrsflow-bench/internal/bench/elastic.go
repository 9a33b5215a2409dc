package bench

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// searchServer sends requests to the first of the configured nodes of Elasticsearch.
type searchServer struct {
	url, apiKey string
	client      *http.Client
}

func newSearchServer(settings *config.Settings) (searchServer, error) {
	cfg := config.Of[elasticsearch.Config](settings)
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if cfg.CA != "" {
		certificates, err := os.ReadFile(cfg.CA)
		if err != nil {
			return searchServer{}, settings.InvalidValue("elasticsearch.ca_file", err)
		}

		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(certificates) // the role project reports a file without certificates
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}

	url := strings.TrimSuffix(cfg.URL[0], "/")
	return searchServer{url: url, apiKey: cfg.APIKey, client: &http.Client{Transport: transport}}, nil
}

// do sends a request without a body, and returns the fields of the response.
func (s searchServer) do(ctx context.Context, method, path string) (map[string]any, error) {
	request, err := http.NewRequestWithContext(ctx, method, s.url+path, nil)
	if err != nil {
		// The error does not quote the URL, which may contain a password.
		return nil, fmt.Errorf("%w: the Elasticsearch URL is not valid", event.ErrConfig)
	}
	if s.apiKey != "" {
		request.Header.Set("Authorization", "ApiKey "+s.apiKey)
	}

	response, err := s.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()

	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s %s: %s", method, path, response.Status)
	}

	var fields map[string]any
	err = json.NewDecoder(response.Body).Decode(&fields)
	return fields, err
}

// removeIndexes removes the backlog's indexes, even if the benchmark was interrupted.
func (b *backlog) removeIndexes(ctx context.Context, server searchServer) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()

	// By default, Elasticsearch refuses to delete by a wildcard.
	indexes, err := server.do(ctx, http.MethodGet, "/"+b.env.prefix+"-*/_alias")
	for index := range indexes {
		_, deleteErr := server.do(ctx, http.MethodDelete, "/"+index)
		err = errors.Join(err, deleteErr)
	}

	if err != nil {
		b.Logger.Warn("cannot remove the benchmark's indexes", "error", err)
	}
}
