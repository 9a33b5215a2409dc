package personaldata

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// apiFlags are the flags of the subcommands that call the HTTP API of a running system.
type apiFlags struct {
	Aggregates []string         `placeholder:"TYPE" help:"Search only these aggregate types for the subject. Required for a number that is the ID of a stream in several types."`
	Tenant     string           `help:"The tenant. Without it, only streams that belong to no tenant are searched."`
	Wait       time.Duration    `default:"30s" help:"How long to wait for commands and read models, from 1s to 50s."`
	Settings   cmdline.Settings `embed:""`
}

func newAPIFlags() apiFlags {
	return apiFlags{Settings: cmdline.NewSettings("General", "Client", "Operator")}
}

// call sends a request, and decodes the response into result.
func (f *apiFlags) call(env *cmdline.Env, method, path string, query url.Values, result any) error {
	settings, err := f.Settings.Find(env, "personal-data", "server", "token")
	if err != nil {
		return err
	}

	if len(f.Aggregates) > 0 {
		query.Set("aggregates", strings.Join(f.Aggregates, ","))
	}

	query.Set("wait", f.Wait.String())
	ctx := principal.WithTenant(env.Ctx, f.Tenant)
	err = cmdline.API(settings).Call(ctx, method, path, query, nil, result)
	if problem, ok := errors.AsType[*cmdline.Refusal](err); ok && problem.Code == api.CodeNoTenant {
		return cmdline.UsageError{Err: errors.New("the data belongs to tenants; name one with --tenant")}
	}

	if err != nil && path == erasePath {
		return explainUnfinished(ctx, err)
	}

	return err
}

type eraseCmd struct {
	Subject string `arg:"" optional:"" help:"The ID of the data subject."`
	Stream  string `placeholder:"AGGREGATE/ID" help:"Instead of a subject, erase all subjects in this stream."`
	DryRun  bool   `help:"Only list the streams that would be erased."`
	Yes     bool   `help:"Confirm that the data is erased. This cannot be undone."`
	cmdline.OutputFlags
	apiFlags
}

func (c *eraseCmd) Run(env *cmdline.Env) error {
	switch {
	case (c.Subject == "") == (c.Stream == ""):
		return cmdline.UsageError{Err: errors.New("name either a subject, or a stream with --stream AGGREGATE/ID")}
	case !c.Yes && !c.DryRun:
		return cmdline.UsageError{
			Err: errors.New("this cannot be undone; add --yes to confirm, or --dry-run to list the streams first"),
		}
	}

	query := url.Values{"subject": {c.Subject}}
	if c.Stream != "" {
		query = url.Values{"stream": {c.Stream}}
	}

	method, path := http.MethodPost, erasePath
	if c.DryRun {
		method, path = http.MethodGet, previewPath
	}

	var receipt Receipt
	if err := c.call(env, method, path, query, &receipt); err != nil {
		return err
	}

	if err := c.Print(env, receipt, func(w io.Writer) { fmt.Fprint(w, receipt) }); err != nil {
		return err
	}

	if receipt.Status == StatusStillReadable {
		return cmdline.Incomplete{}
	}

	if receipt.Status == StatusNoData || len(receipt.Pending) > 0 {
		return cmdline.Failed{}
	}

	return nil
}

// explainUnfinished adds to the error of a request for an erasure that the erasure may have begun, unless the request
// was certainly not carried out.
func explainUnfinished(ctx context.Context, err error) error {
	const advice = "the erasure may have begun; repeat the command to finish it and to get the receipt"
	if ctx.Err() != nil { // err is not wrapped, because context.Canceled would be reported as a normal stop
		return errors.New("interrupted: " + advice)
	}

	if problem, ok := errors.AsType[*cmdline.Refusal](err); ok && problem.Status < http.StatusInternalServerError {
		return err
	}

	if netErr, ok := errors.AsType[*net.OpError](err); ok && netErr.Op == "dial" {
		return err
	}

	return fmt.Errorf("%s: %w", advice, err)
}

type exportCmd struct {
	Subject string `arg:"" help:"The ID of the data subject."`
	JSON    bool   `hidden:"" help:"Has no effect, because the output is always JSON."`
	apiFlags
}

func (c *exportCmd) Run(env *cmdline.Env) error {
	var data SubjectData
	if err := c.call(env, http.MethodGet, exportPath, url.Values{"subject": {c.Subject}}, &data); err != nil {
		return err
	}

	if err := (cmdline.OutputFlags{JSON: true}).Print(env, data, nil); err != nil {
		return err
	}

	if len(data.Streams) == 0 {
		fmt.Fprintf(env.Stderr, "No personal data of the subject %q was found. Check the ID.\n", c.Subject)
		return cmdline.Failed{}
	}

	fmt.Fprintln(env.Stderr, "Outside the subject's own stream, the export has only the events with a personal field "+
		"of the subject. Events that merely name the subject's ID are missing.")
	return nil
}
