package harness

import (
	"crypto/rand"
	"encoding/base64"
	"os"
	"path/filepath"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/access/token"
)

// Identity holds the settings that the "identity" role needs on real servers. Keys and secrets are in files, mails are
// written to the directory Outbox, and policies are enforced. Clients on this host are trusted proxies, so they can
// report where a request came from.
type Identity struct {
	Outbox string
	// Settings are environment variables in the form NAME=value.
	Settings []string
}

// NewIdentity creates the keys.
func NewIdentity(t testing.TB) *Identity {
	t.Helper()
	dir := t.TempDir()
	identity := &Identity{Outbox: filepath.Join(dir, "outbox")}
	keys := filepath.Join(dir, "token-keys")
	if err := token.EnsureKey(keys, "a"); err != nil {
		t.Fatal(err)
	}

	identity.Settings = []string{
		"CQRSFLOW_IDENTITY_ISSUER=https://id.example",
		"CQRSFLOW_IDENTITY_PUBLIC_URL=https://shop.example",
		"CQRSFLOW_IDENTITY_MAIL_FROM=Shop <shop@shop.example>",
		"CQRSFLOW_IDENTITY_OUTBOX=" + identity.Outbox,
		"CQRSFLOW_IDENTITY_TOKEN_KEYS=" + keys,
		"CQRSFLOW_HTTP_TRUSTED_PROXIES=127.0.0.1/32",
		"CQRSFLOW_POLICY_MODE=enforce",
	}
	for _, variable := range []string{"CQRSFLOW_IDENTITY_KEYS", "CQRSFLOW_PRINCIPAL_KEYS"} {
		key := make([]byte, 32)
		_, _ = rand.Read(key) // it never fails
		file := filepath.Join(dir, variable)
		if err := os.WriteFile(file, []byte("a:"+base64.StdEncoding.EncodeToString(key)), 0o600); err != nil {
			t.Fatal(err)
		}

		identity.Settings = append(identity.Settings, variable+"_FILE="+file)
	}

	return identity
}
