package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// operationsCmd lists the recorded actions of operators.
type operationsCmd struct {
	cmdline.OpsFlags
	Consumer string `help:"Only the actions for this consumer."`
	Stream   string `placeholder:"[TENANT/]AGGREGATE/ID" help:"Only the actions on jobs of this stream."`
	Limit    int    `default:"50" help:"Number of actions on a page, at most 10000."`
	Cursor   string `help:"Continue after the page that has printed this value."`
}

func (c *operationsCmd) Run(env *cmdline.Env) error {
	api, err := c.Pipeline(env, "operations")
	if err != nil {
		return err
	}

	request := jobs.ActionsRequest{Consumer: c.Consumer, Limit: c.Limit, Cursor: c.Cursor}
	if request.Stream, err = streamName(env, c.Stream); err != nil {
		return err
	}

	page, err := operatorapi.ListActions.Call(env.Ctx, api, request)
	if err != nil {
		return err
	}

	return c.PrintData(env, page, func(w io.Writer) {
		if len(page.Items) == 0 {
			fmt.Fprintln(w, "no operations")
			return
		}

		fmt.Fprintln(w, "TIME\tBY\tACTION\tCONSUMER\tDETAILS\tREASON")
		for _, action := range page.Items {
			printRow(w, action.Time, action.Author, action.Verb, action.Consumer, detailsOf(action), action.Reason)
		}

		if page.Cursor != "" {
			fmt.Fprintf(w, "\nFor earlier operations, use --cursor=%s\n", page.Cursor)
		}
	})
}

func detailsOf(action jobs.Action) string {
	var parts []string
	if action.Applied > 0 {
		parts = append(parts, countOf(action.Applied, "job"))
	}
	if action.Lost > 0 {
		parts = append(parts, "too late for "+countOf(action.Lost, "job"))
	}
	if action.Details != "" {
		parts = append(parts, action.Details)
	}

	return strings.Join(parts, "; ")
}
