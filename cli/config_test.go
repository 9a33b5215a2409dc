package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// checkConfigWith runs "config check" for settings in which DIR stands for a folder with one file.
func checkConfigWith(t *testing.T, settings, name, content string, flags ...string) (code int, output string) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	file := filepath.Join(t.TempDir(), "config.yaml")
	require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(settings, "DIR", dir)), 0o600))

	code, out, errs := runCLI(t, "", nil, append([]string{"config", "check", file}, flags...)...)
	return code, out + errs
}

func TestConfigCheckReadsNamedFiles(t *testing.T) {
	const routes = "gateway: {routes: DIR/x}"
	for _, c := range []struct{ settings, name, content, want string }{
		{routes, "y", "", "use --settings-only"},
		{routes, "x", "routes: [{get: /a, beckend: api}]", `has no key "beckend"`},
		{routes, "x", "routes: [{get: /a, backend: billing}]", "which is not configured"},
		{routes, "x", "routes: [{get: /a, parts: [{name: me, get: /v1/mee}]}]", "matches no GET route"},
		{"identity: {mail_templates: DIR/x}", "y", "", "identity.mail_templates"},
		{"identity: {mail_templates: DIR}", "register.de.txt", "{{", "register.de.txt"},
		{"identity: {token_keys: DIR}", "a.pem", "text", "identity.token_keys"},
		{"identity: {smtp: {ca_file: DIR/x}}", "x", "text", "identity.smtp.ca_file"},
		{"oidc: {providers: DIR/x}", "x", "text", "oidc.providers"},
		{"elasticsearch: {ca_file: DIR/x}", "x", "text", "elasticsearch.ca_file"},
		{"kafka: {tls: {ca_file: DIR/x}}", "x", "text", "kafka.tls.ca_file"},
		{"http: {tls: {cert_file: DIR/x, key_file: DIR/x}}", "x", "text", "http.tls.cert_file"},
		{"policy: {dir: DIR}", "a.cedar", "text", "a.cedar"},
	} {
		code, output := checkConfigWith(t, c.settings, c.name, c.content)
		assert.Equal(t, cmdline.ExitUsage, code, c)
		assert.Contains(t, output, c.want)

		code, output = checkConfigWith(t, c.settings, c.name, c.content, "--settings-only")
		assert.Zero(t, code, output)
		assert.Contains(t, output, "not checked: the content of", c)
	}
}

func TestConfigCheckNeedsNoServersAndNoOutputFolders(t *testing.T) {
	const settings = "{gateway: {routes: DIR/x}, data: DIR/new, identity: {outbox: DIR/new}}"
	code, output := checkConfigWith(t, settings, "x", `
limits: {few: {requests: 1, window: 1m, shared: true}}
routes:
  - {get: /a, backend: api, limits: [few]}
  - {get: /b, parts: [{name: me, get: /v1/me}]}`)
	assert.Zero(t, code, output)
	assert.NotContains(t, output, "not checked")
}

func TestConfigCheckRefusesABackendWithAPrincipalKey(t *testing.T) {
	keys := secret.GenerateText("k")
	file := filepath.Join(t.TempDir(), "keys")
	require.NoError(t, os.WriteFile(file, []byte(keys), 0o600))

	code, output := checkConfigWith(t, `{gateway: {routes: DIR/x}, principal: {keys: "`+keys+`"}}`, "x",
		`backends: {billing: {address: "http://billing", keys_file: "`+file+`"}}`)
	assert.Equal(t, cmdline.ExitUsage, code)
	assert.Contains(t, output, "keys_file of the backend billing has a key of principal.keys")
}

func TestConfigCheckFindsABypassAtABackendWithABuiltInName(t *testing.T) {
	code, output := checkConfigWith(t, "gateway: {routes: DIR/x}", "x", `
backends: {identity: {address: "http://service"}}
routes:
  - {post: "/old/{rest...}", backend: identity}
  - {get: /old/admin, backend: identity, auth: [admin]}`)
	assert.Equal(t, cmdline.ExitUsage, code)
	assert.Contains(t, output, "callers can avoid the auth of the route /old/admin")
}

func TestConfigCheckRefusesTheMailSettingsThatTheStartRefuses(t *testing.T) {
	for settings, want := range map[string]string{
		`{mail_from: nobody}`:                             "identity.mail_from",
		`{mail_language: "not a tag"}`:                    "identity.mail_language",
		`{product: "Shop: Music"}`:                        "identity.product",
		`{public_url: "https://shop.example/?a=b"}`:       "identity.public_url",
		`{smtp: {addr: "mail:25", encryption: none}}`:     "without encryption",
		`{smtp: {addr: "mail:25", helo: "not a host"}}`:   "identity.smtp.helo",
		`{smtp: {addr: "mail:25", password: "unpaired"}}`: "identity.smtp.username",
	} {
		for _, flags := range [][]string{nil, {"--settings-only"}} {
			code, output := checkConfigWith(t, "identity: "+settings, "unused", "", flags...)
			assert.Equal(t, cmdline.ExitUsage, code, settings)
			assert.Contains(t, output, want)
		}
	}

	code, output := checkConfigWith(t, `identity: {smtp: {addr: "mail:587", username: shop}}`, "unused", "")
	assert.Zero(t, code, "the sender and the password may come from elsewhere: %s", output)
}
