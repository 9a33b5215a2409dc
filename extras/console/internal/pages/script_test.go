package pages_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/extras/console/internal/pages"
)

// The script requests a version when the slider has stopped moving, refreshes pages whatever has the focus, and says at
// once if the server does not respond.
func TestScript(t *testing.T) {
	node, err := exec.LookPath("node")
	if err != nil {
		t.Skip("node is not installed")
	}

	run := exec.CommandContext(t.Context(), node, "testdata/console.test.js")
	if out, err := run.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// Links that change part of the page have IDs, so that they stay the same elements, and keep the focus.
func TestLinksThatKeepTheFocus(t *testing.T) {
	source, err := os.ReadFile("templates/stream.html")
	if err != nil {
		t.Fatal(err)
	}

	links := regexp.MustCompile(`<a [^>]*data-here[^>]*>`).FindAllString(string(source), -1)
	if len(links) != 9 {
		t.Errorf("there are %d such links", len(links))
	}

	for _, link := range links {
		if !strings.Contains(link, ` id="`) {
			t.Errorf("it has none: %s", link)
		}
	}
}

// If a browser stops waiting, as it does while the slider moves, the API has not failed.
func TestABrowserThatDoesNotWait(t *testing.T) {
	for gone, want := range map[bool]string{true: "", false: "the API does not respond"} {
		var log bytes.Buffer
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		b := newFixture(t, func(c *pages.Config) {
			api := c.API
			c.Logger = slog.New(slog.NewTextHandler(&log, nil))
			c.Timeout = time.Second
			c.API = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/v1/experiments" {
					api.ServeHTTP(w, r)
					return
				}

				if gone {
					leave()
				}

				<-r.Context().Done()
			})
		})
		b.login()
		b.do(httptest.NewRequestWithContext(ctx, http.MethodGet, "/console/experiments", nil))
		if got := log.String(); want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("the browser is gone: %v; the log has %q", gone, got)
		}

		if got := log.String(); strings.Contains(got, "://") {
			t.Errorf("the log has %q, want no URL, because a query can contain personal data", got)
		}
	}
}
