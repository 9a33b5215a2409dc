//go:build integration || full

package cli

import (
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

// consoleShows logs in to the console as a sample user and checks the page of a stream. Like a browser, it uses the
// gateway.
func consoleShows(t *testing.T, d *running, stream string, want ...string) {
	t.Helper()
	password := regexp.MustCompile(`have the password (\S+)`).FindStringSubmatch(d.stdout.String())
	if password == nil {
		t.Fatalf("the first screen has no password:\n%s", d.stdout)
	}

	client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	send := func(r *http.Request, err error) (*http.Response, string) {
		if err != nil {
			t.Fatal(err)
		}

		resp, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}

		return resp, string(body)
	}
	root := d.file().Server + "/console"
	if resp, _ := send(
		http.NewRequest(http.MethodGet, root+"/streams/"+stream, nil)); !strings.HasPrefix(
		resp.Header.Get("Location"), "/console/login") {
		t.Errorf("without a login: %s to %q", resp.Status, resp.Header.Get("Location"))
	}

	form := url.Values{"email": {"admin@example.com"}, "password": {password[1]}}
	in, err := http.NewRequest(http.MethodPost, root+"/login", strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}

	in.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, body := send(in, nil)
	page, err := http.NewRequest(http.MethodGet, root+"/streams/"+stream, nil)
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range resp.Cookies() { // a cookie jar would send them only over https
		page.AddCookie(c)
	}

	if resp.StatusCode != http.StatusSeeOther || len(resp.Cookies()) != 2 {
		t.Fatalf("login: %s, %v\n%s", resp.Status, resp.Cookies(), body)
	}

	resp, body = send(page, nil)
	for _, w := range want {
		if resp.StatusCode != http.StatusOK || !strings.Contains(body, w) {
			t.Errorf("the page of %s is %s and lacks %q:\n%s", stream, resp.Status, w, body)
		}
	}
}
