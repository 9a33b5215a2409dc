package pages

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// deviceCookie is set by the "identity" role. It exempts a device that has logged in before from the throttling that
// starts when an attacker guesses passwords. The console passes the cookie on, so the browser keeps it as if it used
// the API directly.
const deviceCookie = "__Host-cqrsflow-device"

// maxResponse is the maximum number of bytes that are read from a response.
const maxResponse = 16 << 20

func notFound(detail string) *api.Problem {
	return &api.Problem{Status: http.StatusNotFound, Code: "not_found", Title: "Not found", Detail: detail}
}

func badRequest(detail string) *api.Problem {
	return api.CustomProblem(http.StatusBadRequest, api.CodeMalformed, "Invalid request", detail)
}

// get sends a GET request as the logged-in user.
func (c *call) get(path string, out any) error {
	_, err := c.requestAsUser(http.MethodGet, path, nil, out)
	return err
}

// optionalTimeout limits getOptional. It is below the time for which the script waits for a page.
const optionalTimeout = 2 * time.Second

// getOptional is like get, for a part of a page that must not delay the other parts while a server hangs.
func (c *call) getOptional(path string, out any) error {
	if err := c.refreshIfExpiring(); err != nil { // A refresh that is interrupted could lose the new tokens.
		return err
	}

	ctx, cancel := context.WithTimeout(c.r.Context(), optionalTimeout)
	defer cancel()
	original := c.r
	c.r = original.WithContext(ctx)
	defer func() { c.r = original }()

	return c.get(path, out)
}

// requestAsUser sends a request as the logged-in user. It refreshes the tokens if they have expired or are rejected.
// header contains pairs of a name and a value.
func (c *call) requestAsUser(method, path string, in, out any, header ...string) (http.Header, error) {
	if err := c.refreshIfExpiring(); err != nil {
		return nil, err
	}

	for {
		authorized := append(slices.Clone(header), "Authorization", "Bearer "+c.session.Access)
		responseHeader, err := c.request(method, path, in, out, authorized...)
		var rejection *api.Problem
		switch {
		case !errors.As(err, &rejection) || rejection.Code != "unauthenticated":
			return responseHeader, err
		case c.refreshed: // new tokens do not help, because the session has ended
			return responseHeader, fmt.Errorf("%w: %s", errSessionEnded, rejection.Detail)
		}

		// The API rejected the token before it did anything, for example because the user has lost a role. New tokens
		// have the remaining roles.
		if err := c.refresh(); err != nil {
			return responseHeader, err
		}
	}
}

// request sends a request to the API and decodes the response into out. A *[]byte receives the body unchanged. If the
// API returns a problem or does not respond, the error is a *api.Problem.
func (c *call) request(method, path string, in, out any, header ...string) (http.Header, error) {
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}

		body = bytes.NewReader(b)
	}

	req, err := http.NewRequestWithContext(c.r.Context(), method, "http://api.invalid"+path, body)
	if err != nil {
		return nil, badRequest("This address is not valid.")
	}
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}

	for i := 0; i+1 < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}

	if method == http.MethodGet { // read-your-writes applies to a page as it does to a query
		for _, position := range c.r.Header.Values("Cqrs-After") {
			req.Header.Add("Cqrs-After", position)
		}
	}

	c.copyClientInfo(req)
	if c.session != nil && c.session.Custom != nil {
		req = req.WithContext(authn.WithAuthenticated(req.Context(), *c.session.Custom))
	}

	client := c.client
	if file, isDownload := out.(*downloadWriter); isDownload {
		// The browser's speed determines the time.
		client = &http.Client{Transport: inProcess{c.cfg.API, file}, CheckRedirect: client.CheckRedirect}
	}

	resp, err := client.Do(req)
	if err != nil {
		return nil, c.unavailable(req, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return nil, c.unavailable(req, err)
	}

	c.keepDeviceCookie(resp)
	return resp.Header, decode(resp, text, out)
}

// unavailable returns the problem for a missing response. It logs a warning unless the browser has canceled the
// request, which happens often while the user moves the version slider.
func (c *call) unavailable(r *http.Request, err error) *api.Problem {
	if requestErr, ok := errors.AsType[*url.Error](err); ok {
		err = requestErr.Err // The URL contains search words and filter values, which may be personal data.
	}

	if c.r.Context().Err() == nil {
		c.cfg.Logger.Warn("the API does not respond to the console",
			"method", r.Method, "path", r.URL.Path, "error", err)
	}

	return &api.Problem{
		Status: http.StatusBadGateway,
		Code:   "unavailable",
		Title:  "No response",
		Detail: "The API does not respond at the moment. Try again.",
	}
}

// decode stores the body of a successful response in out. For any other response, it returns a *api.Problem.
func decode(resp *http.Response, text []byte, out any) error {
	if resp.StatusCode >= http.StatusMultipleChoices {
		failure := &api.Problem{
			Title:  "No response",
			Detail: "The API returned an unexpected response.",
			Code:   "bad_answer",
		}
		mediaType, _, err := mime.ParseMediaType(resp.Header.Get("Content-Type"))
		if err == nil && mediaType == "application/problem+json" {
			_ = json.Unmarshal(text, failure) // missing fields keep their defaults
		}

		failure.Status = resp.StatusCode
		if wait := resp.Header.Get("Retry-After"); wait != "" && failure.Status == http.StatusTooManyRequests {
			failure.Detail += " Wait " + wait + " s."
		}

		return failure
	}

	switch out := out.(type) {
	case nil, *downloadWriter:
		return nil
	case *[]byte:
		*out = text
		return nil
	}

	if err := json.Unmarshal(text, out); err != nil {
		return fmt.Errorf("decode the response of %s: %w", resp.Request.URL.Path, err)
	}

	return nil
}

// copyClientInfo copies the browser's address and headers to a request, as a proxy does. The API throttles logins by
// address, lists sessions with the name of their browser, and gives new users the browser's language.
func (c *call) copyClientInfo(r *http.Request) {
	r.RemoteAddr = c.r.RemoteAddr
	r.Header.Set("User-Agent", c.r.UserAgent())
	r.Header.Set("Accept-Language", c.r.Header.Get("Accept-Language"))
	if t := c.r.Header.Get("Traceparent"); t != "" {
		r.Header.Set("Traceparent", t)
	}

	if strings.HasPrefix(r.URL.Path, "/v1/auth/") {
		if device, err := c.r.Cookie(deviceCookie); err == nil {
			r.AddCookie(device)
		}
	}
}

// keepDeviceCookie keeps the cookie by which the API recognizes this device, so that it reaches the browser.
func (c *call) keepDeviceCookie(resp *http.Response) {
	for _, cookie := range resp.Cookies() {
		if cookie.Name == deviceCookie {
			c.device = cookie
		}
	}
}

// inProcess sends requests to the API in this process. It does not pass on context values, because only the token or
// the application's custom login may identify the caller.
type inProcess struct {
	http.Handler
	// download gets a response that is a file. It is nil for other requests.
	download *downloadWriter
}

// RoundTrip implements http.RoundTripper. It buffers the whole response, except for a download.
func (t inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(r.Context(), cancel)()
	incoming := r.Clone(ctx)
	if caller, ok := authn.Authenticated(r.Context()); ok {
		incoming = incoming.WithContext(authn.WithAuthenticated(ctx, caller))
	}

	incoming.RequestURI = r.URL.RequestURI()
	incoming.Proto = "HTTP/1.1"
	incoming.ProtoMajor = 1
	incoming.ProtoMinor = 1
	if incoming.Body == nil {
		incoming.Body = http.NoBody
	}

	w := &api.ResponseBuffer{}
	if t.download != nil {
		t.download.ResponseBuffer = w
		t.ServeHTTP(t.download, incoming)
	} else {
		t.ServeHTTP(w, incoming)
	}

	if err := r.Context().Err(); err != nil {
		return nil, err
	}

	return &http.Response{
		Status:        http.StatusText(w.Status),
		StatusCode:    max(w.Status, http.StatusOK),
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        w.Header(),
		Body:          io.NopCloser(&w.Body),
		ContentLength: int64(w.Body.Len()),
		Request:       r,
	}, nil
}
