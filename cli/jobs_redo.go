package cli

import (
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/base/timetext"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

type jobsRedoCmd struct {
	planFlags
	redoFilters
}

// redoFilters are the flags that select past events.
type redoFilters struct {
	Consumer    string    `arg:"" optional:"" help:"Name of the subscriber or the reactor."`
	Stream      []string  `group:"Filters" sep:"none" help:"[TENANT/]AGGREGATE/ID. It can be repeated."`
	StreamsFile string    `group:"Filters" placeholder:"FILE" help:"One stream on each line; - is standard input."`
	Tenant      string    `group:"Filters" help:"Tenant of the streams."`
	Type        []string  `group:"Filters" help:"Types of events, such as order.v1.OrderPaid."`
	From        time.Time `group:"Filters" help:"Only events that were recorded at or after this time or day."`
	Before      time.Time `group:"Filters" help:"Only events that were recorded before this time or day."`
	Rejected    bool      `group:"Filters" help:"Also select the events whose commands were rejected."`
}

func (c *jobsRedoCmd) Run(env *cmdline.Env) error {
	switch {
	case c.Plan == "" && c.Consumer != "":
		return c.makePlan(env)
	case c.Plan != "" && reflect.ValueOf(c.redoFilters).IsZero():
		return c.confirm(env, jobs.Redo)
	default:
		return cmdline.UsageErrorf("give either a consumer with filters such as --stream, or --plan")
	}
}

func (c *jobsRedoCmd) makePlan(env *cmdline.Env) error {
	selection, err := c.selection(env)
	if err != nil {
		return err
	}

	api, err := c.Pipeline(env, "jobs redo")
	if err != nil {
		return err
	}

	redo, err := operatorapi.PlanRedo.Call(env.Ctx, api, selection)
	if err != nil {
		return err
	}

	plan := jobPlan{Verb: jobs.Redo, Reason: c.Reason, Consumer: c.Consumer, Rejected: c.Rejected, Jobs: redo.Events}
	path, err := c.save(plan)
	if err != nil {
		return err
	}

	output := struct {
		File string `json:"file,omitempty"`
		jobs.RedoPlan
	}{path, redo}
	return c.Print(env, output, func(w io.Writer) {
		printRedoPlan(w, redo)
		plan.printNextStep(w, path)
	})
}

func (f *redoFilters) selection(env *cmdline.Env) (jobs.RedoSelection, error) {
	listed, err := f.readStreamsFile(env)
	if err != nil {
		return jobs.RedoSelection{}, err
	}

	streams := slices.Concat(f.Stream, listed)
	for i, stream := range streams {
		if streams[i], err = streamName(env, stream); err != nil {
			return jobs.RedoSelection{}, err
		}
	}

	return jobs.RedoSelection{
		Consumer: f.Consumer,
		Streams:  streams,
		Tenant:   f.Tenant,
		Types:    f.Type,
		From:     timetext.Time(f.From),
		Before:   timetext.Time(f.Before),
		Rejected: f.Rejected,
	}, nil
}

// readStreamsFile fails for an empty file, because the other filters would then select all streams.
func (f *redoFilters) readStreamsFile(env *cmdline.Env) (streams []string, err error) {
	const limit = 16 * bounded.MiB
	var content []byte
	switch f.StreamsFile {
	case "":
		return nil, nil
	case "-":
		content, err = textfile.ReadAll(env.Stdin, limit)
	default:
		content, err = textfile.ReadFile(f.StreamsFile, limit)
	}

	if err != nil {
		return nil, fmt.Errorf("read --streams-file: %w", err)
	}

	streams = strings.Fields(string(content))
	if len(streams) == 0 {
		return nil, cmdline.UsageErrorf("--streams-file has no streams")
	}

	return streams, nil
}

func printRedoPlan(w io.Writer, plan jobs.RedoPlan) {
	if len(plan.Events) > 0 {
		fmt.Fprintln(w, "EVENT\tTYPE")
		for _, target := range firstRows(plan.Events) {
			printRow(w, target.Input, target.Type)
		}

		printOmitted(w, len(plan.Events), "the plan's file")
		fmt.Fprintln(w)
	}

	if len(plan.Skipped) > 0 {
		fmt.Fprintln(w, "SKIPPED EVENT\tTYPE\tREASON")
		for _, skipped := range firstRows(plan.Skipped) {
			printRow(w, skipped.Input, skipped.Type, skipped.Reason)
		}

		printOmitted(w, len(plan.Skipped), "--json")
		fmt.Fprintln(w)
	}

	for _, note := range plan.Notes {
		printRow(w, note)
	}
}
