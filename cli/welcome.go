package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// printWelcome prints the first screen of `cqrsflow dev`, with all addresses and a first command to try.
func (d *devSession) printWelcome(system app.Started, notes []string) {
	devFile := system.DevFile
	dir := system.Settings.General.Data
	// Show the data directory as a relative path if it is below the working directory.
	if wd, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(wd, dir); err == nil && !strings.HasPrefix(rel, "..") {
			dir = "." + string(filepath.Separator) + rel
		}
	}

	console := devFile.Server + "/console"
	switch {
	case system.Backends["console"] == nil:
		console = "none: add console.Part() to the program"
	case d.Program.Feature("accounts") == nil && !system.Settings.Has("oidc.providers"):
		console = "needs a login: add accounts.Part() or oidc.Part() to the program"
	}

	postgres := devFile.Postgres
	if !d.hasOwnPostgres { // That URL may contain a password.
		postgres = "your own server (" + system.Settings.Name("postgres.url") + ")"
	}

	exampleLog := d.Program.Logs[len(d.Program.Logs)-1].Name
	fmt.Fprintf(d.Stdout, `%s dev is ready (%.1f s)

  Console     %s
  HTTP API    %[4]s   docs: %[4]s/docs
  Operations  %s   /readyz /metrics
  Kafka       %s          topics %s.%s.events, …
              %s
  PostgreSQL  %s
  Data        %s

%s%sCtrl-C stops; the data stays for the next start (--reset deletes it).
`, d.Name(), time.Since(d.startTime).Seconds(), console, devFile.Server, devFile.Ops, devFile.Kafka, devFile.Prefix,
		exampleLog, describeTrust(system.Settings.Principals.TrustedTopics), postgres, dir,
		d.exampleCommands(devFile.Server, dir), d.Rename(strings.Join(notes, "")))
}

// describeTrust says to whom unsigned records belong, for a value of the setting principal.trusted_topics.
func describeTrust(trustedTopics string) string {
	switch trustedTopics {
	case config.DevTrustedTopics:
		return "unsigned commands act as service:dev, with the role admin (--principal-trusted-topics)"
	case "":
		return "unsigned commands are anonymous, because other machines can reach Kafka (--principal-trusted-topics)"
	default:
		return "trusted topics: " + strings.Join(strings.Fields(trustedTopics), " ")
	}
}

// exampleCommands returns shell commands that send an example command of the program and read the resulting state. It
// returns "" if no public command has an example.
func (d *devSession) exampleCommands(server, dir string) string {
	for _, aggregate := range slices.Backward(d.Program.Types) {
		for _, command := range aggregate.Commands {
			if command.Example == "" || !command.Public {
				continue
			}

			// The example's stream ID begins with the first letter of the aggregate type, such as "o-1" for an order.
			path := fmt.Sprintf("%s/v1/%s/%s-1", server, aggregate.Plural, aggregate.Name[:1])
			tenant := ""
			if aggregate.Tenanted {
				tenant = " -H 'Cqrs-Tenant: acme'"
			}

			return fmt.Sprintf(`Try:
  token=$(jq -r .token '%s/dev.json')
  curl -s %s/%s -H "Authorization: Bearer $token"%[6]s -H 'Content-Type: application/json' \
    -d '%[4]s'
  curl -s %[5]s/state -H "Authorization: Bearer $token"%[6]s

`, dir, path, command.Name, strings.ReplaceAll(command.Example, "'", `'\''`), path, tenant)
		}
	}

	return ""
}
