package schedule

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/scheduler"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
)

// scheduleCmd groups the subcommands for schedules. They call the HTTP API of a running system.
type scheduleCmd struct {
	List  listCmd  `cmd:"" help:"Show the state of each schedule, its next occurrence and its latest error."`
	Run   runCmd   `cmd:"" help:"Repeat a failing occurrence now, or add an occurrence at the current time."`
	Skip  skipCmd  `cmd:"" help:"Skip the next occurrence, and cancel its run."`
	Reset resetCmd `cmd:"" help:"Delete the progress of a schedule, including all occurrences that are due."`
}

func newScheduleCmd() scheduleCmd {
	flags := func() clientFlags {
		return clientFlags{Settings: subcommand.NewSettings("General", "Client", "Operator")}
	}
	return scheduleCmd{
		List:  listCmd{clientFlags: flags()},
		Run:   runCmd{actionFlags{clientFlags: flags()}},
		Skip:  skipCmd{actionFlags: actionFlags{clientFlags: flags()}},
		Reset: resetCmd{actionFlags{clientFlags: flags()}},
	}
}

// clientFlags are the flags of all subcommands.
type clientFlags struct {
	subcommand.OutputFlags
	Settings subcommand.Settings `embed:""`
}

// call sends a request to a path below schedulesPath, and decodes the response into result.
func (f *clientFlags) call(env *subcommand.Env, method, path string, query url.Values, result any) error {
	settings, err := f.Settings.Find(env, "schedule", "server")
	if err != nil {
		return err
	}

	api, isUser := subcommand.UserAPI(env, settings)
	if !isUser {
		api = subcommand.API(settings)
	}

	return api.Call(env.Ctx, method, schedulesPath+path, query, nil, result)
}

type listCmd struct{ clientFlags }

func (c *listCmd) Run(env *subcommand.Env) error {
	var list scheduleList
	if err := c.call(env, http.MethodGet, "", nil, &list); err != nil {
		return err
	}

	return c.Print(env, list.Items, func(w io.Writer) { writeTable(w, list.Items...) })
}

// actionFlags are the flags of the subcommands that change a schedule.
type actionFlags struct {
	clientFlags
	Name string `arg:"" help:"The name of the schedule."`
}

// send requests an action, and prints the schedule's new status.
func (f *actionFlags) send(env *subcommand.Env, verb string, query url.Values) error {
	var status scheduler.ScheduleStatus
	if err := f.call(env, http.MethodPost, "/"+url.PathEscape(f.Name)+"/"+verb, query, &status); err != nil {
		return err
	}

	return f.Print(env, status, func(w io.Writer) { writeTable(w, status) })
}

type runCmd struct{ actionFlags }

func (c *runCmd) Run(env *subcommand.Env) error {
	if err := c.send(env, "run", nil); err != nil {
		return err
	}

	fmt.Fprintln(env.Stderr, "This command does not wait for the run; `schedule list` shows the result.")
	return nil
}

type skipCmd struct {
	actionFlags
	At string `help:"The time of the occurrence, as 'schedule list' shows it. Required unless the occurrence is due."`
}

func (c *skipCmd) Run(env *subcommand.Env) error {
	query := url.Values{}
	if c.At != "" {
		query.Set("at", c.At)
	}

	return c.send(env, "skip", query)
}

type resetCmd struct{ actionFlags }

func (c *resetCmd) Run(env *subcommand.Env) error { return c.send(env, "reset", nil) }

func writeTable(w io.Writer, statuses ...scheduler.ScheduleStatus) {
	fmt.Fprintln(w, "NAME\tCRON\tSTATE\tNEXT\tLAST SUCCESS\tATTEMPTS\tERROR")
	for _, status := range statuses {
		state := status.State
		if status.Owner != "" {
			state += " on " + status.Owner
		}

		oneLineError := strings.Join(strings.Fields(status.Error), " ")
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%s\n", status.Name, cmp.Or(status.Cron, "-"), state,
			formatTime(status.Next), formatTime(status.LastSuccess), status.Attempts, cmp.Or(oneLineError, "-"))
	}
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}

	return t.Format(time.RFC3339)
}
