package cli

import (
	"fmt"
	"io"
	"runtime"
	"runtime/debug"

	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
)

// Set by the linker when an image or a release is built, because `go build` may not know the commit there.
var (
	linkedVersion string
	linkedCommit  string
	linkedDate    string
)

type versionCmd struct {
	subcommand.OutputFlags
}

type versionInfo struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	// Date is that of the commit, in RFC 3339.
	Date     string `json:"date,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// version returns the values that the linker has set, or else those in the build information.
func version() versionInfo {
	v := versionInfo{Version: "(devel)", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if b, ok := debug.ReadBuildInfo(); ok {
		if b.Main.Version != "" {
			v.Version = b.Main.Version
		}

		for _, s := range b.Settings {
			switch s.Key {
			case "vcs.revision":
				v.Revision = s.Value
			case "vcs.time":
				v.Date = s.Value
			case "vcs.modified":
				v.Modified = s.Value == "true"
			}
		}
	}

	for to, linked := range map[*string]string{
		&v.Version:  linkedVersion,
		&v.Revision: linkedCommit,
		&v.Date:     linkedDate,
	} {
		if linked != "" {
			*to = linked
		}
	}

	return v
}

func (c *versionCmd) Run(e *subcommand.Env) error {
	v := version()
	return c.Print(e, v, func(w io.Writer) {
		fmt.Fprintf(w, "cqrsflow %s %s %s", v.Version, v.Go, v.Platform)
		if v.Revision != "" {
			fmt.Fprintf(w, " %.12s", v.Revision)
		}
		if v.Date != "" {
			fmt.Fprintf(w, " %s", v.Date)
		}
		if v.Modified {
			fmt.Fprint(w, " (modified)")
		}

		fmt.Fprintln(w)
	})
}
