package serde

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/httppool"
)

// Config configures a Client.
type Config struct {
	// URL is the base URL of the registry's API. If it is empty, every request fails like during an outage.
	URL string
	// Username and Password are used for basic authentication if Username is set.
	Username, Password string
	// Register lets [Client.Framing] register the schemas that a subject lacks.
	Register bool
	// Section is the section of the settings that errors name, such as "foreign_registry".
	Section string
}

// Client is the client of a schema registry. It is safe for concurrent use.
type Client struct {
	cfg Config
	api *sr.Client

	// mu guards the caches, and is not held during requests.
	mu       sync.Mutex
	decoders map[decoderKey]compiledDecoder
	framings map[framingKey][]byte
}

// requestTimeout limits each request to the registry.
const requestTimeout = 5 * time.Second

var errNoURL = errors.New("no registry is configured; set foreign_registry.url")

// NewClient returns a client without connecting to the registry. Errors wrap event.ErrConfig.
func NewClient(cfg Config) (*Client, error) {
	if parsed, err := url.Parse(cfg.URL); err != nil || parsed.User != nil || parsed.RawQuery != "" {
		return nil, fmt.Errorf("%w: the URL of the schema registry must have no password or query, because errors "+
			"and records show the URL; use %[2]s.username and %[2]s.password", event.ErrConfig, cfg.Section)
	}

	httpClient := &http.Client{Transport: httppool.Default(), Timeout: requestTimeout}
	options := []sr.ClientOpt{sr.UserAgent("cqrsflow"), sr.HTTPClient(httpClient)}
	if cfg.Username != "" {
		options = append(options, sr.BasicAuth(cfg.Username, cfg.Password))
	}
	if cfg.URL == "" {
		options = append(options, sr.PreReq(func(*http.Request) error { return errNoURL }))
	} else {
		options = append(options, sr.URLs(cfg.URL))
	}

	api, err := sr.NewClient(options...)
	if err != nil {
		return nil, fmt.Errorf("%w: schema registry: %w", event.ErrConfig, err)
	}

	return &Client{
		cfg:      cfg,
		api:      api,
		decoders: map[decoderKey]compiledDecoder{},
		framings: map[framingKey][]byte{},
	}, nil
}

// isNotFound reports whether the registry itself says that it lacks a subject, a version or a schema. The status 404
// alone is not enough, because a proxy or a wrong URL causes that status for every request.
func isNotFound(err error) bool {
	response, ok := errors.AsType[*sr.ResponseError](err)
	codes := []int{sr.ErrSubjectNotFound.Code, sr.ErrVersionNotFound.Code, sr.ErrSchemaNotFound.Code}
	return ok && response.StatusCode == http.StatusNotFound && slices.Contains(codes, response.ErrorCode)
}

// unavailable returns the error for a failed request. Even a rejected request counts as an outage, because wrong
// credentials or a wrong URL say nothing about a record.
func (c *Client) unavailable(action string, err error) error {
	if errors.Is(err, errNoURL) {
		err = errNoURL
	} else if response, ok := errors.AsType[*sr.ResponseError](err); ok {
		err = &responseError{text: c.describeResponse(response), status: response.StatusCode}
	}

	return fmt.Errorf("%w: schema registry: %s: %w", event.ErrUnavailable, action, err)
}

type responseError struct {
	text   string
	status int
}

func (e *responseError) Error() string { return e.text }

// IsRejection reports whether the registry has rejected a request, so that only other settings would help.
func IsRejection(err error) bool {
	response, ok := errors.AsType[*responseError](err)
	if !ok || response.status == http.StatusRequestTimeout || response.status == http.StatusTooManyRequests {
		return false
	}

	return response.status >= http.StatusBadRequest && response.status < http.StatusInternalServerError
}

// describeResponse omits the raw body, which can be a whole page of a proxy.
func (c *Client) describeResponse(response *sr.ResponseError) string {
	status := fmt.Sprintf("%s has responded with the status %d", response.URL, response.StatusCode)
	switch {
	case response.StatusCode == http.StatusUnauthorized, response.StatusCode == http.StatusForbidden:
		return status + fmt.Sprintf("; check %s.username, %[1]s.password and the permissions of that user",
			c.cfg.Section)
	case response.StatusCode == http.StatusNotFound && !isNotFound(response):
		return status + ", but not like a schema registry; check " + c.cfg.Section + ".url"
	case response.ErrorCode != 0:
		return fmt.Sprintf("%s: %.500s", status, response.Message)
	default:
		return status
	}
}
