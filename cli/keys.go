package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
)

// keysCmd creates files with keys, from which Kubernetes Secrets or mounts can be made. It needs no server and no
// settings.
type keysCmd struct {
	subcommand.OutputFlags
	Dir string `arg:"" type:"path" help:"Folder for principal-keys, console-keys and, for accounts, token-keys and identity-keys. Existing keys are kept."`
}

type keysAnswer struct {
	Files []string `json:"files"`
}

func (c *keysCmd) Run(e *subcommand.Env) error {
	files, err := e.Program.MakeKeys(c.Dir, time.Now())
	if err != nil {
		return err
	}

	return c.Print(e, keysAnswer{files}, func(w io.Writer) {
		for _, f := range files {
			fmt.Fprintln(w, f)
		}
	})
}
