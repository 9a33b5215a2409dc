package subcommand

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
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Client calls one of cqrsflow's HTTP servers. setting is the key of the setting with its address.
type Client struct {
	Base    string
	setting string
	token   string
}

// Problem is an RFC 9457 answer.
type Problem httpproblem.Problem

// Error includes the invalid fields, if the answer has them, and the path if the status is 404.
func (p *Problem) Error() string {
	text := cmp.Or(p.Detail, p.Title)
	if len(p.Errors) > 0 {
		fields := make([]string, len(p.Errors))
		for i, e := range p.Errors {
			fields[i] = e.Message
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

// MaxResponseBytes is the maximum size of an answer that is read.
const MaxResponseBytes = 64 << 20

// Post sends a JSON body.
func (c Client) Post(ctx context.Context, path string, in, out any) error {
	b, err := json.Marshal(in)
	if err != nil {
		return err
	}

	return c.Send(ctx, http.MethodPost, path, nil, http.Header{"Content-Type": {"application/json"}}, b, out)
}

// Call sends a request without a body.
func (c Client) Call(ctx context.Context, method, path string, query url.Values, header http.Header, out any) error {
	return c.Send(ctx, method, path, query, header, nil, out)
}

// Send sends a request and decodes the JSON answer into out, unless out is nil. If out is an io.Writer, it gets the
// answer as it is. If the server refuses the request, the error is a *Problem. If it does not answer, the error wraps
// event.ErrUnavailable and names the setting to check.
func (c Client) Send(
	ctx context.Context,
	method, path string,
	query url.Values,
	header http.Header,
	body []byte,
	out any,
) error {
	ctx, cancel := context.WithTimeout(ctx, 90*time.Second) // the API waits for 60 s at most
	defer cancel()
	u := strings.TrimRight(c.Base, "/") + path
	if len(query) > 0 {
		u += "?" + query.Encode()
	}

	r, err := http.NewRequestWithContext(ctx, method, u, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if header != nil {
		r.Header = header.Clone()
	}

	if tenant := principal.Tenant(ctx); tenant != "" {
		r.Header.Set(api.TenantHeader, tenant)
	}
	if c.token != "" {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		if errors.Is(err, context.Canceled) {
			return err
		}

		return fmt.Errorf("%w: %w; check the setting %s", event.ErrUnavailable, secret.RedactError(err),
			config.Name(c.setting))
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, MaxResponseBytes))
	if err != nil {
		return fmt.Errorf("%w: %s %s: %w", event.ErrUnavailable, method, path, err)
	}

	if resp.StatusCode >= 400 {
		p := &Problem{}
		if json.Unmarshal(answer, p) != nil || p.Code == "" {
			return fmt.Errorf("%s %s returned %s: check that %s is a process with the required role",
				method, secret.RedactURL(u), resp.Status, config.Name(c.setting))
		}

		if resp.StatusCode == http.StatusUnauthorized {
			return fmt.Errorf("%w; check the setting %s", p, config.Name("token"))
		}

		return p
	}

	if out == nil {
		return nil
	}

	if raw, ok := out.(io.Writer); ok { // it is not a single JSON value
		_, err := raw.Write(answer)
		return err
	}

	if err := json.Unmarshal(answer, out); err != nil {
		return fmt.Errorf("%s %s: unexpected JSON in the response: %w", method, secret.RedactURL(u), err)
	}

	return nil
}

// OpsFlags are the flags of commands that call a process's operations port.
type OpsFlags struct {
	OutputFlags
	Settings Settings `embed:""`
}

// Ops returns a client for the operations port. The process must have the projection's store, or, for reactors, the
// role api or react.
func (f *OpsFlags) Ops(e *Env, what string) (Client, error) {
	s, err := f.Settings.Find(e, what, "ops.url", "token")
	if err != nil {
		return Client{}, err
	}

	return Ops(s), nil
}

// API returns a client for the HTTP API.
func API(s *config.Settings) Client {
	return Client{Base: s.Client.Server, setting: "server", token: s.Client.Token}
}

// Ops returns a client for the operations port.
func Ops(s *config.Settings) Client {
	return Client{Base: s.Client.OpsURL, setting: "ops.url", token: s.Client.Token}
}

// AllPages returns the items of all pages of a list, which may be empty but not nil. query has the parameters of the
// first page.
func AllPages[T any](ctx context.Context, c Client, path string, query url.Values) ([]T, error) {
	for all := []T{}; ; {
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
