package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

type refusalsCmd struct {
	cmdline.OutputFlags
	Stream   string           `arg:"" optional:"" help:"Only this stream, as [TENANT/]AGGREGATE/ID."`
	Sender   string           `help:"Only this sender, such as service:billing, reactor:purchases or anonymous."`
	Code     string           `help:"Only this code, such as permission_denied."`
	Tenant   string           `help:"Only this tenant, and the streams that have none."`
	Since    time.Duration    `xor:"from" help:"Only the commands of this last period, such as 2h."`
	From     time.Time        `xor:"from" help:"Only commands from this time (RFC 3339) or day on."`
	To       time.Time        `help:"Only commands before this time (RFC 3339) or day."`
	Limit    uint             `default:"20" help:"Maximum number of commands, the latest first; 0 for all."`
	Settings cmdline.Settings `embed:""`
}

func (c *refusalsCmd) Run(env *cmdline.Env) error {
	list, err := c.fetch(env)
	if err != nil {
		return err
	}

	return c.PrintData(env, list, func(w io.Writer) { printRefusals(w, list) })
}

// params returns the parameters of the first request.
func (c *refusalsCmd) params(env *cmdline.Env) (url.Values, error) {
	if c.Sender != "" && c.Sender != "anonymous" && !strings.Contains(c.Sender, ":") {
		fmt.Fprintf(env.Stderr, "Most senders begin with their kind, as in service:%s or user:%[1]s.\n", c.Sender)
	}

	params := url.Values{"sender": {c.Sender}, "code": {c.Code}}
	if c.Stream != "" {
		aggregate, address, err := env.Target(c.Stream)
		if err != nil {
			return nil, err
		}

		params.Set("aggregate", aggregate.Name)
		params.Set("stream", string(address.Stream))
	}

	if c.Since != 0 {
		c.From = time.Now().Add(-c.Since.Abs())
	}

	for name, limit := range map[string]time.Time{"from": c.From, "to": c.To} {
		if !limit.IsZero() {
			params.Set(name, limit.Format(time.RFC3339Nano))
		}
	}

	maps.DeleteFunc(params, func(_ string, values []string) bool { return values[0] == "" })
	return params, nil
}

// fetch joins the pages up to the limit.
func (c *refusalsCmd) fetch(env *cmdline.Env) (api.RefusalList, error) {
	all := api.RefusalList{Items: []api.Refusal{}}
	params, err := c.params(env)
	if err != nil {
		return all, err
	}

	settings, err := c.Settings.Find(env, "refusals", "server")
	if err != nil {
		return all, err
	}

	ctx := env.Ctx
	if c.Tenant != "" {
		ctx = principal.WithTenant(ctx, c.Tenant)
	}

	for limit := cmp.Or(int(c.Limit), math.MaxInt); len(all.Items) < limit; {
		params.Set("limit", strconv.Itoa(min(pageSize, limit-len(all.Items))))
		var page api.RefusalList
		if err := cmdline.API(settings).Call(ctx, http.MethodGet, "/v1/refusals", params, nil, &page); err != nil {
			return all, err
		}

		all.Groups = append(all.Groups, page.Groups...)
		all.Items = append(all.Items, page.Items...)
		all.Cursor = page.Cursor
		if page.Cursor == "" {
			break
		}

		params.Set("cursor", page.Cursor)
	}

	return all, nil
}

func printRefusals(w io.Writer, list api.RefusalList) {
	if len(list.Items) == 0 {
		fmt.Fprintln(w, "No refused command matches.")
		return
	}

	fmt.Fprintln(w, "COUNT\tSENDER\tCODE\tLAST")
	for _, group := range list.Groups {
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\n", group.Count, oneLine(group.Sender), group.Code,
			group.Last.Format(time.RFC3339))
	}

	fmt.Fprintln(w, "\nTIME\tSENDER\tSTREAM\tCOMMAND\tID\tCODE\tMESSAGE")
	for _, item := range list.Items {
		stream := strings.TrimPrefix(item.Tenant+"/"+item.Aggregate+"/"+item.Stream, "/")
		if item.ClaimedTenant != "" {
			stream += " (claims the tenant " + item.ClaimedTenant + ")"
		}

		fmt.Fprint(w, item.Time.Format(time.RFC3339))
		for _, cell := range []string{item.Sender, stream, item.Command, item.CommandID, item.Code, item.Detail} {
			fmt.Fprint(w, "\t", oneLine(cell))
		}

		fmt.Fprintln(w)
	}

	if list.Cursor != "" {
		fmt.Fprintln(w, "There are more; --limit 0 lists all.")
	}
}

// explainMissing returns a more helpful error than err if a stream does not exist, but has refused commands.
func (f *streamFlags) explainMissing(env *cmdline.Env, err error) error {
	problem, isProblem := errors.AsType[*cmdline.Refusal](err)
	if !isProblem || problem.Code != string(api.CodeNotFound) {
		return err
	}

	search := refusalsCmd{Stream: f.Stream, Limit: 1, Settings: f.Settings}
	list, searchErr := search.fetch(env)
	if searchErr != nil || len(list.Items) == 0 {
		return err
	}

	last := list.Items[0]
	return fmt.Errorf("%s does not exist, but has refused commands; the last was %s, with %s: %s\n"+
		"`cqrsflow refusals %[1]s` lists them", f.Stream, oneLine(last.Command), last.Code, oneLine(last.Detail))
}
