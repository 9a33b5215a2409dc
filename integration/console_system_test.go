//go:build integration || full

package integration_test

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// consoleSystem is the shop on servers of its own, with an administrator who is logged in to the console. It sends each
// request to the next process, like a load balancer.
type consoleSystem struct {
	*harness.System
	t               *testing.T
	kafka, postgres io.Closer
	// fronts are the processes with the console.
	fronts   []*harness.Role
	requests int
	cookies  map[string]*http.Cookie
}

func newConsoleSystem(t *testing.T, fronts int) *consoleSystem {
	t.Parallel()
	harness.Binary(t)
	kafka, postgres := harness.StartEmbeddedServers(t)
	s := &consoleSystem{t: t, kafka: kafka, postgres: postgres, cookies: map[string]*http.Cookie{}}
	settings := append(harness.NewIdentity(t).Settings,
		"CQRSFLOW_POSTGRES_URL="+postgres.URL(),
		"CQRSFLOW_PARTITIONS=2",
		"CQRSFLOW_CONSOLE_KEYS="+secret.GenerateText("a"),
		"CQRSFLOW_IDENTITY_SECOND_FACTOR=false")
	s.System = harness.NewSystem(t, harness.Servers{Brokers: kafka.Addr()}, settings...)
	s.Serve(t, "command,project,react,api").AwaitReady(t)
	for range fronts {
		api, ops := harness.FreeAddr(t), harness.FreeAddr(t)
		process := harness.Start(t, "front", s.Settings,
			"serve", "--roles", "gateway,api,identity", "--http", api, "--ops", ops, "--data", t.TempDir())
		front := &harness.Role{API: "http://" + api, Ops: "http://" + ops, Process: process}
		front.AwaitReady(t)
		s.fronts = append(s.fronts, front)
	}

	s.createUser("admin@example.org", "Root", "admin")
	s.submit(s.open("/console/login"), `action="/console/login`, "email", "admin@example.org", "password", ownPassword)
	return s
}

// createUser returns the ID of a new user.
func (s *consoleSystem) createUser(email, name, role string) string {
	created := harness.Run(s.t, s.Settings, ownPassword, "user", "create", email, "--name", name, "--roles", role,
		"--password-stdin", "--ops-url", s.fronts[0].Ops)
	require.Zero(s.t, created.Code, created)
	return regexp.MustCompile(`[0-9a-f-]{36}`).FindString(created.Stdout + created.Stderr)
}

// command sends a command that must be accepted, and waits for the read models.
func (s *consoleSystem) command(path, body string) {
	s.t.Helper()
	response := s.Do(s.t, http.MethodPost, "/v1/"+path, body, "Cqrs-Wait-For: sql, history")
	require.Equal(s.t, http.StatusOK, response.Status, response)
}

// consolePage is a page of the console, after all redirects.
type consolePage struct {
	status        int
	address, html string
}

var htmlTag = regexp.MustCompile(`<[^>]*>`)

// text returns the words of the page.
func (p consolePage) text() string {
	return strings.Join(strings.Fields(html.UnescapeString(htmlTag.ReplaceAllString(p.html, " "))), " ")
}

func (s *consoleSystem) open(address string) consolePage {
	s.t.Helper()
	return s.request(http.MethodGet, address, nil)
}

var (
	formAction  = regexp.MustCompile(`action="([^"]*)"`)
	hiddenInput = regexp.MustCompile(`<input type="hidden" name="([^"]*)" value="([^"]*)"`)
)

// submit posts the form whose tag contains a text, with its hidden inputs and with pairs of names and values.
func (s *consoleSystem) submit(page consolePage, inTag string, pairs ...string) consolePage {
	s.t.Helper()
	form := regexp.MustCompile(`(?s)<form[^>]*` + regexp.QuoteMeta(inTag) + `.*?</form>`).FindString(page.html)
	require.NotEmpty(s.t, form, "want a form with %s in\n%s", inTag, page.html)

	values := url.Values{}
	for _, input := range hiddenInput.FindAllStringSubmatch(form, -1) {
		values.Add(input[1], html.UnescapeString(input[2]))
	}

	for i := 0; i < len(pairs); i += 2 {
		values.Add(pairs[i], pairs[i+1])
	}

	return s.request(http.MethodPost, html.UnescapeString(formAction.FindStringSubmatch(form)[1]), values)
}

func (s *consoleSystem) request(method, address string, form url.Values) consolePage {
	s.t.Helper()
	s.requests++
	front := s.fronts[s.requests%len(s.fronts)]
	encoded := strings.NewReader(form.Encode())
	request, err := http.NewRequestWithContext(s.t.Context(), method, front.API+address, encoded)
	require.NoError(s.t, err)
	if method == http.MethodPost {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}

	for _, cookie := range s.cookies { // A cookie jar would send them only over HTTPS.
		request.AddCookie(cookie)
	}

	response, err := http.DefaultTransport.RoundTrip(request)
	require.NoError(s.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(s.t, err)

	for _, cookie := range response.Cookies() {
		s.cookies[cookie.Name] = cookie
		if cookie.MaxAge < 0 {
			delete(s.cookies, cookie.Name)
		}
	}

	if next := response.Header.Get("Location"); next != "" {
		return s.open(next)
	}

	return consolePage{status: response.StatusCode, address: address, html: string(body)}
}

// await returns a page as soon as every process shows a text on it.
func (s *consoleSystem) await(address, text string) (page consolePage) {
	s.t.Helper()
	poll.Eventually(s.t, harness.Timeout, address+" says "+text, func() error {
		for range s.fronts {
			if page = s.open(address); !strings.Contains(page.text(), text) {
				return fmt.Errorf("it says %s", page.text())
			}
		}

		return nil
	})
	return page
}

// pause pauses a consumer on its page, and returns that page when the consumer has stopped.
func (s *consoleSystem) pause(consumer string) consolePage {
	s.t.Helper()
	page := s.submit(s.await("/console/pipeline/"+consumer, "running"), `id="pause"`, "reason", "a test")
	return s.await(page.address, "The consumer is paused.")
}
