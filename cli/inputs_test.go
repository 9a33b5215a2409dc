package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPublishLimitsItsBody(t *testing.T) {
	body := "{}" + strings.Repeat(" ", 4<<20)
	file := filepath.Join(t.TempDir(), "body.json")
	require.NoError(t, os.WriteFile(file, []byte(body), 0o600))
	environ := []string{"CQRSFLOW_DATA=" + t.TempDir()}

	for _, source := range []string{"-", "@" + file} {
		_, _, errs := runCLI(t, body, environ, "publish", "order/o-1", "pay", source)
		assert.Contains(t, errs, "larger than the limit of 4 MiB", source)
	}

	environ = append(environ, "CQRSFLOW_PROCESSOR_EVENT_BYTES=3MiB")
	_, _, errs := runCLI(t, body, environ, "publish", "order/o-1", "pay", "-")
	assert.Contains(t, errs, "kafka.brokers", "with larger events, the body is accepted")
}

// settingsThatNameFiles has arguments for checkConfigWith: the settings that name a file, by the name of that file.
var settingsThatNameFiles = map[string]string{
	"routes.yaml":     "gateway: {routes: DIR/routes.yaml}",
	"a.cedar":         "policy: {dir: DIR}",
	"register.de.txt": "identity: {mail_templates: DIR}",
	"token.pem":       "identity: {token_keys: DIR}",
	"providers":       "oidc: {providers: DIR/providers}",
	"search-ca":       "elasticsearch: {ca_file: DIR/search-ca}",
	"kafka-ca":        "kafka: {tls: {ca_file: DIR/kafka-ca}}",
	"kafka-cert":      "kafka: {tls: {cert_file: DIR/kafka-cert, key_file: DIR/kafka-cert}}",
	"http-cert":       "http: {tls: {cert_file: DIR/http-cert, key_file: DIR/http-cert}}",
	"secret":          "postgres: {url_file: DIR/secret}",
}

func TestFilesOfTheConfigurationAreLimited(t *testing.T) {
	const want = "larger than the limit of 1 MiB"
	padding := strings.Repeat(" ", 1<<20+1)
	for name, settings := range settingsThatNameFiles {
		_, output := checkConfigWith(t, settings, name, padding)
		assert.Contains(t, output, want, name)
	}

	_, output := checkConfigWith(t, "prefix: shop"+padding, "unused", "")
	assert.Contains(t, output, want, "the file of settings")
}

func TestFilesOfSubcommandsAreLimited(t *testing.T) {
	file := filepath.Join(t.TempDir(), "large.json")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.NoError(t, os.Truncate(file, 128<<20+1))
	environ := []string{"CQRSFLOW_DATA=" + t.TempDir()}

	_, _, errs := runCLI(t, "", environ, "jobs", "retry", "--plan", file)
	assert.Contains(t, errs, "larger than the limit of 128 MiB")

	_, _, errs = runCLI(t, "", environ, "experiment", "define", "ship", file)
	assert.Contains(t, errs, "larger than the limit of 1 MiB")

	_, err := readDigests(file)
	assert.ErrorContains(t, err, "larger than the limit of 16 MiB")
}
