//go:build integration || full

package guides_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// The README shows all code of the gift cards, and its commands have the output that it shows.
func TestFollowReadme(t *testing.T) {
	const example = "docs/examples/giftcard"
	harness.RequirePrograms(t, "bash", "jq", "kcat", "psql")
	clone := t.TempDir()
	r := &reader{dir: clone, addr: harness.FreeAddr(t), kafka: harness.FreeAddr(t)}

	// A reader with its own folder starts the program, as in the first terminal.
	terminal := &reader{dir: filepath.Join(clone, example), addr: r.addr, kafka: r.kafka}
	require.NoError(t, os.MkdirAll(terminal.dir, 0o700))
	r.run(t, "../..", "go build -o "+filepath.Join(terminal.dir, "../dev")+" ./"+example+"\n")
	t.Cleanup(func() { terminal.stopDev(t) })

	afterDiagram := readBlocks(t, "../README.md")[1:]
	for _, b := range afterDiagram {
		switch {
		case b.isSource():
			checkExcerpt(t, b, "../../"+example)
		case strings.HasPrefix(b.text, "go run ./cmd/cqrsflow dev"): // TestDev starts the shop.
		case strings.Contains(b.text, "github.com/cqrsflow/cqrsflow"): // TestInstall installs the module.
		case b.text == "go run -C "+example+" . dev\n":
			terminal.startDev(t, "")
		default:
			r.follow(t, b)
		}
	}

	assert.Contains(t, r.output, "card-1|2000")
}
