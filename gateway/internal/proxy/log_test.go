package proxy_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
)

// A request is one line of the log, whatever it contains. The line has no secrets: no query, no body and no
// credentials.
func TestLog(t *testing.T) {
	for name, handler := range map[string]func(*logBuffer) slog.Handler{
		"json": func(l *logBuffer) slog.Handler { return slog.NewJSONHandler(l, nil) },
		"text": func(l *logBuffer) slog.Handler { return slog.NewTextHandler(l, nil) },
	} {
		out := &logBuffer{}
		f := newFixture(t, func(c *proxy.Config) {
			c.Table = tableTo(startBackend(t, echo))
			c.Logger = slog.New(handler(out))
		})
		f.send("POST", "/a%20level=ERROR%20msg=forged?token=s3cret&password=s3cret", `{"password":"s3cret"}`,
			"Authorization", "Bearer s3cret", "Cookie", "s3cret", "X-Request-Id", "r-1")
		f.send("GET", "/a%0d%0a%7b%22msg%22:%22forged%22%7d", "")
		f.send("GET", "/"+strings.Repeat("x", 5000), "")
		out.waitForLine(t, "r-1", "/a level=ERROR msg=forged", "200", "127.0.0.1", "POST")
		out.waitForLine(t, "400", "malformed_request")
		out.waitForLine(t, strings.Repeat("x", 200))
		out.mu.Lock()
		text := out.text.String()
		out.mu.Unlock()
		if strings.Contains(text, "s3cret") {
			t.Errorf("%s: a secret was logged:\n%s", name, text)
		}

		if n := strings.Count(text, "\n"); n != 3 {
			t.Errorf("%s: three requests are %d lines:\n%s", name, n, text)
		}
		if len(text) > 3000 {
			t.Errorf("%s: a path makes a line of any length", name)
		}
	}
}

// The audit log has rejected requests, with the caller, the address and the route, and all requests to routes with
// Audit.
func TestAudit(t *testing.T) {
	audit := &logBuffer{}
	var reported []proxy.Response
	f := newFixture(t, func(c *proxy.Config) {
		c.Audit = slog.New(slog.NewJSONHandler(audit, nil))
		c.OnResponse = func(a proxy.Response) { reported = append(reported, a) }
		ada := user("ada")
		ada.Session = "s-1"
		ada.Factors = []string{"pwd", "otp"}
		c.Authenticator = byToken{"ada": ada, "root": user("root", "admin")}
		c.Backends = []proxy.Backend{
			{Name: "one", Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {})},
		}
		c.Table.Routes = []proxy.Route{
			{
				Methods: []string{"POST"},
				Path:    "/users/{id}/lock",
				Backend: "one",
				Roles:   []string{"admin"},
				Audit:   true,
			},
			{Methods: []string{"GET"}, Path: "/orders", Backend: "one"},
		}
	})
	f.send("POST", "/users/u-1/lock", "", "Authorization", "Bearer ada")
	audit.waitForLine(t, `"level":"WARN"`, `"msg":"audit"`, `"status":403`, `"principal":"user:ada"`, `"session":"s-1"`,
		`"factors":"pwd otp"`, `"route":"/users/{id}/lock"`, `"path":"/users/u-1/lock"`, `"address":"127.0.0.1"`,
		`"code":"permission_denied"`)
	f.send("POST", "/users/u-1/lock", "", "Authorization", "Bearer nobody")
	audit.waitForLine(t, `"level":"WARN"`, `"status":401`, `"principal":"anonymous"`, `"code":"unauthenticated"`,
		`"reason":"unauthenticated: `)
	f.send("POST", "/users/u-2/lock", "", "Authorization", "Bearer root")
	audit.waitForLine(t, `"level":"INFO"`, `"status":200`, `"principal":"user:root"`, `"path":"/users/u-2/lock"`)
	f.send("GET", "/orders", "", "Authorization", "Bearer ada")
	f.log.waitForLine(t, `"msg":"request"`, `"path":"/orders"`, `"status":200`)
	audit.mu.Lock()
	defer audit.mu.Unlock()
	if n := strings.Count(audit.text.String(), "\n"); n != 3 {
		t.Errorf("the audit log has %d lines:\n%s", n, audit.text.String())
	}

	if len(reported) < 3 || reported[0].Route != "/users/{id}/lock" || reported[0].Status != 403 ||
		reported[0].Method != "POST" || reported[0].Took > time.Minute {
		t.Errorf("the metrics got %+v", reported)
	}
}
