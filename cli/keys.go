package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// keysCmd creates key files, for use in Kubernetes Secrets or volume mounts. It needs no server and no settings.
type keysCmd struct {
	cmdline.OutputFlags
	Dir string `arg:"" type:"path" help:"Directory for principal-keys, and for the keys of features: console-keys, token-keys, identity-keys and personal-data-keys. Existing keys are kept."`
}

// keysResult is the output of the keys subcommand.
type keysResult struct {
	Files []string `json:"files"`
}

func (c *keysCmd) Run(env *cmdline.Env) error {
	files, err := env.Program.MakeKeys(c.Dir, time.Now())
	if err != nil {
		return err
	}

	return c.Print(env, keysResult{files}, func(w io.Writer) {
		for _, f := range files {
			fmt.Fprintln(w, f)
		}
	})
}
