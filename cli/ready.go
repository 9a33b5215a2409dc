package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
)

// readyCmd is the health check for containers without a shell and curl.
type readyCmd struct{ cmdline.OpsFlags }

// readyTimeout is the timeout of the request. /readyz responds without waiting for anything.
const readyTimeout = 5 * time.Second

func (c *readyCmd) Run(env *cmdline.Env) error {
	settings, err := c.Settings.Find(env, "ready", "ops.url")
	if err != nil {
		return err
	}

	readiness, err := fetchReadiness(env, settings.Client.OpsURL, settings.Client.Token)
	if err != nil {
		return err
	}

	return c.PrintCheck(env, readiness, readiness.Ready, func(w io.Writer) {
		for _, part := range readiness.Parts {
			state := "ready"
			if part.Waiting {
				state = "waiting"
			} else if !part.Ready {
				state = "not ready"
			}

			fmt.Fprintf(w, "%s\t%s\t%s\n", part.Name, state, part.Reason)
		}
	})
}

// fetchReadiness queries /readyz, whose JSON body has the same form for every HTTP status. The token is optional. With
// the token, the reasons in the response include error messages.
func fetchReadiness(env *cmdline.Env, baseURL, token string) (readiness ops.Readiness, err error) {
	req, err := http.NewRequestWithContext(env.Ctx, http.MethodGet, strings.TrimRight(baseURL, "/")+"/readyz", nil)
	if err != nil {
		return readiness, err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}

	client := &http.Client{Timeout: readyTimeout}
	resp, err := client.Do(req)
	if err != nil {
		return readiness, fmt.Errorf("%w: %w; check the setting %s", event.ErrUnavailable, secret.RedactError(err),
			config.Name("ops.url"))
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(io.LimitReader(resp.Body, cmdline.MaxResponseBytes)).Decode(&readiness); err != nil {
		return readiness, fmt.Errorf("%s returned %s with unexpected JSON: %w",
			secret.RedactURL(req.URL.String()), resp.Status, err)
	}

	return readiness, nil
}
