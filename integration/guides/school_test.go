//go:build integration || full

package guides_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
)

// buildSchool returns the path of the sample school's executable.
func buildSchool(t *testing.T) string {
	t.Helper()
	testmode.RequireServers(t)
	path := filepath.Join(t.TempDir(), "school")
	require.NoError(t, testprogram.Build("github.com/cqrsflow/cqrsflow/examples/school/cmd/school", path))
	return path
}

// The service of the tutorial starts, and responds as the tutorial's comments describe.
func TestTutorial(t *testing.T) {
	harness.RequirePrograms(t, "bash", "curl")
	script := blocks(t, "tutorial/samples.md#the-sample-school", "sh", 2)[1]
	school := buildSchool(t)
	t.Chdir(t.TempDir())
	service := harness.StartProgram(t, school, "school", nil)
	poll.Eventually(t, harness.Timeout, "the service responds", func() error {
		return exec.Command("curl", "-sf", "-u", "admin@acme:", "localhost:8000/v1/courses").Run()
	})
	out, err := exec.Command("bash", "-ec", script).CombinedOutput()
	var codes []string
	for _, m := range regexp.MustCompile(`"code":"(\w+)"`).FindAllSubmatch(out, -1) {
		codes = append(codes, string(m[1]))
	}

	if err != nil || !slices.Equal(codes, []string{"not_unique", "course_full"}) ||
		strings.Count(string(out), `"since"`) != 1 {
		t.Errorf("%v\n%s", err, out)
	}

	service.Stop(t)
}

// The drill deletes Kafka and PostgreSQL, and restores one organisation.
func TestDrill(t *testing.T) {
	harness.RequirePrograms(t, "bash", "curl", "jq")
	script := blocks(t, "guides/backup.md#practice-a-restore", "sh", 2)[1]
	dir := t.TempDir()
	if err := os.Symlink(buildSchool(t), filepath.Join(dir, "school")); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	drill := exec.CommandContext(ctx, "bash", "-ec", "trap 'kill $! 2> /dev/null || true' EXIT\n"+script)
	drill.Dir = dir
	drill.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	drill.WaitDelay = time.Second
	out, err := drill.CombinedOutput()
	if err != nil || strings.Count(string(out), `"name":"Ada","since"`) != 1 ||
		!strings.Contains(string(out), "CourseLeft") || strings.Contains(string(out), "lost data") ||
		!strings.Contains(string(out), "7 events; 6 are left out") { // One of the seven defines the schedule.
		t.Errorf("%v\n%s", err, out)
	}
}
