package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app"
)

// welcome prints the first screen of dev, with all addresses and a first command to try.
func (d *dev) welcome(p *app.Process) {
	f, dir := p.DevFile(), p.Settings.General.Data
	if wd, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(wd, dir); err == nil && !strings.HasPrefix(rel, "..") {
			dir = "." + string(filepath.Separator) + rel
		}
	}

	console := f.Server + "/console"
	switch {
	case p.Backends["console"] == nil:
		console = "none: add console.Part() to the program"
	case d.Program.Feature("accounts") == nil && !p.Settings.Has("oidc.providers"):
		console = "needs a login: add accounts.Part() or oidc.Part() to the program"
	}

	fmt.Fprintf(d.Stdout, `cqrsflow dev is ready (%.1f s)

  Console     %s
  HTTP API    %[3]s   docs: %[3]s/docs
  Operations  %s   /readyz /metrics
  Kafka       %s          topics %s.%s.events, …
  Data        %s

%s%sCtrl-C stops; the data stays for the next start (--reset deletes it).
`, time.Since(d.began).Seconds(), console, f.Server, f.Ops, f.Kafka, f.Prefix,
		d.Program.Logs[len(d.Program.Logs)-1].Name, dir, d.try(f.Server, dir), strings.Join(p.Notes, ""))
}

// try returns commands that send the program's first example of a command. It returns nothing if there is none.
func (d *dev) try(server, dir string) string {
	for _, t := range slices.Backward(d.Program.Types) {
		for _, c := range t.Commands {
			if c.Example == "" || !c.Public {
				continue
			}

			path := fmt.Sprintf("%s/v1/%s/%s-1", server, t.Plural, t.Name[:1])
			tenant := ""
			if t.Tenanted {
				tenant = " -H 'Cqrs-Tenant: acme'"
			}

			return fmt.Sprintf(`Try:
  token=$(jq -r .token '%s/dev.json')
  curl -s %s/%s -H "Authorization: Bearer $token"%[6]s -H 'Content-Type: application/json' \
    -d '%[4]s'
  curl -s %[5]s/state -H "Authorization: Bearer $token"%[6]s

`, dir, path, c.Name, strings.ReplaceAll(c.Example, "'", `'\''`), path, tenant)
		}
	}

	return ""
}
