package harness

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Jobs runs the subcommands of `jobs`. It is a function that runs a client command, such as Target.CLI.
type Jobs func(t testing.TB, args ...string) Result

// Jobs returns the subcommands of `jobs` for the target.
func (g Target) Jobs() Jobs { return g.CLI }

// List returns all jobs that the filters of `jobs list` select.
func (run Jobs) List(t testing.TB, filters ...string) []jobs.Job {
	t.Helper()
	listed, err := run.tryList(t, filters)
	require.NoError(t, err)
	return listed
}

// Await waits until the filters select exactly count jobs, and returns these jobs.
func (run Jobs) Await(t testing.TB, count int, filters ...string) (listed []jobs.Job) {
	t.Helper()
	poll.Eventually(t, Timeout, fmt.Sprintf("%v selects %d jobs", filters, count), func() (err error) {
		listed, err = run.tryList(t, filters)
		if err == nil && len(listed) != count {
			return fmt.Errorf("it selects %d: %s", len(listed), tail(fmt.Sprintf("%+v", listed)))
		}

		return err
	})
	return listed
}

func (run Jobs) tryList(t testing.TB, filters []string) ([]jobs.Job, error) {
	result := run(t, slices.Concat([]string{"jobs", "list", "--all", "--json"}, filters)...)
	if result.Code != 0 {
		return nil, fmt.Errorf("jobs list %v: %s", filters, result)
	}

	var page jobs.Page
	err := json.Unmarshal([]byte(result.Stdout), &page)
	return page.Items, err
}

// Plan is a saved plan.
type Plan struct {
	// Text is what the operator has been shown.
	Text string
	// Confirmation contains the arguments of the command that carries out the plan.
	Confirmation []string
}

// DropReason is the reason in the confirmation of a drop.
const DropReason = "settled by hand"

// Plan saves a plan for the verb "retry", "drop" or "redo".
func (run Jobs) Plan(t testing.TB, verb string, selection ...string) Plan {
	t.Helper()
	file := filepath.Join(t.TempDir(), "plan.json")
	result := run(t, slices.Concat([]string{"jobs", verb, "--out", file}, selection)...)
	require.Zero(t, result.Code, "jobs %s %v: %s", verb, selection, result)

	confirmation := []string{"jobs", verb, "--plan", file}
	if verb == "drop" {
		confirmation = append(confirmation, "--reason", DropReason)
	}

	return Plan{Text: result.Stdout + result.Stderr, Confirmation: slices.Clip(confirmation)}
}

// Apply makes a plan and confirms it. The verb must apply to at least one job, and skip none. Apply returns the number
// of jobs.
func (run Jobs) Apply(t testing.TB, verb string, selection ...string) int {
	t.Helper()
	plan := run.Plan(t, verb, selection...)
	result := run(t, append(plan.Confirmation, "--json")...)
	require.Zero(t, result.Code, "jobs %s %v: %s\nthe plan: %s", verb, selection, result, plan.Text)

	var changed jobs.ChangeResult
	require.NoError(t, json.Unmarshal([]byte(result.Stdout), &changed))
	require.Positive(t, changed.Applied, "jobs %s %v: %s", verb, selection, plan.Text)
	return changed.Applied
}
