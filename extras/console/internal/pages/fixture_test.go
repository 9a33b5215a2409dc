package pages_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/extras/console/internal/pages"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// fake is the part of the API that the console uses. Responses can be replaced by path. Tokens are at1, at2, … and rt1,
// rt2, …
type fake struct {
	mu sync.Mutex
	// responses are bodies by path, with the status in front if it is not 200: "403 {…}".
	responses map[string]string
	// schemas are further members of the schemas in the OpenAPI document.
	schemas string
	// requests are the received requests in order.
	requests []request
	// issued is the number of the last tokens. dead are access tokens that are no longer valid; ended means that no
	// refresh token is.
	issued int
	dead   map[string]bool
	ended  bool
	mfa    bool
}

type request struct {
	method, path, body string
	header             http.Header
	from               string
}

func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.URL.Path != permissionsPath { // Every page requests it.
		received := request{r.Method, r.URL.RequestURI(), string(body), r.Header.Clone(), r.RemoteAddr}
		f.requests = append(f.requests, received)
	}

	problem := func(status int, code string) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"status":%d,"code":%q,"title":"A title","detail":"What is wrong."}`, status, code)
	}
	tokens := func() {
		f.issued++
		http.SetCookie(w, &http.Cookie{Name: "__Host-cqrsflow-device", Value: "known", Path: "/", Secure: true})
		fmt.Fprintf(w, `{"accessToken":"at%d","tokenType":"Bearer","expiresIn":300,"refreshToken":"rt%[1]d"}`, f.issued)
	}
	var in map[string]string
	_ = json.Unmarshal(body, &in)
	switch path := r.URL.Path; {
	case path == "/openapi.json":
		doc, _ := os.ReadFile("../../../../docs/openapi.json")
		if more := f.responses[path]; more != "" {
			doc = bytes.Replace(doc, []byte(`"paths": {`), []byte(`"paths": {`+more+`,`), 1)
		}

		if f.schemas != "" {
			doc = bytes.Replace(doc, []byte(`"schemas": {`), []byte(`"schemas": {`+f.schemas+`,`), 1)
		}

		_, _ = w.Write(doc)
	case path == "/v1/auth/login" && in["password"] != "right":
		problem(401, "invalid_credentials")
	case path == "/v1/auth/login" && f.mfa:
		fmt.Fprint(w, `{"mfaRequired":true,"challenge":"the-challenge","methods":["totp"]}`)
	case path == "/v1/auth/mfa" && (in["challenge"] != "the-challenge" || in["code"] != "123456"):
		problem(401, "invalid_credentials")
	case path == "/v1/auth/login", path == "/v1/auth/mfa":
		tokens()
	case path == "/v1/auth/refresh" && (f.ended || !strings.HasPrefix(in["refreshToken"], "rt")):
		problem(401, "refresh_token_invalid")
	case path == "/v1/auth/refresh":
		tokens()
	case f.responses[path] != "" && strings.HasPrefix(path, "/v1/auth/") && r.Header.Get("Authorization") == "":
		reply(w, f.responses[path])
	case f.dead[r.Header.Get("Authorization")], !strings.HasPrefix(r.Header.Get("Authorization"), "Bearer at"):
		problem(401, "unauthenticated")
	case path == "/v1/me" && f.responses[path] == "":
		fmt.Fprint(w, `{"id":"u-1","name":"Ada","email":"ada@example.org","roles":["admin"]}`)
	default:
		response, ok := f.responses[r.URL.RequestURI()]
		if !ok {
			response, ok = f.responses[path]
		}

		if !ok {
			problem(404, "not_found")
			return
		}

		reply(w, response)
	}
}

func reply(w http.ResponseWriter, response string) {
	if status, rest, ok := strings.Cut(response, " "); ok && len(status) == 3 {
		w.Header().Set("Content-Type", "application/problem+json")
		n, _ := strconv.Atoi(status) // the tests write only numbers
		w.WriteHeader(n)
		response = rest
	}

	_, _ = io.WriteString(w, response)
}

// paths returns the requests since the last call.
func (f *fake) paths() []request {
	f.mu.Lock()
	defer f.mu.Unlock()
	requests := f.requests
	f.requests = nil
	return requests
}

// fixture is a console in front of a fake API, and a browser that keeps its cookies.
type fixture struct {
	t       *testing.T
	api     *fake
	console *pages.Console
	cookies map[string]*http.Cookie
	now     time.Time
}

var testKeys = secret.Generate("a")

func newFixture(t *testing.T, change ...func(*pages.Config)) *fixture {
	t.Helper()
	b := &fixture{
		t:       t,
		api:     &fake{responses: map[string]string{}, dead: map[string]bool{}},
		cookies: map[string]*http.Cookie{},
		now:     time.Unix(1_800_000_000, 0),
	}
	cfg := pages.Config{
		API:    b.api,
		Keys:   testKeys,
		Now:    func() time.Time { return b.now },
		Logger: slog.New(slog.DiscardHandler),
	}
	for _, c := range change {
		c(&cfg)
	}

	var err error
	if b.console, err = pages.New(cfg); err != nil {
		t.Fatal(err)
	}

	return b
}

type page struct {
	status int
	header http.Header
	body   string
}

// to returns where a page redirects the browser.
func (p page) to() string { return p.header.Get("Location") }

func (b *fixture) do(r *http.Request) page {
	b.t.Helper()
	for _, c := range b.cookies {
		r.AddCookie(c)
	}

	w := httptest.NewRecorder()
	b.console.ServeHTTP(w, r)
	for _, c := range w.Result().Cookies() {
		b.cookies[c.Name] = c
		if c.MaxAge < 0 {
			delete(b.cookies, c.Name)
		}
	}

	return page{w.Code, w.Header(), w.Body.String()}
}

func (b *fixture) get(path string) page {
	b.t.Helper()
	return b.do(httptest.NewRequest(http.MethodGet, path, nil))
}

func (b *fixture) post(path string, form url.Values, header ...string) page {
	b.t.Helper()
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i+1 < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}

	return b.do(r)
}

// login logs in, and discards the requests that this took.
func (b *fixture) login() {
	b.t.Helper()
	if p := b.post("/console/login", url.Values{
		"email":    {"ada@example.org"},
		"password": {"right"},
	}); p.status != http.StatusSeeOther {
		b.t.Fatalf("login: %+v", p)
	}

	b.api.paths()
}

const sessionCookie = "__Host-cqrsflow-console"

const permissionsPath = "/v1/principal/permissions"

// open is like get, but follows redirects.
func (b *fixture) open(path string) page {
	b.t.Helper()
	p := b.get(path)
	for p.to() != "" {
		p = b.get(p.to())
	}

	return p
}
