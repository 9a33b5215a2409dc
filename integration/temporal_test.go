//go:build integration || full

package integration_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// TestBackdatedEvents runs the commands of the guide to earlier states.
func TestBackdatedEvents(t *testing.T) {
	t.Parallel()
	guide := docpage.Read(t, "../docs/guides/history.md#the-time-of-an-event")
	blocks := regexp.MustCompile("(?ms)^```sh\n(.*?)\n```").FindAllStringSubmatch(guide, -1)
	require.Len(t, blocks, 2)
	publish, lookBack := blocks[0][1], blocks[1][1]

	dev := harness.NewDev(t)
	target := dev.Start(t)
	defer dev.Stop(t)
	path := "PATH=" + filepath.Dir(harness.Binary(t)) + string(os.PathListSeparator) + os.Getenv("PATH")
	run := func(script string) (string, error) {
		shell := exec.CommandContext(t.Context(), "bash", "-ec", script)
		shell.Dir = t.TempDir()
		shell.Env = slices.Concat(target.Settings, []string{path})
		output, err := shell.CombinedOutput()
		return string(output), err
	}

	output, err := run(publish)
	require.NoError(t, err, output)

	poll.Eventually(t, harness.Timeout, "the history has the backdated event", func() error {
		output, err = run(lookBack)
		if err == nil && !strings.HasPrefix(output, "version 3") {
			return fmt.Errorf("the output is %s", output)
		}

		return err
	})
	require.Contains(t, output, "leaves out the earlier version 2")
	require.Contains(t, output, `"11.00"`)
	require.NotContains(t, output, `"16.00"`)

	output, err = run(lookBack + " --json")
	require.NoError(t, err, output)
	require.Contains(t, strings.Join(strings.Fields(output), ""), `"omitted":{"count":1,"versions":[2]}`)
}
