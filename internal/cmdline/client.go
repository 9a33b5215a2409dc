package cmdline

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Client calls one of cqrsflow's HTTP servers. API and Ops create clients. A Client is safe for concurrent use.
type Client struct {
	// Base is the base URL of the server.
	Base string
	// setting is the key of the setting that contains Base. Error messages name it.
	setting string
	// token is the value of the setting tokenSetting. If there is a login, its token is used instead.
	token, tokenSetting string
	login               *Login
	// by is the claimed author of changes, or "".
	by string
}

// Refusal is the problem with which a server has responded, with a text for the terminal.
type Refusal struct{ api.Problem }

// Error includes the invalid fields, if the response lists any, and the path if the status is 404.
func (p *Refusal) Error() string {
	text := cmp.Or(p.Detail, p.Title)
	if len(p.Errors) > 0 {
		fields := make([]string, len(p.Errors))
		for i, e := range p.Errors {
			fields[i] = e.Message
			// Add the name of the field unless the message already begins with it.
			if !strings.HasPrefix(e.Message, "the "+e.Field+" ") {
				fields[i] = e.Field + " " + e.Message
			}
		}

		text = strings.Join(fields, "; ")
	}

	if p.Status == http.StatusNotFound && p.Instance != "" {
		text = p.Instance + ": " + text
	}

	return fmt.Sprintf("%s (%s)", text, p.Code)
}

// MaxResponseBytes is the maximum number of bytes that are read from a response body.
const MaxResponseBytes = 64 << 20

// requestTimeout limits each request. It exceeds 60 s, the longest time for which the API waits before it responds.
const requestTimeout = 90 * time.Second

// Post sends request as a JSON body. Send describes the result parameter and the errors.
func (c Client) Post(ctx context.Context, path string, request, result any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}

	return c.Send(ctx, http.MethodPost, path, nil, http.Header{"Content-Type": {"application/json"}}, body, result)
}

// Exchange implements operatorapi.Client. Send describes the errors.
func (c Client) Exchange(ctx context.Context, method, target string, body, result any) error {
	if body != nil {
		return c.Post(ctx, target, body, result)
	}

	return c.Call(ctx, method, target, nil, nil, result)
}

// Call sends a request without a body. Send describes the result parameter and the errors.
func (c Client) Call(ctx context.Context, method, path string, query url.Values, header http.Header, result any) error {
	return c.Send(ctx, method, path, query, header, nil, result)
}

// Send sends a request and decodes the JSON response into result, unless result is nil. If result is an io.Writer, Send
// copies the response body to it instead.
//
// If the server rejects the request, the error is a *Refusal. If the server does not respond, the error wraps
// event.ErrUnavailable and names the setting to check.
func (c Client) Send(
	ctx context.Context,
	method, path string,
	query url.Values,
	header http.Header,
	body []byte,
	result any,
) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	target := strings.TrimRight(c.Base, "/") + path
	if len(query) > 0 {
		target += "?" + query.Encode()
	}

	req, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if header != nil {
		req.Header = header.Clone()
	}

	if tenant := principal.Tenant(ctx); tenant != "" {
		req.Header.Set(access.TenantHeader, tenant)
	}
	if err := c.identify(ctx, req.Header); err != nil {
		return err
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		if errors.Is(err, context.Canceled) {
			return err
		}
		if ctx.Err() != nil && method != http.MethodGet {
			return fmt.Errorf("%w: %w; the request may have taken effect",
				event.ErrOutcomeUnknown, secret.RedactError(err))
		}

		return fmt.Errorf("%w: %w; check the setting %s", event.ErrUnavailable, secret.RedactError(err),
			config.Name(c.setting))
	}
	defer resp.Body.Close()
	respBody, err := io.ReadAll(io.LimitReader(resp.Body, MaxResponseBytes))
	if err != nil {
		return fmt.Errorf("%w: %s %s: %w", event.ErrUnavailable, method, path, err)
	}

	if resp.StatusCode >= http.StatusBadRequest {
		problem := &Refusal{}
		if json.Unmarshal(respBody, problem) != nil || problem.Code == "" {
			return fmt.Errorf("%s %s returned %s: check that %s is a process with the required role",
				method, secret.RedactURL(target), resp.Status, config.Name(c.setting))
		}

		if resp.StatusCode == http.StatusUnauthorized {
			return c.explainUnauthorized(problem)
		}

		return problem
	}

	if result == nil {
		return nil
	}

	if raw, ok := result.(io.Writer); ok { // The body need not be a single JSON value.
		_, err := raw.Write(respBody)
		return err
	}

	if err := json.Unmarshal(respBody, result); err != nil {
		return fmt.Errorf("%s %s: unexpected JSON in the response: %w", method, secret.RedactURL(target), err)
	}

	return nil
}

// identify adds the token and the claimed author to a request.
func (c Client) identify(ctx context.Context, header http.Header) (err error) {
	token := c.token
	if c.login != nil {
		if token, err = c.login.accessToken(ctx); err != nil {
			return err
		}
	}

	if token != "" {
		header.Set("Authorization", "Bearer "+token)
	}
	if c.by != "" {
		header.Set(jobs.AuthorHeader, c.by)
	}

	return nil
}

func (c Client) explainUnauthorized(problem *Refusal) error {
	switch {
	case c.login != nil:
		return fmt.Errorf("%w; %s", problem, loginHint)
	case c.tokenSetting != "":
		return fmt.Errorf("%w; check the setting %s", problem, config.Name(c.tokenSetting))
	default:
		return problem
	}
}

// OpsFlags are the flags of subcommands that call a process's operations port.
type OpsFlags struct {
	OutputFlags
	Settings Settings `embed:""`
}

// Ops returns a client for the operations port. subcommandName is used in error messages.
func (f *OpsFlags) Ops(env *Env, subcommandName string) (Client, error) {
	settings, err := f.Settings.Find(env, subcommandName, "ops.url", "token")
	if err != nil {
		return Client{}, err
	}

	return Ops(settings), nil
}

// API returns a client for the HTTP API.
func API(s *config.Settings) Client {
	return operatorClient(s, s.Client.Server, "server")
}

// Ops returns a client for the operations port.
func Ops(s *config.Settings) Client {
	return operatorClient(s, s.Client.OpsURL, "ops.url")
}

func operatorClient(s *config.Settings, base, setting string) Client {
	return Client{Base: base, setting: setting, token: s.Client.Token, tokenSetting: "token", by: s.Operator.By}
}

// AllPages returns the items of all pages of a list. The result is never nil on success. The query argument contains
// the parameters for the first page, and AllPages adds the cursor to it.
func AllPages[T any](ctx context.Context, c Client, path string, query url.Values) ([]T, error) {
	all := []T{}
	for {
		var page struct {
			Items  []T    `json:"items"`
			Cursor string `json:"cursor"`
		}
		if err := c.Call(ctx, http.MethodGet, path, query, nil, &page); err != nil {
			return nil, err
		}

		all = append(all, page.Items...)
		if page.Cursor == "" {
			return all, nil
		}

		query.Set("cursor", page.Cursor)
	}
}
