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
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/auth"
)

// deviceCookie is set by the role identity. A device that has logged in before is not slowed down when others guess
// passwords. The console passes the cookie on, so the browser keeps it as if it used the API directly.
const deviceCookie = "__Host-cqrsflow-device"

// maxAnswer is how much of an answer is read, in bytes.
const maxAnswer = 16 << 20

// problem is an error of the API (RFC 9457), or of the console itself.
type problem struct {
	Status  int
	Code    string
	Title   string
	Detail  string
	TraceID string
	Errors  []fieldError
	// These are set if a command was not accepted.
	CommandID string
	Outcome   string
	Version   *int64
	State     json.RawMessage
}

type fieldError struct{ Field, Message string }

func (p *problem) Error() string { return p.Code + ": " + p.Detail }

// Lines returns the state in which the command was refused.
func (p *problem) Lines() []line { return plainLines(parseTree(p.State).without("id", "version")) }

func notFound(detail string) *problem {
	return &problem{Status: http.StatusNotFound, Code: "not_found", Title: "Not found", Detail: detail}
}

func badRequest(detail string) *problem {
	return &problem{Status: http.StatusBadRequest, Code: "malformed_request", Title: "Invalid request", Detail: detail}
}

// get sends a GET request as the logged-in user.
func (c *call) get(path string, out any) error {
	_, err := c.as(http.MethodGet, path, nil, out)
	return err
}

// as sends a request as the logged-in user. It gets new tokens if the old ones have expired or are refused. header has
// pairs of a name and a value.
func (c *call) as(method, path string, in, out any, header ...string) (http.Header, error) {
	if err := c.fresh(); err != nil {
		return nil, err
	}

	for {
		h, err := c.ask(method, path, in, out,
			append(slices.Clone(header), "Authorization", "Bearer "+c.session.Access)...)
		var p *problem
		switch {
		case !errors.As(err, &p) || p.Code != "unauthenticated":
			return h, err
		case c.refreshed: // new tokens do not help, because the session has ended
			return h, errSessionEnded
		}

		// The API refused the token before it did anything, for example because the user has lost a role. New tokens
		// have the remaining roles.
		if err := c.refresh(); err != nil {
			return h, err
		}
	}
}

// ask sends a request and decodes the answer into out; a *[]byte gets the body unchanged. If the API returns a problem
// or does not answer, the error is a *problem.
func (c *call) ask(method, path string, in, out any, header ...string) (http.Header, error) {
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}

		body = bytes.NewReader(b)
	}

	r, err := http.NewRequestWithContext(c.r.Context(), method, "http://api.invalid"+path, body)
	if err != nil {
		return nil, badRequest("This address is not valid.")
	}
	if in != nil {
		r.Header.Set("Content-Type", "application/json")
	}

	for i := 0; i+1 < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}

	if method == http.MethodGet { // read-your-writes applies to a page as it does to a query
		for _, position := range c.r.Header.Values("Cqrs-After") {
			r.Header.Add("Cqrs-After", position)
		}
	}

	c.introduce(r)
	if c.session != nil && c.session.Own != nil {
		r = r.WithContext(auth.WithAuthenticated(r.Context(), *c.session.Own))
	}

	resp, err := c.client.Do(r)
	if err != nil {
		return nil, c.unanswered(r, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return nil, c.unanswered(r, err)
	}

	c.remembered(resp)
	return resp.Header, decode(resp, text, out)
}

// unanswered returns the problem for a missing answer. It logs a warning, unless the browser has stopped waiting, as it
// does all the time while the slider for versions moves.
func (c *call) unanswered(r *http.Request, err error) *problem {
	if c.r.Context().Err() == nil {
		c.cfg.Logger.Warn("the API does not answer the console", "method", r.Method, "path", r.URL.Path, "error", err)
	}

	return &problem{
		Status: http.StatusBadGateway,
		Code:   "unavailable",
		Title:  "No answer",
		Detail: "The API does not answer at the moment. Try again.",
	}
}

func decode(resp *http.Response, text []byte, out any) error {
	if resp.StatusCode >= http.StatusMultipleChoices {
		p := &problem{Title: "No answer", Detail: "The API returned an unexpected answer.", Code: "bad_answer"}
		if t, _, err := mime.ParseMediaType(resp.Header.Get("Content-Type")); err == nil &&
			t == "application/problem+json" {
			_ = json.Unmarshal(text, p) // what it lacks stays as it is
		}

		p.Status = resp.StatusCode
		if wait := resp.Header.Get("Retry-After"); wait != "" && p.Status == http.StatusTooManyRequests {
			p.Detail += " Wait " + wait + " s."
		}

		return p
	}

	switch out := out.(type) {
	case nil:
		return nil
	case *[]byte:
		*out = text
		return nil
	}

	if err := json.Unmarshal(text, out); err != nil {
		return fmt.Errorf("decode the answer of %s: %w", resp.Request.URL.Path, err)
	}

	return nil
}

// introduce tells the API which browser a request comes from, as a proxy does. Logins are slowed down by address, and
// sessions are listed with the name of their browser.
func (c *call) introduce(r *http.Request) {
	r.RemoteAddr = c.r.RemoteAddr
	r.Header.Set("User-Agent", c.r.UserAgent())
	if t := c.r.Header.Get("Traceparent"); t != "" {
		r.Header.Set("Traceparent", t)
	}

	if strings.HasPrefix(r.URL.Path, "/v1/auth/") {
		if device, err := c.r.Cookie(deviceCookie); err == nil {
			r.AddCookie(device)
		}
	}
}

// remembered keeps the cookie by which the API recognizes this device, so that it reaches the browser.
func (c *call) remembered(resp *http.Response) {
	for _, cookie := range resp.Cookies() {
		if cookie.Name == deviceCookie {
			c.device = cookie
		}
	}
}

// inProcess sends requests to the API in this process. The values in their context are not passed on, because only the
// token identifies the caller, or the program's own login.
type inProcess struct{ http.Handler }

// RoundTrip returns when the answer is complete.
func (t inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(r.Context(), cancel)()
	in := r.Clone(ctx)
	if who, ok := auth.Authenticated(r.Context()); ok {
		in = in.WithContext(auth.WithAuthenticated(ctx, who))
	}

	in.RequestURI = r.URL.RequestURI()
	in.Proto = "HTTP/1.1"
	in.ProtoMajor = 1
	in.ProtoMinor = 1
	if in.Body == nil {
		in.Body = http.NoBody
	}

	w := &recorder{header: http.Header{}}
	t.ServeHTTP(w, in)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}

	return &http.Response{
		Status:        http.StatusText(w.status),
		StatusCode:    max(w.status, http.StatusOK),
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        w.header,
		Body:          io.NopCloser(&w.body),
		ContentLength: int64(w.body.Len()),
		Request:       r,
	}, nil
}

// recorder stores an answer.
type recorder struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (w *recorder) Header() http.Header { return w.header }

func (w *recorder) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
	}
}

func (w *recorder) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(b)
}
