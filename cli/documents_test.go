//go:build integration || full

package cli

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
)

// documentsAreCurrent checks that the OpenAPI and AsyncAPI documents in docs are those that dev serves.
func documentsAreCurrent(t *testing.T, d *running) {
	t.Helper()
	for _, name := range []string{"openapi.json", "asyncapi.json"} {
		resp := d.send(http.MethodGet, "/"+name, "", d.file().Token)
		served, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s, %v", name, resp.Status, err)
		}

		served = append(bytes.TrimSpace(served), '\n')
		path := filepath.Join("..", "docs", name)
		if *update {
			if err := os.WriteFile(path, served, 0o644); err != nil {
				t.Fatal(err)
			}
		}

		have, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(served, have) {
			t.Errorf("docs/%s is out of date: run go test -tags integration ./cli -run 'TestDev$' -update", name)
		}
	}
}
