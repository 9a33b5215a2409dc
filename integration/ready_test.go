//go:build integration || full

package integration_test

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// As soon as dev is ready, the sample users can log in. The customer is created last.
func TestSampleUsersExistWhenDevIsReady(t *testing.T) {
	t.Parallel()
	const password = "seven lamps over the quay"
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
		t.Fatal(err)
	}

	d := harness.NewDev(t, "--dev-password-file", file)
	g := d.Start(t)
	if a := g.Do(t, http.MethodPost, "/v1/auth/login",
		`{"email":"customer@example.com","password":"`+password+`"}`); a.Status != http.StatusOK {
		t.Errorf("the login returned %s, want status 200", a)
	}

	d.Stop(t)
}
