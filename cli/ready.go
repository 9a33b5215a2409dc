package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// readyCmd is the health check for containers without a shell and curl.
type readyCmd struct {
	subcommand.OutputFlags
	Settings subcommand.Settings `embed:""`
}

func newReadyCmd() readyCmd { return readyCmd{Settings: subcommand.NewSettings("General", "Client")} }

// readyTimeout is the timeout of the request. /readyz answers without waiting for anything.
const readyTimeout = 5 * time.Second

func (c *readyCmd) Run(e *subcommand.Env) error {
	s, err := c.Settings.Find(e, "ready", "ops.url")
	if err != nil {
		return err
	}

	r, err := readiness(e, s.Client.OpsURL, s.Client.Token)
	if err != nil {
		return err
	}

	err = c.Print(e, r, func(w io.Writer) {
		for _, p := range r.Parts {
			state := "ready"
			if p.Waiting {
				state = "waiting"
			} else if !p.Ready {
				state = "not ready"
			}

			fmt.Fprintf(w, "%s\t%s\t%s\n", p.Name, state, p.Reason)
		}
	})
	if err == nil && !r.Ready {
		return subcommand.Failed{}
	}

	return err
}

// readiness queries /readyz, whose answer has the same form for every status. With the token, which is
// optional, the reasons include errors.
func readiness(e *subcommand.Env, base, token string) (r ops.Readiness, err error) {
	req, err := http.NewRequestWithContext(e.Ctx, http.MethodGet, strings.TrimRight(base, "/")+"/readyz", nil)
	if err != nil {
		return r, err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}

	resp, err := (&http.Client{Timeout: readyTimeout}).Do(req)
	if err != nil {
		return r, fmt.Errorf("%w: %w; check the setting %s", event.ErrUnavailable, secret.RedactError(err),
			config.Name("ops.url"))
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(io.LimitReader(resp.Body, subcommand.MaxAnswer)).Decode(&r); err != nil {
		return r, fmt.Errorf("%s answers %s with unexpected JSON: %w",
			secret.RedactURL(req.URL.String()), resp.Status, err)
	}

	return r, nil
}
