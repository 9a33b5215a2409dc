//go:build integration || full

package integration_test

import (
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// A user of a real Keycloak places an order in the console, and another with an access token. After the user loses
// their role in Keycloak, a request with a new token is rejected. docs/examples/keycloak/run.sh runs both servers.
//
// CQRSFLOW_SERVERS is a folder with a program keycloak.sh, which runs Keycloak on a port.
func TestKeycloak(t *testing.T) {
	servers := os.Getenv("CQRSFLOW_SERVERS")
	if servers == "" {
		t.Skip("CQRSFLOW_SERVERS is not set: it names a folder with keycloak.sh, which runs Keycloak on the port " +
			"that it is given")
	}

	k := runKeycloak(t, filepath.Join(servers, "keycloak.sh"))

	b := &browser{t: t, cookies: map[string]map[string]string{}}
	page := b.get(
		k.api + "/console/with/keycloak?next=" + url.QueryEscape("/console/send?aggregate=order&command=place"))
	action := regexp.MustCompile(`action="([^"]+)"`).FindStringSubmatch(page)
	if action == nil {
		t.Fatalf("Keycloak shows no login form:\n%s", page)
	}

	page = b.post(html.UnescapeString(action[1]), url.Values{"username": {"ada"}, "password": {"ada"}})
	if !strings.Contains(page, "Ada Example") || !strings.Contains(page, "Send place") {
		t.Fatalf("after the login:\n%s", page)
	}

	me := k.me()
	form := url.Values{
		"aggregate":               {"order"},
		"command":                 {"place"},
		"id":                      {"o-console"},
		"expected":                {"0"},
		"customer":                {me.ID},
		"lines[0].sku":            {"cd"},
		"lines[0].quantity":       {"1"},
		"lines[0].total.amount":   {"11.77"},
		"lines[0].total.currency": {"USD"},
	}
	page = b.post(k.api+"/console/send", form)
	if !strings.Contains(page, "Accepted") {
		t.Errorf("an order in the console:\n%s", page)
	}

	order := fmt.Sprintf(
		`{"customer":%q,"lines":[{"sku":"cd","quantity":1,"total":{"amount":"11.77","currency":"USD"}}]}`, me.ID)
	if status, response := k.call(http.MethodPost, "/v1/orders/o-curl/place", order,
		k.token("ada")); status != http.StatusOK {
		t.Errorf("an order with a token: %d %s", status, response)
	}

	others := strings.Replace(order, me.ID, "somebody", 1)
	if status, response := k.call(http.MethodPost, "/v1/orders/o-other/place", others,
		k.token("ada")); status != http.StatusForbidden {
		t.Errorf("an order for somebody else: %d %s", status, response)
	}

	k.removeRole("ada", "shop-customer")
	if status, response := k.call(http.MethodPost, "/v1/orders/o-late/place", order,
		k.token("ada")); status != http.StatusForbidden || !strings.Contains(response, "permission_denied") {
		t.Errorf("without the role: %d %s", status, response)
	}

	if got := k.me(); got.ID != me.ID || len(got.Roles) != 0 {
		t.Errorf("without the role, %+v became %+v", me, got)
	}
}

// keycloak is a running Keycloak, and a cqrsflow that accepts its users.
type keycloak struct {
	t        *testing.T
	url, api string
}

func runKeycloak(t *testing.T, program string) *keycloak {
	port := strings.TrimPrefix(harness.FreeAddr(t), "127.0.0.1:")
	web := harness.FreeAddr(t)
	ops := harness.FreeAddr(t)
	k := &keycloak{
		t:   t,
		url: "http://localhost:" + port,
		api: "http://localhost" + strings.TrimPrefix(web, "127.0.0.1"),
	}
	var output harness.Output
	cmd := exec.Command("../docs/examples/keycloak/run.sh", "--data", t.TempDir(), "--http", web, "--ops", ops,
		"--kafka", harness.FreeAddr(t))
	cmd.Env = append(os.Environ(), "KEYCLOAK="+program, "PORT="+port, "CQRSFLOW="+harness.Binary(t))
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-ended:
		case <-time.After(harness.Timeout):
			t.Error("run.sh does not end")
		}

		if t.Failed() {
			t.Log(output.String())
		}
	})
	poll.Eventually(t, 3*time.Minute, "Keycloak and cqrsflow are ready", func() error {
		select {
		case <-ended:
			t.Fatalf("run.sh has ended: %s", cmd.ProcessState)
		default:
		}

		resp, err := http.Get("http://" + ops + "/readyz")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s", resp.Status)
		}

		return nil
	})
	return k
}

// token returns a new access token of a user, whose password is their name.
func (k *keycloak) token(user string) string {
	k.t.Helper()
	realm, client := "shop", "cqrsflow-console"
	if user == "admin" {
		realm, client = "master", "admin-cli"
	}

	resp, err := http.PostForm(k.url+"/realms/"+realm+"/protocol/openid-connect/token", url.Values{
		"grant_type": {"password"},
		"client_id":  {client},
		"username":   {user},
		"password":   {user},
	})
	if err != nil {
		k.t.Fatal(err)
	}
	defer resp.Body.Close()
	var response struct {
		Token string `json:"access_token"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&response); err != nil || response.Token == "" {
		k.t.Fatalf("a token for %s: %s, %v", user, resp.Status, err)
	}

	return response.Token
}

// call sends a request to cqrsflow, or to Keycloak if path is a URL.
func (k *keycloak) call(method, path, body, token string) (int, string) {
	k.t.Helper()
	if !strings.HasPrefix(path, "http") {
		path = k.api + path
	}

	r, err := http.NewRequestWithContext(k.t.Context(), method, path, strings.NewReader(body))
	if err != nil {
		k.t.Fatal(err)
	}

	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		k.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		k.t.Fatal(err)
	}

	return resp.StatusCode, string(text)
}

type caller struct {
	ID    string
	Roles []string
}

// me returns the principal that cqrsflow assigns to the user ada.
func (k *keycloak) me() (c caller) {
	k.t.Helper()
	status, response := k.call(http.MethodGet, "/v1/principal", "", k.token("ada"))
	if err := json.Unmarshal([]byte(response), &c); err != nil || status != http.StatusOK ||
		!strings.HasPrefix(c.ID, "keycloak-") {
		k.t.Fatalf("GET /v1/principal: %d %s", status, response)
	}

	return c
}

// removeRole removes a realm role from a user.
func (k *keycloak) removeRole(user, role string) {
	k.t.Helper()
	admin, users := k.token("admin"), k.url+"/admin/realms/shop/users"
	var found []struct{ ID string }
	if _, response := k.call(http.MethodGet, users+"?username="+user, "",
		admin); json.Unmarshal([]byte(response), &found) != nil || len(found) != 1 {
		k.t.Fatalf("the user %s is %s", user, response)
	}

	_, description := k.call(http.MethodGet, k.url+"/admin/realms/shop/roles/"+role, "", admin)
	if status, response := k.call(http.MethodDelete, users+"/"+found[0].ID+"/role-mappings/realm", "["+description+"]",
		admin); status != http.StatusNoContent {
		k.t.Fatalf("remove %s: %d %s", role, status, response)
	}
}

// browser follows redirects and keeps cookies. Unlike the cookie jar of net/http, it treats localhost as secure.
type browser struct {
	t       *testing.T
	cookies map[string]map[string]string // by host
}

func (b *browser) get(to string) string { b.t.Helper(); return b.open(http.MethodGet, to, nil) }

func (b *browser) post(to string, form url.Values) string {
	b.t.Helper()
	return b.open(http.MethodPost, to, form)
}

// open returns the page where a request leads.
func (b *browser) open(method, to string, form url.Values) string {
	b.t.Helper()
	for range 20 {
		r, err := http.NewRequestWithContext(b.t.Context(), method, to, strings.NewReader(form.Encode()))
		if err != nil {
			b.t.Fatal(err)
		}
		if method == http.MethodPost {
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		}

		for name, value := range b.cookies[r.URL.Host] {
			r.AddCookie(&http.Cookie{Name: name, Value: value})
		}

		resp, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			b.t.Fatal(err)
		}

		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil {
			b.t.Fatal(err)
		}
		if b.cookies[r.URL.Host] == nil {
			b.cookies[r.URL.Host] = map[string]string{}
		}

		for _, c := range resp.Cookies() {
			b.cookies[r.URL.Host][c.Name] = c.Value
			if c.MaxAge < 0 || c.Value == "" {
				delete(b.cookies[r.URL.Host], c.Name)
			}
		}

		next := resp.Header.Get("Location")
		if next == "" {
			next = strings.TrimPrefix(resp.Header.Get("Refresh"), "0; url=")
		}
		if next == "" {
			return string(text)
		}

		u, err := r.URL.Parse(next)
		if err != nil {
			b.t.Fatal(err)
		}

		method = http.MethodGet
		to = u.String()
		form = nil
	}

	b.t.Fatalf("too many redirects, the last one to %s", to)
	return ""
}
