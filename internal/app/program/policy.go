package program

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// CommandLine is the name of the service that publishes commands from the command line: "service:cli".
const CommandLine = "cli"

// Vocabulary returns all names that a program's policies can refer to.
func Vocabulary(set *Catalog) (*policy.Vocabulary, error) {
	// Custom projections do not belong to a single aggregate, so policies name them separately.
	var models []policy.ReadModel
	for _, p := range slices.Concat(set.Projections, set.Indexes) {
		relations := readmodel.RelationsOf(p.Model).Names()
		models = append(models, policy.ReadModel{Name: p.Model.Name(), Relations: relations})
	}

	return policy.NewVocabulary(set.Types, models...)
}

// BuiltInPolicies returns the policies that apply even without a folder of policies: the policies of cqrsflow, of the
// features and of the application. Each reactor, deadline and inbound topic gets a policy for its commands.
func BuiltInPolicies(prog *Program) []policy.Source {
	sources := policy.Defaults()
	for _, feature := range prog.Features {
		sources = append(sources, feature.Policies...)
	}

	for _, d := range prog.Descriptions() {
		if d.Service != "" {
			sources = append(sources, permitCommands(d.Service, string(d.Kind), d.Name, d.Commands...))
		}
	}

	if prog.HasPersonalFields() {
		sources = append(sources, permitCommands(personal.Service, "feature", personal.Service, personal.ForgetType))
	}

	for i, text := range prog.Policies {
		sources = append(sources, policy.Source{
			Name: fmt.Sprintf("cqrsflow.Policies (call %d)", i+1),
			Text: []byte(text),
		})
	}

	return sources
}

// permitCommands returns the policy that lets a part of the program send its commands as a service.
func permitCommands(service, kind, name string, commands ...string) policy.Source {
	var actions []string
	for _, command := range commands {
		actions = append(actions, fmt.Sprintf("Action::%q", command))
	}

	return policy.Source{
		Name: kind + " " + name,
		Text: fmt.Appendf(nil, "@id(%q)\npermit (principal == Service::%q, action in [%s], resource);\n",
			policyID(kind+"-"+name), service, strings.Join(actions, ", ")),
	}
}

// policyID converts any name to a valid policy ID: order.remindAt becomes order-remind-at. An ID that would be too long
// is shortened and ends with a hash of the name.
func policyID(name string) string {
	var id strings.Builder
	for _, r := range name {
		switch {
		case 'a' <= r && r <= 'z' || '0' <= r && r <= '9':
			id.WriteRune(r)
		case 'A' <= r && r <= 'Z':
			id.WriteString("-" + strings.ToLower(string(r)))
		default:
			id.WriteByte('-')
		}
	}

	const maxLength = 64
	if id.Len() <= maxLength {
		return id.String()
	}

	hash := sha256.Sum256([]byte(name))
	suffix := fmt.Sprintf("-%x", hash[:4])
	return id.String()[:maxLength-len(suffix)] + suffix
}

// NewGuard returns the guard for the aggregates and queries of the catalog. Without policies, it permits everything.
func (c *Catalog) NewGuard(policies *policy.Engine, log *slog.Logger) *access.Guard {
	cfg := access.Config{Aggregates: c.Open(), Logger: log}
	if policies != nil {
		cfg.Policies = policies
	}

	for _, table := range c.Tables {
		if table.Tenanted {
			cfg.TenantQueries = append(cfg.TenantQueries, table.Action())
		}
	}

	for _, custom := range c.Queries {
		if custom.Reads.Tenanted {
			cfg.TenantQueries = append(cfg.TenantQueries, custom.Action)
		}

		for _, joined := range custom.Reads.Joins {
			if joined.Tenanted { // The guard already knows the actions of lists and of the history.
				cfg.TenantQueries = append(cfg.TenantQueries, joined.Name+".read")
			}
		}
	}

	return access.NewGuard(cfg)
}
