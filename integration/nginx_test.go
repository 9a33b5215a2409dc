//go:build integration || full

package integration_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// nginx, configured as in docs/examples/nginx, replaces cqrsflow's gateway in front of the role api. Pages of a
// configured site can use the API. Without nginx, the test is skipped, or fails if CQRSFLOW_INTEGRATION=require.
func TestBehindNginx(t *testing.T) {
	t.Parallel()
	harness.RequirePrograms(t, "nginx")

	const site = "https://shop.example"
	s := harness.OnContainers(t)
	r := s.Serve(t, "command,project,api", "--http-origins", site)
	r.AwaitReady(t)

	text, err := os.ReadFile("../docs/examples/nginx/cqrsflow.conf")
	if err != nil {
		t.Fatal(err)
	}

	dir, addr := t.TempDir(), harness.FreeAddr(t)
	conf := strings.NewReplacer("listen 8000;", "listen "+addr+";", "http://127.0.0.1:8080;", r.API+";").
		Replace(string(text))
	if !strings.Contains(conf, addr) || !strings.Contains(conf, r.API) {
		t.Fatalf("the addresses in the example have changed:\n%s", conf)
	}

	// nginx writes all its files into a separate folder.
	conf = fmt.Sprintf("daemon off; pid nginx.pid; error_log stderr; events {}\nhttp { access_log off; "+
		"client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path f; uwsgi_temp_path u; scgi_temp_path "+
		"s;\n%s}\n", conf)
	if err := os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}

	var output harness.Output
	nginx := exec.Command("nginx", "-p", dir, "-c", "nginx.conf")
	nginx.Stderr = &output
	if err := nginx.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = nginx.Process.Signal(os.Interrupt)
		_ = nginx.Wait()
		if t.Failed() {
			t.Log(output.String())
		}
	})

	front := s.Target
	front.API = "http://" + addr
	poll.Eventually(t, harness.Timeout, "nginx responds", func() error {
		resp, err := http.Get(front.API + "/openapi.json")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s", resp.Status)
		}

		return nil
	})
	token := "Authorization: Bearer " + harness.Token
	for origin, want := range map[string]int{
		site:                   http.StatusOK,
		"https://evil.example": http.StatusForbidden,
		front.API:              http.StatusOK,
	} {
		got := front.Do(t, http.MethodPost, "/v1/orders/o-nginx/place", placeByAda, token, "Origin: "+origin,
			"Idempotency-Key: a/b")
		if got.Status != want || (got.Header.Get("Access-Control-Allow-Origin") == site) != (origin == site) {
			t.Errorf("a page of %s: %s", origin, got)
		}
	}

	if got := front.Do(t, http.MethodGet, "/v1/orders/o-nginx/commands/a%2Fb", "", token, "Prefer: wait=60",
		"Cqrs-Wait-For: history"); got.Status != http.StatusOK && got.Code() != "command_not_found" {
		t.Errorf("an encoded slash: %s", got)
	}

	if got := front.Do(t, http.MethodGet, "/v1/orders", "", "Authorization: "); got.Status != http.StatusUnauthorized {
		t.Errorf("without a token: %s", got)
	}

	if got := front.Do(t, http.MethodOptions, "/v1/orders/o-nginx/place", "", "Origin: "+site,
		"Access-Control-Request-Method: POST",
		"Access-Control-Request-Headers: authorization"); got.Status != http.StatusNoContent {
		t.Errorf("a preflight: %s", got)
	}
}
