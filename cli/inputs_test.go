package cli

import (
	"bytes"
	"compress/gzip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/app/cdnow"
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

func TestFilesOfTheConfigurationAreLimited(t *testing.T) {
	padding := strings.Repeat(" ", 1<<20+1)
	for name, settings := range map[string]string{
		"routes.yaml": "gateway: {routes: DIR/routes.yaml}",
		"a.cedar":     "policy: {dir: DIR}",
		"unused":      "prefix: shop" + padding,
	} {
		_, output := checkConfigWith(t, settings, name, padding)
		assert.Contains(t, output, "larger than the limit of 1 MiB", name)
	}
}

func TestAnImportIsLimitedAfterDecompression(t *testing.T) {
	var file bytes.Buffer
	zipper := gzip.NewWriter(&file)
	_, err := zipper.Write([]byte(head + strings.Repeat("00001 19970101 1 11.77\n", 200_000)))
	require.NoError(t, err)
	require.NoError(t, zipper.Close())

	_, err = cdnow.Parse(&file)
	require.ErrorContains(t, err, "larger than the limit of 4 MiB")
}
