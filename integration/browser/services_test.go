package browser

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"text/template"
	"time"
)

// apiKey is the secret that the gateway sends to Express.
const apiKey = "key-of-the-gateway"

// services is `cqrsflow dev` behind an nginx that terminates TLS, with an Express and a Django service as backends.
type services struct {
	// url is the URL of nginx. token is an administrator's access token.
	url, token string
	// listedSite and otherSite serve empty pages. Only listedSite is in http.origins.
	listedSite, otherSite string
	client                *http.Client
}

// layout has the values for the templates in testdata/backends: the test's folder, and the addresses of the servers.
type layout struct{ Dir, Nginx, Gateway, Express, Django string }

// startServices runs the servers until the test ends. installed is a folder with node_modules and venv.
func startServices(t *testing.T, installed string) *services {
	t.Helper()
	s := &services{listedSite: startSite(t), otherSite: startSite(t)}
	l := layout{Dir: t.TempDir(), Express: freeAddr(t)}

	express := exec.Command("node", "testdata/backends/billing.js", portOf(l.Express))
	express.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(installed, "node_modules"))
	startServer(t, express, l.Express)

	l.Django = freeAddr(t)
	django := exec.Command(filepath.Join(installed, "venv", "bin", "gunicorn"), "--bind", l.Django, "--threads", "4",
		"--pythonpath", "testdata/backends", "library")
	django.Env = append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1", "HOME="+l.Dir) // for its control socket
	startServer(t, django, l.Django)

	if err := os.WriteFile(filepath.Join(l.Dir, "api-key"), []byte(apiKey+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	dev := startProgram(t, "./cmd/cqrsflow", "--gateway-routes", l.render(t, "routes.yaml"),
		"--http-trusted-proxies", "127.0.0.1", "--http-origins", s.listedSite)
	s.token = accessToken(t, dev)
	l.Gateway = "127.0.0.1:" + portOf(dev.url)

	s.client = &http.Client{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: createCertificate(t, l.Dir)}},
		Timeout:   time.Minute,
	}
	l.Nginx = freeAddr(t)
	startServer(t, exec.Command("nginx", "-p", l.Dir, "-c", l.render(t, "nginx.conf")), l.Nginx)
	s.url = "https://localhost:" + portOf(l.Nginx)
	return s
}

// accessToken logs in as the administrator that dev has created.
func accessToken(t *testing.T, dev *system) string {
	t.Helper()
	credentials := fmt.Sprintf(`{"email": "admin@example.com", "password": %q}`, password)
	client := &http.Client{Timeout: time.Minute}
	resp, err := client.Post(dev.url+"/v1/auth/login", "application/json", strings.NewReader(credentials))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	var session struct{ AccessToken string }
	if err := json.NewDecoder(resp.Body).Decode(&session); err != nil || session.AccessToken == "" {
		t.Fatalf("the login has returned %s without a token: %v", resp.Status, err)
	}

	return session.AccessToken
}

// render writes a template from testdata/backends into the test's folder, and returns the path of the result.
func (l layout) render(t *testing.T, name string) string {
	t.Helper()
	var text strings.Builder
	if err := template.Must(template.ParseFiles("testdata/backends/"+name)).Execute(&text, l); err != nil {
		t.Fatal(err)
	}

	path := filepath.Join(l.Dir, name)
	if err := os.WriteFile(path, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}

	return path
}

// createCertificate writes tls.crt and tls.key for localhost, and returns a pool that contains the certificate.
func createCertificate(t *testing.T, dir string) *x509.CertPool {
	t.Helper()
	openssl := exec.CommandContext(t.Context(), "openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc",
		"-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-keyout", "tls.key", "-out", "tls.crt")
	openssl.Dir = dir
	if out, err := openssl.CombinedOutput(); err != nil {
		t.Fatalf("openssl: %v\n%s", err, out)
	}

	certificate, err := os.ReadFile(filepath.Join(dir, "tls.crt"))
	if err != nil {
		t.Fatal(err)
	}

	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(certificate)
	return pool
}

// startSite serves an empty page, and returns its origin.
func startSite(t *testing.T) string {
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<!doctype html><title>Site</title>")
	}))
	t.Cleanup(site.Close)
	return site.URL
}

// startServer runs a program until the test ends, and waits until it accepts connections.
func startServer(t *testing.T, c *exec.Cmd, addr string) {
	t.Helper()
	c.Stderr = t.Output()
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Process.Signal(syscall.SIGTERM)
		_ = c.Wait() // its exit code does not matter here
	})

	deadline := time.After(time.Minute)
	for {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			_ = conn.Close()
			return
		}

		select {
		case <-time.After(50 * time.Millisecond):
		case <-deadline:
			t.Fatalf("%s does not listen: %v", c.Path, err)
		}
	}
}

// freeAddr returns a local address on which nothing listens.
func freeAddr(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// portOf returns the port at the end of an address or a URL.
func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

// send sends a request with the token through nginx, and follows redirects. It returns the last response and its body.
func (s *services) send(t *testing.T, method, path string, header http.Header) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, s.url+path, nil)
	if err != nil {
		t.Fatal(err)
	}

	if header != nil {
		r.Header = header
	}

	r.Header.Set("Authorization", "Bearer "+s.token)
	resp, err := s.client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}

	return resp, strings.TrimSpace(string(body))
}
