//go:build integration || full

package cli

import (
	"net/http"
	"strings"

	"github.com/stretchr/testify/require"
)

func rejectsForeignHosts(d *running) {
	file := d.file()
	for _, url := range []string{file.Server + "/v1/orders", file.Server + "/console", file.Ops + "/metrics"} {
		request, err := http.NewRequestWithContext(d.t.Context(), http.MethodGet, url, nil)
		require.NoError(d.t, err)
		request.Host = "evil.example"
		request.Header.Set("Authorization", "Bearer "+file.Token)

		response, err := http.DefaultClient.Do(request)
		require.NoError(d.t, err)
		require.NoError(d.t, response.Body.Close())
		require.Equal(d.t, http.StatusMisdirectedRequest, response.StatusCode, url)
	}
}

func keepsItsSecretsOutOfGit(d *running) {
	for _, file := range untrackedFiles(d.t, d.dir) {
		require.NotEqual(d.t, "dev.json", file)
		require.False(d.t, strings.HasPrefix(file, "identity/"), "Git would add %s", file)
	}
}
