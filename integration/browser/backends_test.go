package browser

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// TestBackends puts Express and Django behind the gateway, and the gateway behind an nginx that terminates TLS.
// CQRSFLOW_BACKENDS is the folder into which `.ci/full backends` has installed the packages of testdata/backends.
func TestBackends(t *testing.T) {
	installed := os.Getenv("CQRSFLOW_BACKENDS")
	if installed == "" || os.Getenv("CQRSFLOW_BROWSER") == "" {
		t.Skip("CQRSFLOW_BACKENDS or CQRSFLOW_BROWSER is not set; run .ci/full backends")
	}

	s := startServices(t, installed)
	t.Run("backends see the client's URL", s.testClientsURL)
	t.Run("Django appends a slash", s.testTrailingSlash)
	t.Run("security headers are sent once", s.testSecurityHeaders)
	t.Run("errors pass unchanged", s.testErrors)
	t.Run("the gateway closes idle connections before Node.js does", s.testIdleConnections)
	t.Run("a composite route combines both backends", s.testComposite)
	t.Run("a listed site uses the backends", s.testListedSite)
	t.Run("another site cannot", s.testOtherSite)
	t.Run("a form passes Django's CSRF check", s.testForm)
}

func expect[T comparable](t *testing.T, label string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", label, got, want)
	}
}

func (s *services) testClientsURL(t *testing.T) {
	forged := http.Header{"X-Forwarded-Host": {"evil.example"}, "X-Forwarded-Proto": {"http"}, "X-Api-Key": {"forged"}}
	_, body := s.send(t, "GET", "/library/books/", forged)
	expect(t, "Django", body, fmt.Sprintf(`{"url": "%s/books/"}`, s.url))

	_, body = s.send(t, "GET", "/billing/invoices", forged)
	expect(t, "Express", body,
		fmt.Sprintf(`{"url":"%s/invoices","apiKey":%q,"authorization":"Bearer %s"}`, s.url, apiKey, s.token))
}

func (s *services) testTrailingSlash(t *testing.T) {
	resp, _ := s.send(t, "GET", "/library/books?page=2", nil)
	expect(t, "status", resp.StatusCode, http.StatusOK)
	expect(t, "URL after the redirect", resp.Request.URL.String(), s.url+"/library/books/?page=2")
}

func (s *services) testSecurityHeaders(t *testing.T) {
	resp, _ := s.send(t, "GET", "/library/books/", nil)
	for _, name := range []string{"Strict-Transport-Security", "X-Content-Type-Options", "Referrer-Policy", "Vary"} {
		expect(t, "lines of "+name, len(resp.Header[name]), 1)
	}
}

func (s *services) testErrors(t *testing.T) {
	for calls := 1; calls <= 2; calls++ {
		resp, body := s.send(t, "GET", "/billing/busy", nil)
		expect(t, "status", resp.StatusCode, http.StatusServiceUnavailable)
		expect(t, "Retry-After", resp.Header.Get("Retry-After"), "120")
		expect(t, "body", body, fmt.Sprintf(`{"error":"busy","calls":%d}`, calls))
	}

	resp, body := s.send(t, "GET", "/library/broken/", nil)
	expect(t, "status of Django", resp.StatusCode, http.StatusInternalServerError)
	expect(t, "has Django's page", strings.Contains(body, "Server Error (500)"), true)
}

func (s *services) testIdleConnections(t *testing.T) {
	resp, _ := s.send(t, "POST", "/billing/payments", nil)
	expect(t, "status", resp.StatusCode, http.StatusCreated)

	_, closer := s.send(t, "GET", "/billing/payments/closer", nil)
	expect(t, "the side that has closed the connection", closer, "client")
}

func (s *services) testComposite(t *testing.T) {
	_, body := s.send(t, "GET", "/home?limit=1", nil)
	expect(t, "body", body, fmt.Sprintf(`{"cart":null,"books":{"url": "%s/books/?limit=1"}}`, s.url))

	resp, _ := s.send(t, "GET", "/home?offset=1", nil)
	expect(t, "status with an unknown parameter", resp.StatusCode, http.StatusBadRequest)
}

func (s *services) testListedSite(t *testing.T) {
	page := visit(t, s.listedSite)
	expect(t, "cqrsflow", s.fetch(page, "GET", "/v1/orders", `r.status`), "200")
	expect(t, "header of cqrsflow", s.fetch(page, "GET", "/v1/orders", `r.headers.has("Cqrs-Trace-Id")`), "true")
	expect(t, "request header", s.fetch(page, "PUT", "/billing/invoices", `(await r.json()).trace`), "abc-1")
	expect(t, "response header", s.fetch(page, "GET", "/billing/invoices", `r.headers.get("X-Total-Count")`), "7")
	expect(t, "error", s.fetch(page, "GET", "/billing/busy", `r.headers.get("Retry-After")`), "120")
	expect(t, "redirect", s.fetch(page, "GET", "/library/books", `r.url`), s.url+"/library/books/")
	expect(t, "WebSocket", s.chat(page, s.token), "echo: hello")
	expect(t, "WebSocket with an invalid token", s.chat(page, "invalid"), "closed")
}

func (s *services) testOtherSite(t *testing.T) {
	page := visit(t, s.otherSite)
	expect(t, "cqrsflow", s.fetch(page, "GET", "/v1/orders", `r.status`), "blocked")
	expect(t, "Express", s.fetch(page, "GET", "/billing/invoices", `r.status`), "blocked")
	expect(t, "WebSocket", s.chat(page, s.token), "closed")

	// This request needs no preflight, so it reaches Express, whose cors() allows all sites.
	simple := fmt.Sprintf(`fetch("%s/billing/public").then(r => r.text(), () => "blocked")`, s.url)
	expect(t, "a request without a preflight", value[string](page, simple), "blocked")
	expect(t, "the same for a listed site", value[string](visit(t, s.listedSite), simple), "public")
}

func (s *services) testForm(t *testing.T) {
	page := visit(t, s.url+"/library/form/")
	const submit = `fetch("", {method: "POST", body: new FormData(document.forms[0])}).then(r => r.text())`
	expect(t, "response", value[string](page, submit), "saved")
}

// visit opens a URL in a new browser. Unlike open, it tolerates the errors that the browser logs for blocked requests.
func visit(t *testing.T, url string) *tab {
	t.Helper()
	ctx, cancel := chromedp.NewContext(t.Context(), chromedp.WithAllocatorOptions(
		chromedp.NoSandbox, chromedp.IgnoreCertErrors, chromedp.ExecPath(os.Getenv("CQRSFLOW_BROWSER"))))
	t.Cleanup(cancel)
	// The first call starts the browser, which must outlive the timeouts of later calls.
	if err := chromedp.Do(ctx, chromedp.Navigate(url)); err != nil {
		t.Fatal(err)
	}

	return &tab{t: t, ctx: ctx}
}

// fetch sends a request with the token and with tracing headers from a page. It returns the value of a JavaScript
// expression about the response r, or "blocked" if the browser withholds the response.
func (s *services) fetch(page *tab, method, path, expression string) string {
	page.t.Helper()
	return value[string](page, fmt.Sprintf(`fetch(%q, {
		method: %q,
		headers: {"Authorization": "Bearer %s", "Baggage": "release=1", "Sentry-Trace": "abc-1"},
	}).then(async r => String(%s), () => "blocked")`, s.url+path, method, s.token, expression))
}

// chat sends a message over a WebSocket from a page. It returns the reply, or "closed".
func (s *services) chat(page *tab, token string) string {
	page.t.Helper()
	return value[string](page, fmt.Sprintf(`new Promise(resolve => {
		const socket = new WebSocket(%q, ["cqrsflow.bearer", %q]);
		socket.onopen = () => socket.send("hello");
		socket.onmessage = e => resolve(e.data);
		socket.onclose = () => resolve("closed");
	})`, strings.Replace(s.url, "https:", "wss:", 1)+"/billing/chat", token))
}
