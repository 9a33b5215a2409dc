package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// smokeCmd tests the command processor, the lists and the searches through the HTTP API. It changes no data.
type smokeCmd struct {
	cmdline.OutputFlags
	Settings cmdline.Settings `embed:""`
}

func newSmokeCmd() smokeCmd { return smokeCmd{Settings: cmdline.NewSettings("General", "Client")} }

// smokeWarningDelay is how long a step may take before a hint is printed.
const smokeWarningDelay = 5 * time.Second

// smokeResult is the result of a successful step.
type smokeResult struct {
	Step   string  `json:"step"`
	Found  string  `json:"found"`
	TookMs float64 `json:"tookMs"`
}

// smokeStep is one step of the test. Its run function returns a short description of the response.
type smokeStep struct {
	name string
	run  func() (found string, err error)
}

func (c *smokeCmd) Run(env *cmdline.Env) error {
	settings, err := c.Settings.Find(env, "smoke", "server")
	if err != nil {
		return err
	}

	runner := &smokeRunner{env: env, api: cmdline.API(settings)}
	var results []smokeResult
	for _, step := range runner.steps() {
		start := time.Now()
		warning := time.AfterFunc(smokeWarningDelay, func() {
			fmt.Fprintf(env.Stderr,
				"still trying to %s; `cqrsflow ready` and `cqrsflow doctor` show what a role is waiting for\n",
				step.name)
		})
		found, err := step.run()
		warning.Stop()
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}

		tookMs := float64(time.Since(start).Microseconds()) / 1000
		results = append(results, smokeResult{Step: step.name, Found: found, TookMs: tookMs})
	}

	return c.Print(env, results, func(w io.Writer) {
		for _, result := range results {
			fmt.Fprintf(w, "%s\t%s\t%.0f ms\n", result.Step, result.Found, result.TookMs)
		}
	})
}

// smokeRunner sends the requests of the test.
type smokeRunner struct {
	env *cmdline.Env
	api cmdline.Client
}

// steps returns one step for each aggregate type with a public command, for each list, and for each search.
func (r *smokeRunner) steps() (steps []smokeStep) {
	if r.env.Program.Tenants {
		r.env.Ctx = principal.WithTenant(r.env.Ctx, "smoke-test")
	}

	for _, aggregate := range r.env.Program.Open() {
		// Use the last public command. The example of the first command may refer to streams that do not exist.
		for _, command := range slices.Backward(aggregate.Commands) {
			if command.Public {
				steps = append(steps, smokeStep{
					name: "decide a command of " + aggregate.Plural,
					run:  func() (string, error) { return r.sendRejectedCommand(aggregate, command) },
				})
				break
			}
		}
	}

	for _, list := range r.env.Program.Lists {
		steps = append(steps, smokeStep{
			name: "list " + list.Type.Plural,
			run:  func() (string, error) { return r.queryList(list, nil) },
		})
		if len(list.SearchFields) > 0 {
			steps = append(steps, smokeStep{
				name: "search " + list.Type.Plural,
				run:  func() (string, error) { return r.queryList(list, url.Values{"q": {"smoke"}}) },
			})
		}
	}

	return steps
}

// sendRejectedCommand sends a command with an expected version that no stream can have (2^53-1). The command reaches
// the processor and gets an outcome, but changes nothing.
func (r *smokeRunner) sendRejectedCommand(aggregate *aggregates.Type, command aggregates.Command) (string, error) {
	header := http.Header{
		"Content-Type": {"application/json"},
		"If-Match":     {`"9007199254740991"`},
		"Prefer":       {"wait=60"},
	}
	path := fmt.Sprintf("/v1/%s/smoke-%s/%s", aggregate.Plural, transport.NewCommandID(), command.Name)
	body := []byte(cmp.Or(command.Example, "{}"))
	err := r.api.Send(r.env.Ctx, http.MethodPost, path, nil, header, body, nil)
	if problem, ok := errors.AsType[*cmdline.Refusal](err); ok {
		if problem.Code == wire.CodeVersionConflict || problem.Code == wire.CodeInvalid {
			return "rejected, as intended: " + problem.Code, nil
		}
	}

	if err != nil {
		return "", err
	}

	return "", errors.New("there is no outcome: check that the command role is running")
}

// queryList reads the first page of a list, and describes how many rows match.
func (r *smokeRunner) queryList(list *listing.List, query url.Values) (string, error) {
	var page struct {
		Total int64
		More  bool
	}
	if err := r.api.Call(r.env.Ctx, http.MethodGet, "/v1/"+list.Type.Plural, query, nil, &page); err != nil {
		return "", err
	}

	return fmt.Sprintf("%d found", page.Total), nil
}
