package elastic

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/elastic/elastic-transport-go/v8/elastictransport"
	"github.com/elastic/go-elasticsearch/v8/esapi"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/httppool"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// Setting is the environment variable that contains the server's URLs. Error messages mention it.
const Setting = "CQRSFLOW_ELASTICSEARCH_URL"

// Config configures the connection to Elasticsearch.
type Config struct {
	// URLs are the base URLs of nodes. Required.
	URLs []string
	// APIKey is an API key, encoded as Elasticsearch returns it. It is optional, because a URL may contain a user and a
	// password instead.
	APIKey string
	// CA contains the certificate authorities to trust, in PEM form. If it is empty, the system's certificate
	// authorities are trusted.
	CA []byte
	// Prefix is the beginning of all index names. The default is "cqrsflow".
	Prefix string
	// Timeout limits a request. The default is 30 s.
	Timeout time.Duration
}

var prefixPattern = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,80}$`)

// withDefaults sets the defaults, and then checks the configuration.
func (c Config) withDefaults() (Config, error) {
	c.Prefix = cmp.Or(c.Prefix, "cqrsflow")
	c.Timeout = cmp.Or(c.Timeout, 30*time.Second)
	invalid := func(field, value, expected string) (Config, error) {
		return c, fmt.Errorf("%w: Elasticsearch: %s is %s; it must be %s", event.ErrConfig, field, value, expected)
	}
	switch {
	case len(c.URLs) == 0:
		return invalid("URLs", "empty", "the base URLs of nodes ("+Setting+")")
	case !prefixPattern.MatchString(c.Prefix):
		return invalid("Prefix", c.Prefix, "lower case letters, digits, dots, dashes and underscores")
	}

	return c, nil
}

// nodes parses the URLs. Unless there is an API key, a URL without credentials gets the credentials of the first URL.
func (c *Config) nodes() ([]*url.URL, error) {
	nodes := make([]*url.URL, len(c.URLs))
	for i, u := range c.URLs {
		parsed, err := url.Parse(strings.TrimRight(u, "/"))
		if err != nil || parsed.Host == "" || parsed.Scheme != "http" && parsed.Scheme != "https" {
			return nil, fmt.Errorf("%w: Elasticsearch: URLs is %s; it must be http or https URLs (%s)",
				event.ErrConfig, secret.RedactURL(u), Setting)
		}

		nodes[i] = parsed
		if parsed.User == nil && c.APIKey == "" {
			parsed.User = nodes[0].User
		}
	}

	return nodes, nil
}

// Client is a connection to Elasticsearch. It is safe for concurrent use.
type Client struct {
	cfg    Config
	es     *elastictransport.Client // sends requests to the nodes
	server string                   // the URLs without passwords, for error messages
	pool   *httppool.Pool           // holds the connections
}

// Connect returns a client. It does not contact the server yet. Errors wrap
// event.ErrConfig.
func Connect(cfg Config) (*Client, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}

	nodes, err := cfg.nodes()
	if err != nil {
		return nil, err
	}

	transport := &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 5 * time.Second, KeepAlive: 30 * time.Second}).DialContext,
		TLSHandshakeTimeout: 5 * time.Second,
		MaxIdleConnsPerHost: 32, // for one worker per partition, and queries
		IdleConnTimeout:     httppool.Lifetime,
	}
	if len(cfg.CA) > 0 {
		// The library's option for certificates works only with an http.Transport.
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(cfg.CA) {
			return nil, fmt.Errorf(
				"%w: Elasticsearch: CA contains no certificate in PEM form (elasticsearch.ca_file)", event.ErrConfig)
		}

		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}

	pool := httppool.New(transport)

	// Retry on other nodes, but leave error responses to this package.
	options := []elastictransport.Option{
		elastictransport.WithURLs(nodes...),
		elastictransport.WithTransport(pool),
		elastictransport.WithUserAgent("cqrsflow"),
		elastictransport.WithRetry(len(nodes)-1, http.StatusBadGateway),
	}
	if len(nodes) == 1 {
		options = append(options, elastictransport.WithDisableRetry())
	}
	if cfg.APIKey != "" {
		options = append(options, elastictransport.WithAPIKey(cfg.APIKey))
	}

	es, err := elastictransport.NewClient(options...)
	if err != nil {
		return nil, fmt.Errorf("%w: Elasticsearch: %w", event.ErrConfig, err)
	}

	servers := make([]string, len(cfg.URLs))
	for i, u := range cfg.URLs {
		servers[i] = secret.RedactURL(u)
	}

	return &Client{cfg: cfg, es: es, server: strings.Join(servers, ", "), pool: pool}, nil
}

// Close closes idle connections.
func (c *Client) Close() { c.pool.CloseIdleConnections() }

// Do sends a request and decodes the response into out, unless out is nil. The error is a *ResponseError for an error
// response. It wraps event.ErrUnavailable if the same request may succeed later: the server cannot be reached, is
// overloaded or fails, or does not accept the credentials.
func (c *Client) Do(ctx context.Context, request esapi.Request, out any) error {
	ctx, cancel := context.WithTimeoutCause(ctx, c.cfg.Timeout, errTimeout)
	defer cancel()
	response, err := request.Do(ctx, c.es)
	if err != nil {
		return c.unreachable(ctx, err)
	}
	defer func() { _ = response.Body.Close() }() // an error does not matter after the body was read
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return c.unreachable(ctx, err)
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		return c.responseError(response.StatusCode, body)
	}
	if out == nil {
		out = &struct{}{}
	}

	if err := json.Unmarshal(body, out); err != nil {
		return fmt.Errorf(
			"%w: the server at %s does not respond to %T as Elasticsearch or OpenSearch would (set %s to use "+
				"another): %w", event.ErrUnavailable, c.server, request, Setting, err)
	}

	return nil
}

// errTimeout is the cause with which a request is canceled after Config.Timeout.
var errTimeout = errors.New("it does not respond")

// unreachable returns the error for a request without a response. The error wraps event.ErrUnavailable, unless the
// caller's context has ended.
func (c *Client) unreachable(ctx context.Context, err error) error {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errTimeout):
		return fmt.Errorf("%w: Elasticsearch at %s: %w within %v",
			event.ErrUnavailable, c.server, errTimeout, c.cfg.Timeout)
	case errors.Is(cause, context.DeadlineExceeded):
		return fmt.Errorf("request to Elasticsearch at %s, which does not respond in time: %w", c.server, cause)
	case cause != nil:
		return fmt.Errorf("request to Elasticsearch: %w", cause)
	}

	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf(
			"%w: the certificate of Elasticsearch at %s is not trusted; check the setting elasticsearch.ca_file: %w",
			event.ErrUnavailable, c.server, err)
	}

	return fmt.Errorf("%w: Elasticsearch at %s cannot be reached (set %s to use another): %w",
		event.ErrUnavailable, c.server, Setting, err)
}

// ResponseError is an error response of Elasticsearch.
type ResponseError struct {
	Status int
	// Type is Elasticsearch's name for the error, such as index_not_found_exception.
	Type, Reason string
}

// Error implements error.
func (r *ResponseError) Error() string {
	return fmt.Sprintf("Elasticsearch rejected the request (%d %s): %s", r.Status, r.Type, r.Reason)
}

// maxQuotedBytes limits how much of an unrecognized response an error quotes.
const maxQuotedBytes = 200

// responseError returns the error for an error response.
func (c *Client) responseError(status int, response []byte) error {
	var body struct {
		Error json.RawMessage `json:"error"`
	}
	responseErr := &ResponseError{Status: status}
	if json.Unmarshal(response, &body) == nil {
		var item ItemError
		if json.Unmarshal(body.Error, &item) == nil {
			responseErr.Type = item.Type
			responseErr.Reason = item.reason()
		}

		// The reason of a failed search is only "all shards failed".
		cause := gjson.GetBytes(body.Error, "root_cause.0.reason").Str
		if !strings.Contains(responseErr.Reason, cause) {
			responseErr.Reason += ": " + cause
		}
	}

	// This error is nested in another one, and OpenSearch gives it the status 503, although a retry cannot succeed.
	if bytes.Contains(body.Error, []byte(`"`+tooManyBuckets+`"`)) {
		responseErr.Type = tooManyBuckets
		return responseErr
	}

	if responseErr.Type == "" {
		responseErr.Reason = strings.ToValidUTF8(string(response[:min(len(response), maxQuotedBytes)]), "")
	}

	switch {
	case isIndexState(responseErr.Type):
		return fmt.Errorf("%w: Elasticsearch at %s: %w", event.ErrUnavailable, c.server, responseErr)
	case status == http.StatusForbidden:
		return fmt.Errorf("%w: the user of Elasticsearch at %s lacks a privilege; `doctor` shows the role it needs: %w",
			event.ErrUnavailable, c.server, responseErr)
	case status == http.StatusUnauthorized:
		return fmt.Errorf(
			"%w: Elasticsearch at %s rejected the credentials; check the setting elasticsearch.api_key, or the "+
				"user and the password in %s: %w",
			event.ErrUnavailable, c.server, Setting, responseErr)
	case status == http.StatusTooManyRequests, status >= http.StatusInternalServerError:
		return fmt.Errorf("%w: Elasticsearch at %s: %w", event.ErrUnavailable, c.server, responseErr)
	}

	return responseErr
}

// isIndexState reports whether a type of error is caused by the state of an index, whatever its status suggests.
func isIndexState(errorType string) bool {
	return errorType == "index_closed_exception" || errorType == "cluster_block_exception"
}

// ItemError is an error inside a response.
type ItemError struct {
	Type     string `json:"type"`
	Reason   string `json:"reason"`
	CausedBy *struct {
		Reason string `json:"reason"`
	} `json:"caused_by"`
}

func (e *ItemError) reason() string {
	if e == nil {
		return "no reason given"
	}
	if e.CausedBy != nil && e.CausedBy.Reason != "" {
		return e.Reason + ": " + e.CausedBy.Reason
	}

	return e.Reason
}

// Error implements error.
func (e *ItemError) Error() string {
	if e == nil {
		return e.reason()
	}

	return e.Type + ": " + e.reason()
}

// fieldInReason matches the name of a field in the reason for a rejected document.
var fieldInReason = regexp.MustCompile(`(failed to parse field|dynamic introduction of) \[[\w.]+\]`)

// WithoutValues returns the error without the parts that can quote a document.
func (e *ItemError) WithoutValues() *ItemError {
	const omitted = "(the details are omitted, because they can contain personal data)"
	return &ItemError{Type: e.Type, Reason: strings.TrimSpace(fieldInReason.FindString(e.Reason) + " " + omitted)}
}

// IsStatus reports whether err is an error response with that status.
func IsStatus(err error, status int) bool {
	var r *ResponseError
	return errors.As(err, &r) && r.Status == status
}

// IsType reports whether err is an error response of that type.
func IsType(err error, typ string) bool {
	var r *ResponseError
	return errors.As(err, &r) && r.Type == typ
}
