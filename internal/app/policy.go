package app

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/producer/processor"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// CommandLine is the service that publishes from the command line: "service:cli".
const CommandLine = "cli"

// Vocabulary returns everything that a program's policies can refer to.
func Vocabulary(s *program.Set) (*policy.Vocabulary, error) {
	var names []string // read models that do not show a single aggregate
	for _, p := range s.Projections {
		names = append(names, p.Model.Name())
	}

	return policy.NewVocabulary(s.Types, names...)
}

// BuiltInPolicies returns the policies that apply without a folder of policies: those of cqrsflow and of the program,
// and one for each reactor and deadline of the program, which permits the commands that it sends.
func BuiltInPolicies(s *Program) []policy.Source {
	out := policy.Defaults()
	for _, f := range s.Features {
		out = append(out, f.Policies...)
	}

	for _, r := range s.Reactors {
		out = append(out, permitting("reactor", r.Name, slices.Sorted(maps.Keys(r.Targets))...))
	}

	for _, d := range s.Deadlines {
		out = append(out, permitting("deadline", d.Name(), schemas.Name(d.Command)))
	}

	for i, text := range s.Policies {
		out = append(out, policy.Source{Name: fmt.Sprintf("cqrsflow.Policies (call %d)", i+1), Text: []byte(text)})
	}

	return out
}

// permitting returns the policy that lets a reactor or a deadline of the program send its commands.
func permitting(kind, name string, commands ...string) policy.Source {
	var actions []string
	for _, command := range commands {
		actions = append(actions, fmt.Sprintf("Action::%q", command))
	}

	return policy.Source{
		Name: kind + " " + name,
		Text: fmt.Appendf(nil, "@id(%q)\npermit (principal == Service::%q, action in [%s], resource);\n",
			policyID(kind+"-"+name), reactors.ServiceName, strings.Join(actions, ", ")),
	}
}

// policyID makes a valid policy ID of any name: order.remindAt becomes order-remind-at. A long one ends with a hash.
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

	const most = 64
	if id.Len() <= most {
		return id.String()
	}

	hash := fmt.Sprintf("-%x", sha256.Sum256([]byte(name)))[:9]
	return id.String()[:most-len(hash)] + hash
}

// readPolicies reads the policies. That happens first, because nothing may start if they contain a mistake.
func (p *Process) readPolicies() (err error) {
	if p.Keys, err = p.Settings.Principals.Keyring(); err != nil {
		return err
	}

	c := &p.Settings.Policies
	p.commandKeys = p.Keys
	if c.Mode == "off" {
		p.commandKeys = cmp.Or(p.Keys, principal.Unkeyed())
		if p.Public() {
			p.Log.Warn("no policies are enforced: anyone who has a token may do and see everything",
				"setting", p.Settings.Name("policy.mode"))
		}

		return nil
	}

	words, err := Vocabulary(p.Program.Set)
	if err != nil {
		return err
	}

	p.Policies, err = policy.New(policy.Config{
		Vocabulary: words,
		Dir:        c.Dir,
		BuiltIn:    BuiltInPolicies(p.Program),
		Anonymous:  c.AnonymousRoles,
		Reloaded:   p.metrics.ObservePolicyReload,
		Logger:     p.Log,
	})
	if err != nil {
		return err
	}

	if p.Has(config.RoleAPI) && p.Policies.PermitsAnonymous() {
		p.Log.Warn("the policies permit anonymous callers, so the HTTP API accepts some requests without a token",
			"anonymousRoles", c.AnonymousRoles)
	}

	p.Group.Go(lifecycle.Last, "policies", p.Policies.Run) // it watches their files
	return nil
}

// Authorizer lets policies decide for a command processor.
type Authorizer struct{ Policies *policy.Engine }

// Authorize implements producer.Authorizer.
func (a Authorizer) Authorize(q *processor.AuthorizationRequest) processor.Decision {
	d := a.Policies.Command(&policy.Request{
		Principal:  q.Principal,
		Command:    q.Command,
		Stream:     q.Stream,
		Exists:     q.Exists,
		Attributes: q.Attributes,
		Owner:      q.Owner,
		Backdated:  q.Backdated,
	})
	return processor.Decision{Allowed: d.Allowed, Policy: d.Policy}
}

// devValid is how long signatures are valid in dev. Its Kafka keeps no time, so a command would expire while dev is
// off.
const devValid = 24 * time.Hour

// signer returns what signs as a service, or nil if there are no keys, in a role that needs none.
func (p *Process) signer(service string) *principal.Signer {
	if p.commandKeys == nil {
		return nil
	}

	s := &principal.Signer{
		Keys:  p.commandKeys,
		As:    principal.Principal{Kind: principal.Service, ID: service},
		Clock: kafkaclient.Now,
	}
	if p.Local {
		s.Valid = devValid
	}

	return s
}

// Signing publishes commands that are signed as a service. The publisher itself, which the API uses too, does not sign.
type Signing struct {
	publisher *producer.Publisher
	signer    *principal.Signer
}

// As returns a publisher that signs as the service.
func (p *Process) As(service string) Signing { return Signing{p.publisher, p.signer(service)} }

// Enqueue signs a command and passes it to the publisher.
func (s Signing) Enqueue(
	ctx context.Context,
	c event.Command,
	aggregate, contentType string,
	body []byte,
	done func(event.Outcome, error),
) error {
	if err := s.sign(&c, aggregate, contentType, body); err != nil {
		return err
	}

	return s.publisher.Enqueue(ctx, c, aggregate, contentType, body, done)
}

// Do signs a command and passes it to the publisher.
func (s Signing) Do(
	ctx context.Context,
	c event.Command,
	aggregate, contentType string,
	body []byte,
) (event.Outcome, error) {
	if err := s.sign(&c, aggregate, contentType, body); err != nil {
		return event.Outcome{}, err
	}

	return s.publisher.Do(ctx, c, aggregate, contentType, body)
}

// Await signs a command and passes it to the publisher.
func (s Signing) Await(
	ctx context.Context,
	c event.Command,
	aggregate, contentType string,
	body []byte,
	u producer.Until,
) (first, last event.Outcome, err error) {
	if err := s.sign(&c, aggregate, contentType, body); err != nil {
		return first, last, err
	}

	return s.publisher.Await(ctx, c, aggregate, contentType, body, u)
}

// sign signs a command. The signature includes its ID, so a command without one gets it here.
func (s Signing) sign(c *event.Command, aggregate, contentType string, body []byte) error {
	c.Aggregate = aggregate
	if c.ID == "" {
		c.ID = producer.NewCommandID()
	}

	return s.signer.Sign(c, contentType, body)
}
