package app

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/catalog"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/processor"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
	"github.com/cqrsflow/cqrsflow/internal/wire/signature"
)

// CommandLine is the name of the service that publishes commands from the command line: "service:cli".
const CommandLine = "cli"

// Vocabulary returns all names that a program's policies can refer to.
func Vocabulary(set *catalog.Catalog) (*policy.Vocabulary, error) {
	// Custom projections do not belong to a single aggregate, so policies name them separately. Their relations are
	// those that their queries apply.
	var models []policy.ReadModel
	for _, p := range slices.Concat(set.Projections, set.Indexes) {
		var relations []string
		for _, query := range set.Queries {
			if query.Model == p.Model.Name() {
				relations = append(relations, query.RelationNames()...)
			}
		}

		slices.Sort(relations)
		models = append(models, policy.ReadModel{Name: p.Model.Name(), Relations: slices.Compact(relations)})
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

// readPolicies reads the keys that sign principals, and the policies. It runs early, because no role may start if a
// policy contains a mistake.
func (p *Process) readPolicies() (err error) {
	if p.Keys, err = p.Settings.Principals.Keyring(); err != nil {
		return err
	}

	settings := &p.Settings.Policies
	p.commandKeys = p.Keys
	if settings.Mode == "off" {
		// Without policies, keys are optional.
		p.commandKeys = cmp.Or(p.Keys, signature.Unkeyed())
		if p.Public() {
			p.Log.Warn("no policies are enforced: anyone who has a token may do and see everything",
				"setting", p.Settings.Name("policy.mode"))
		}

		return nil
	}

	vocabulary, err := Vocabulary(p.Program.Catalog)
	if err != nil {
		return err
	}

	p.Policies, err = policy.New(policy.Config{
		Vocabulary: vocabulary,
		Dir:        settings.Dir,
		BuiltIn:    BuiltInPolicies(p.Program),
		Anonymous:  settings.AnonymousRoles,
		Reloaded:   p.metrics.ObservePolicyReload,
		Logger:     p.Log,
	})
	if err != nil {
		return err
	}

	if p.Has(config.RoleAPI) && p.Policies.PermitsAnonymous() {
		p.Log.Warn("the policies permit anonymous callers, so the HTTP API accepts some requests without a token",
			"anonymousRoles", settings.AnonymousRoles)
	}

	if p.Has(config.RoleAPI) {
		p.warnOfUnpermittedRoutes()
	}

	p.Group.Go(lifecycle.Last, "policies", p.Policies.Run) // Run reloads the policies when their files change.
	return nil
}

// warnOfUnpermittedRoutes logs each route that acts as a service without any permission. That is not an error, because
// the route may need no permission, and policies can be added while the process runs.
func (p *Process) warnOfUnpermittedRoutes() {
	for _, route := range p.Program.Routes {
		service := principal.Principal{Kind: principal.Service, ID: route.Service}
		if route.Service == "" || p.Policies.PermitsAnything(service) {
			continue
		}

		p.Log.Warn("no policy permits anything to the service of a route, so its commands and reads will fail; "+
			"check the name in cqrsflow.AsService, or add a policy for the service",
			"route", route.Pattern(), "service", route.Service)
	}
}

// Authorizer authorizes the commands of a command processor with policies.
type Authorizer struct{ Policies *policy.Engine }

// Authorize implements processor.Authorizer.
func (a Authorizer) Authorize(request *processor.AuthorizationRequest) processor.Decision {
	decision := a.Policies.Command(&policy.Request{
		Principal:  request.Principal,
		Command:    request.Command,
		Tenant:     request.Tenant,
		Aggregate:  request.Aggregate,
		Stream:     request.Stream,
		Exists:     request.Exists,
		Attributes: request.Attributes,
		Members:    request.Members,
		Assigned:   request.Assigned,
		Backdated:  request.Backdated,
	})
	return processor.Decision{Allowed: decision.Allowed, Policy: decision.Policy}
}

// devSignatureValidity is how long signatures are valid in `cqrsflow dev`. A signature's expiry is normally checked
// against the time at which Kafka received the command. The embedded Kafka does not record that time, so with the
// normal validity, a waiting command would expire while `cqrsflow dev` is stopped.
const devSignatureValidity = 24 * time.Hour

// signer returns a signer that signs commands as the named service. It returns nil if there are no keys, which happens
// only in roles that do not need keys.
func (p *Process) signer(service string) *signature.Signer {
	if p.commandKeys == nil {
		return nil
	}

	return &signature.Signer{
		Keys:   p.commandKeys,
		Prefix: p.Settings.General.Prefix,
		As:     principal.Principal{Kind: principal.Service, ID: service},
		Valid:  p.signatureValidity(),
		Clock:  kafkaclient.Now,
	}
}

// signatureValidity returns how long the signatures of this process are valid.
func (p *Process) signatureValidity() time.Duration {
	if p.Local {
		return devSignatureValidity
	}

	return signature.DefaultValid
}
