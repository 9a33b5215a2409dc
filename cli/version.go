package cli

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// The linker sets these variables in images and releases, where `go build` may have no access to the commit.
var (
	linkedVersion string
	linkedCommit  string
	linkedDate    string
)

type versionCmd struct {
	cmdline.OutputFlags
}

// versionInfo is the output of the version subcommand.
type versionInfo struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	// Date is the time of the commit, in RFC 3339 format.
	Date     string `json:"date,omitempty"`
	Modified bool   `json:"modified,omitempty"` // The working tree had uncommitted changes.
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// version describes this build. Values that the linker has set take precedence over Go's build information.
func version() versionInfo {
	info := versionInfo{Version: "(devel)", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if build, ok := debug.ReadBuildInfo(); ok {
		if build.Main.Version != "" {
			info.Version = build.Main.Version
		}

		for _, setting := range build.Settings {
			switch setting.Key {
			case "vcs.revision":
				info.Revision = setting.Value
			case "vcs.time":
				info.Date = setting.Value
			case "vcs.modified":
				info.Modified = setting.Value == "true"
			}
		}
	}

	info.Version = cmp.Or(linkedVersion, info.Version)
	info.Revision = cmp.Or(linkedCommit, info.Revision)
	info.Date = cmp.Or(linkedDate, info.Date)
	return info
}

func (c *versionCmd) Run(env *cmdline.Env) error {
	info := version()
	return c.Print(env, info, func(w io.Writer) {
		fmt.Fprintf(w, "%s %s %s %s", env.Name(), info.Version, info.Go, info.Platform)
		if info.Revision != "" {
			fmt.Fprintf(w, " %.12s", info.Revision)
		}
		if info.Date != "" {
			fmt.Fprintf(w, " %s", info.Date)
		}
		if info.Modified {
			fmt.Fprint(w, " (modified)")
		}

		fmt.Fprintln(w)
	})
}
