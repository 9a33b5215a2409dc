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
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/producer"
)

// smokeCmd tests every part once that a request can reach, and leaves nothing behind.
type smokeCmd struct {
	subcommand.OutputFlags
	Settings subcommand.Settings `embed:""`
}

func newSmokeCmd() smokeCmd { return smokeCmd{Settings: subcommand.NewSettings("General", "Client")} }

// smokeSlow is how long a step may take without a word.
const smokeSlow = 5 * time.Second

// smokeStep is a step that has succeeded.
type smokeStep struct {
	Step   string  `json:"step"`
	Found  string  `json:"found"`
	TookMs float64 `json:"tookMs"`
}

// step is one step of the test.
type step struct {
	name string
	do   func() (found string, err error)
}

func (c *smokeCmd) Run(e *subcommand.Env) error {
	s, err := c.Settings.Find(e, "smoke", "server")
	if err != nil {
		return err
	}

	r := &smoke{e: e, api: subcommand.API(s)}
	var done []smokeStep
	for _, step := range r.all() {
		began := time.Now()
		slow := time.AfterFunc(smokeSlow, func() {
			fmt.Fprintf(e.Stderr,
				"still trying to %s; `cqrsflow ready` and `cqrsflow doctor` say what a role is waiting for\n",
				step.name)
		})
		found, err := step.do()
		slow.Stop()
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}

		done = append(done, smokeStep{step.name, found, float64(time.Since(began).Microseconds()) / 1000})
	}

	return c.Print(e, done, func(w io.Writer) {
		for _, s := range done {
			fmt.Fprintf(w, "%s\t%s\t%.0f ms\n", s.Step, s.Found, s.TookMs)
		}
	})
}

type smoke struct {
	e   *subcommand.Env
	api subcommand.Client
}

func (r *smoke) all() (steps []step) {
	if r.e.Program.Tenants {
		r.e.Ctx = principal.WithTenant(r.e.Ctx, "smoke-test")
	}

	for _, t := range r.e.Program.Open() {
		// The last public command, because an example of the first may name things that this program does not have.
		for _, c := range slices.Backward(t.Commands) {
			if c.Public {
				steps = append(steps, step{
					"decide a command of " + t.Plural,
					func() (string, error) { return r.refused(t, c) },
				})
				break
			}
		}
	}

	for _, l := range r.e.Program.Lists {
		steps = append(steps, step{"list " + l.Type.Plural, func() (string, error) { return r.list(l, nil) }})
		if len(l.Texts) > 0 {
			steps = append(steps, step{
				"search " + l.Type.Plural,
				func() (string, error) { return r.list(l, url.Values{"q": {"smoke"}}) },
			})
		}
	}

	return steps
}

// refused sends a command for a version that no stream has. It goes to the processor and back, and changes nothing.
func (r *smoke) refused(t *aggregates.Type, c aggregates.Command) (string, error) {
	header := http.Header{
		"Content-Type": {"application/json"},
		"If-Match":     {`"9007199254740991"`},
		"Prefer":       {"wait=60"},
	}
	path := fmt.Sprintf("/v1/%s/smoke-%s/%s", t.Plural, producer.NewCommandID(), c.Name)
	err := r.api.Send(r.e.Ctx, http.MethodPost, path, nil, header, []byte(cmp.Or(c.Example, "{}")), new(rawBody))
	var answer *subcommand.Problem
	switch {
	case errors.As(err, &answer) &&
		(answer.Code == producer.CodeVersionConflict || answer.Code == producer.CodeInvalid):
		return "refused, as intended: " + answer.Code, nil
	case err != nil:
		return "", err
	}

	return "", errors.New("there is no outcome: check the role command")
}

func (r *smoke) list(l *listing.Collection, q url.Values) (string, error) {
	var page struct {
		Total int64
		More  bool
	}
	if err := r.api.Call(r.e.Ctx, http.MethodGet, "/v1/"+l.Type.Plural, q, nil, &page); err != nil {
		return "", err
	}

	return fmt.Sprintf("%d found", page.Total), nil
}

// rawBody is an answer that is not decoded.
type rawBody []byte

// Write appends p.
func (b *rawBody) Write(p []byte) (int, error) {
	*b = append(*b, p...)
	return len(p), nil
}
