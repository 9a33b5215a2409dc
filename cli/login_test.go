package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// loginServer requires a second factor, and then issues an access token that must be refreshed at once. It returns its
// URL, and the requests that it has received.
func loginServer(t *testing.T) (string, *output) {
	responses := map[string]string{
		"/v1/auth/login":   `{"mfaRequired":true,"challenge":"c"}`,
		"/v1/auth/mfa":     `{"accessToken":"old","refreshToken":"r1","expiresIn":1}`,
		"/v1/auth/refresh": `{"accessToken":"new","refreshToken":"r2","expiresIn":600}`,
	}
	requests := newOutput()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		assert.NoError(t, err)
		fmt.Fprintf(requests, "%s %s%s\n", r.URL.Path, r.Header.Get("Authorization"), body)
		fmt.Fprint(w, cmp.Or(responses[r.URL.Path], "{}"))
	}))
	t.Cleanup(server.Close)
	return server.URL, requests
}

func TestLogin(t *testing.T) {
	server, requests := loginServer(t)
	home := t.TempDir()
	run := func(t *testing.T, line string, environ ...string) {
		t.Helper()
		environ = append(environ, "HOME="+home, "CQRSFLOW_TOKEN=shared", "CQRSFLOW_SERVER="+server)
		code, _, errs := runCLI(t, "a password\n123456\n", environ, strings.Fields(line)...)
		require.Zero(t, code, errs)
	}

	run(t, "login admin@example.com")
	require.Contains(t, requests.String(), `"password":"a password"`)
	require.Contains(t, requests.String(), `/v1/auth/mfa {"challenge":"c","code":"123456"}`)
	files, err := filepath.Glob(filepath.Join(home, ".config/cqrsflow/logins/*"))
	require.NoError(t, err)
	require.Len(t, files, 1)

	t.Run("the token is refreshed once", func(t *testing.T) {
		run(t, "jobs list")
		assert.Equal(t, 2, strings.Count(requests.String(), "/v1/pipeline/jobs Bearer new"))
		assert.Equal(t, 1, strings.Count(requests.String(), "/v1/auth/refresh"))
	})
	t.Run("only the owner can read it", func(t *testing.T) {
		info, err := os.Stat(files[0])
		require.NoError(t, err)
		assert.EqualValues(t, 0o600, info.Mode().Perm())
	})
	t.Run("it is not used for another system", func(t *testing.T) {
		other, otherRequests := loginServer(t)
		run(t, "operations --ops-url "+other)
		run(t, "operations --ops-url "+other+" --server "+other)
		assert.Equal(t, strings.Repeat("/v1/pipeline/operations Bearer shared\n", 2), otherRequests.String())
	})
	t.Run("a given token comes first", func(t *testing.T) {
		run(t, "consumer resume payouts", "CQRSFLOW_USER_TOKEN=jwt")
		assert.Contains(t, requests.String(), "/v1/pipeline/payouts/resume Bearer jwt")
	})
	t.Run("logout", func(t *testing.T) {
		run(t, "logout")
		assert.Contains(t, requests.String(), "/v1/auth/logout Bearer new")
		assert.NoFileExists(t, files[0])
	})
}
