package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
)

type policyCmd struct {
	Check   policyCheckCmd   `cmd:"" help:"Check policies, and show each mistake with its line."`
	Explain policyExplainCmd `cmd:"" help:"Show whether a principal may do something, and which policies decide that."`
	Schema  policySchemaCmd  `cmd:"" help:"Print everything that policies can refer to, as a Cedar schema."`
	BuiltIn policyBuiltInCmd `cmd:"" help:"Print the built-in policies. Your own folder of policies replaces them, so begin it with a copy."`
}

func newPolicyCmd() policyCmd {
	return policyCmd{
		Check:   policyCheckCmd{Settings: subcommand.NewSettings("Policies")},
		Explain: policyExplainCmd{Settings: subcommand.NewSettings("Policies")},
	}
}

// policySources returns the policies in the given files, or else those in the settings' folder, or else the built-in
// ones.
func policySources(
	e *subcommand.Env,
	s *subcommand.Settings,
	files []string,
) (sources []policy.Source, anonymous []string, err error) {
	c, err := s.Load(e, false)
	switch {
	case err != nil:
		return nil, nil, err
	case len(files) > 0:
		sources, err = policy.ReadFiles(files...)
	case c.Policies.Dir != "":
		sources, err = policy.ReadDir(c.Policies.Dir)
	default:
		sources = app.BuiltInPolicies(e.Program)
	}

	return sources, c.Policies.AnonymousRoles, err
}

type policyCheckCmd struct {
	subcommand.OutputFlags
	Files    []string            `arg:"" optional:"" type:"path" help:"Files or folders of Cedar policies, which are checked together. The default is policy.dir."`
	Settings subcommand.Settings `embed:""`
}

// checked is the result; Problems is never null.
type checked struct {
	Policies int               `json:"policies"`
	Problems []*policy.Problem `json:"problems"`
}

func (c *policyCheckCmd) Run(e *subcommand.Env) error {
	words, err := app.Vocabulary(e.Program.Set)
	if err != nil {
		return err
	}

	sources, _, err := policySources(e, &c.Settings, c.Files)
	if err != nil {
		return err
	}

	out := checked{Problems: []*policy.Problem{}}
	set, err := policy.Parse(words, sources)
	if err == nil {
		out.Policies = set.Len()
	} else if out.Problems = policy.Problems(err); len(out.Problems) == 0 {
		return err
	}

	perr := c.Print(e, out, func(w io.Writer) {
		for _, p := range out.Problems {
			fmt.Fprintln(w, p)
		}

		if len(out.Problems) == 0 {
			fmt.Fprintf(w, "no problems in %d policies\n", out.Policies)
		}
	})
	if perr == nil && err != nil {
		return subcommand.Failed{}
	}

	return perr
}

type policyExplainCmd struct {
	subcommand.OutputFlags
	Principal string              `default:"anonymous" help:"The principal: user:ID, service:NAME or anonymous."`
	Roles     []string            `help:"Roles of the principal."`
	Action    string              `arg:"" help:"A command, such as pay or order.v1.PayOrder, or a query, such as orders.read."`
	Resource  string              `arg:"" optional:"" help:"Stream of the command: AGGREGATE/ID, such as order/o-1."`
	Attr      map[string]string   `help:"Attributes of the stream's state, such as owner=u-1 or status=paid. The others have the values of an empty stream."`
	New       bool                `help:"The stream does not exist yet."`
	Owner     string              `help:"The user that becomes the owner through the command."`
	Backdated bool                `help:"The command sets the time at which it happened."`
	Settings  subcommand.Settings `embed:""`
}

// explained is the result.
type explained struct {
	Principal string   `json:"principal"`
	Roles     []string `json:"roles"`
	Action    string   `json:"action"`
	Resource  string   `json:"resource"`
	// Decision is "allow" or "deny". For a query, "allow" means at least some rows, and Scope which ones.
	Decision string                    `json:"decision"`
	Scope    string                    `json:"scope,omitempty"`
	Policy   string                    `json:"policy"`
	Error    string                    `json:"error,omitempty"`
	Policies []policy.ConsideredPolicy `json:"policies"`
}

func (c *policyExplainCmd) Run(e *subcommand.Env) error {
	who, err := principalOf(c.Principal, c.Roles)
	if err != nil {
		return subcommand.UsageError{Err: err}
	}

	words, err := app.Vocabulary(e.Program.Set)
	if err != nil {
		return err
	}

	sources, anonymous, err := policySources(e, &c.Settings, nil)
	if err != nil {
		return err
	}

	set, err := policy.Parse(words, sources)
	if err != nil {
		return err
	}

	if set, err = set.WithAnonymous(anonymous); err != nil {
		return subcommand.UsageError{Err: err}
	}

	out := explained{
		Principal: who.String(),
		Roles:     who.Roles,
		Action:    c.Action,
		Resource:  c.Resource,
		Decision:  "deny",
	}
	if who.Kind == principal.Anonymous {
		out.Roles = anonymous
	}
	if out.Roles == nil {
		out.Roles = []string{}
	}

	var x policy.Explanation
	if slices.Contains(words.Queries(), c.Action) {
		x, err = c.query(set, who, &out)
	} else {
		x, err = c.command(e, set, who, &out)
	}

	if err != nil {
		return err
	}
	if x.Allowed {
		out.Decision = "allow"
	}

	out.Policy, out.Policies = x.Policy, x.Policies
	if out.Policies == nil {
		out.Policies = []policy.ConsideredPolicy{}
	}
	if x.Err != nil {
		out.Error = x.Err.Error()
	}

	return c.Print(e, out, out.write)
}

// query explains the decision about the user's own rows, unless the user may see all rows.
func (c *policyExplainCmd) query(set *policy.Set, who principal.Principal, out *explained) (policy.Explanation, error) {
	if c.Resource != "" || len(c.Attr) > 0 || c.New || c.Owner != "" || c.Backdated {
		return policy.Explanation{}, subcommand.UsageError{
			Err: fmt.Errorf("%s is a query, which has no resource and no attributes", c.Action),
		}
	}

	scope := set.Scope(who, c.Action)
	out.Resource, _, _ = strings.Cut(c.Action, ".")
	out.Scope = string(scope)
	if scope == policy.None {
		out.Scope = "none"
	}

	return set.ExplainQuery(who, c.Action, scope != policy.All && who.Kind == principal.User)
}

func (c *policyExplainCmd) command(
	e *subcommand.Env,
	set *policy.Set,
	who principal.Principal,
	out *explained,
) (policy.Explanation, error) {
	if c.Resource == "" {
		return policy.Explanation{}, subcommand.UsageError{
			Err: fmt.Errorf("%q is not a query; a command needs a stream: AGGREGATE/ID, such as order/o-1", c.Action),
		}
	}

	t, stream, err := e.Target(c.Resource)
	if err != nil {
		return policy.Explanation{}, err
	}

	ct, err := subcommand.CommandType(t, c.Action)
	if err != nil {
		return policy.Explanation{}, err
	}

	attributes, err := attributesOf(t, c.Attr)
	if err != nil {
		return policy.Explanation{}, subcommand.UsageError{Err: err}
	}

	out.Action = ct.Type
	return set.ExplainCommand(&policy.Request{
		Principal:  who,
		Command:    ct.Type,
		Stream:     stream.Stream,
		Exists:     !c.New,
		Attributes: attributes,
		Owner:      c.Owner,
		Backdated:  c.Backdated,
	})
}

func (x *explained) write(w io.Writer) {
	fmt.Fprintf(w, "%s\tby %s\n", x.Decision, x.Policy)
	if x.Scope != "" {
		fmt.Fprintf(w, "rows\t%s\n", x.Scope)
	}
	if x.Principal == "anonymous" && x.Decision == "allow" {
		fmt.Fprintln(w, "note\tbehind a gateway, the route also needs auth: open")
	}
	if x.Error != "" {
		fmt.Fprintf(w, "error\t%s\n", x.Error)
	}

	for _, p := range x.Policies {
		why := p.Why
		if p.Applies {
			why = "applies"
		}

		fmt.Fprintf(w, "%s\t%s\t%s:%d\t%s\n", p.Effect, p.ID, p.File, p.Line, why)
	}
}

type policySchemaCmd struct{}

func (c *policySchemaCmd) Run(e *subcommand.Env) error {
	words, err := app.Vocabulary(e.Program.Set)
	if err != nil {
		return err
	}

	_, err = io.WriteString(e.Stdout, words.Schema())
	return err
}

type policyBuiltInCmd struct{}

func (c *policyBuiltInCmd) Run(e *subcommand.Env) error {
	for i, s := range app.BuiltInPolicies(e.Program) {
		if i > 0 {
			fmt.Fprintln(e.Stdout)
		}

		if _, err := fmt.Fprintf(e.Stdout, "// %s\n\n%s", s.Name, s.Text); err != nil {
			return err
		}
	}

	return nil
}

// principalOf parses a principal such as "user:u-1".
func principalOf(s string, roles []string) (principal.Principal, error) {
	kind, id, _ := strings.Cut(s, ":")
	p := principal.Principal{Kind: principal.Kind(kind), ID: id, Roles: roles}
	switch {
	case s == "anonymous" && len(roles) > 0:
		return p, errors.New("anonymous has the roles in policy.anonymous_roles; leave out --roles")
	case s == "anonymous":
		return principal.Principal{}, nil
	case p.Kind != principal.User && p.Kind != principal.Service:
		return p, fmt.Errorf("--principal is %q; write user:ID, service:NAME or anonymous", s)
	}

	if err := event.CheckStreamID(id); err != nil {
		return p, fmt.Errorf("--principal: %w", err)
	}

	return p, policy.CheckRoles(roles)
}

// attributesOf returns the attributes of the initial state, with the given ones replaced.
func attributesOf(t *aggregates.Type, given map[string]string) (map[string]any, error) {
	out := t.Attributes(t.Initial())
	for name, text := range given {
		was, ok := out[name]
		if !ok {
			return nil, fmt.Errorf("%s has no attribute %q; `cqrsflow policy schema` lists them", t.Name, name)
		}

		value, err := attribute(was, text)
		if err != nil {
			return nil, fmt.Errorf("the attribute %s is %q: it must be %w", name, text, err)
		}

		out[name] = value
	}

	return out, nil
}

// attribute parses a value of the same type as was.
func attribute(was any, text string) (any, error) {
	switch was.(type) {
	case bool:
		b, err := strconv.ParseBool(text)
		if err != nil {
			return nil, errors.New("true or false")
		}

		return b, nil
	case int64:
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, errors.New("a whole number")
		}

		return n, nil
	}

	return text, nil
}
