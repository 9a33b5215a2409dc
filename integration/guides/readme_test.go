//go:build integration || full

package guides_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// The README quotes the sample shop, and its commands have the output that it shows.
func TestFollowReadme(t *testing.T) {
	harness.RequirePrograms(t, "bash", "curl", "jq", "kcat", "psql")
	r := &reader{dir: t.TempDir(), addr: harness.FreeAddr(t), kafka: harness.FreeAddr(t)}
	r.run(t, "../..", "go build -o "+filepath.Join(r.dir, "../dev")+" ./cmd/cqrsflow\n")
	t.Cleanup(func() { r.stopDev(t) })

	afterDiagram := readBlocks(t, "../README.md")[1:]
	for _, b := range afterDiagram {
		switch {
		case b.isSource():
			checkExcerpt(t, "../../examples/shop/order", b)
		case strings.HasPrefix(b.text, "go run ./cmd/cqrsflow dev"): // Its second line runs the tests.
			r.startDev(t, "")
		default:
			r.follow(t, b)
		}
	}

	assert.Contains(t, r.output, "paid")
}
