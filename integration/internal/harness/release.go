package harness

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// OrderVersionFlag returns a flag of go build that gives the sample shop's orders another decider.Version.
func OrderVersionFlag(t testing.TB, version int) string {
	t.Helper()
	const pkg = "github.com/cqrsflow/cqrsflow/examples/shop/order"
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-f", "{{.Dir}}", pkg).Output()
	require.NoError(t, err)

	path := filepath.Join(strings.TrimSpace(string(dir)), "order.go")
	source, err := os.ReadFile(path)
	require.NoError(t, err)

	const definition = "decider.New[*State](Name,"
	require.Contains(t, string(source), definition)
	option := fmt.Sprintf("decider.Version(%d),", version)
	edited := strings.Replace(string(source), definition, definition+option, 1)
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{path: File(t, edited)}})
	require.NoError(t, err)
	return "-overlay=" + File(t, string(overlay))
}
