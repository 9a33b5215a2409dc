package cli

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

type policyCmd struct {
	Check   policyCheckCmd   `cmd:"" help:"Validate policies and show each error with its line."`
	Explain policyExplainCmd `cmd:"" help:"Show whether a principal may perform an action, and which policies decide it."`
	Schema  policySchemaCmd  `cmd:"" help:"Print the Cedar schema with all types and actions that policies can refer to."`
	BuiltIn policyBuiltInCmd `cmd:"" help:"Print the built-in policies. A custom policy directory replaces them, so start it with a copy."`
}

func newPolicyCmd() policyCmd {
	return policyCmd{
		Check:   policyCheckCmd{Settings: cmdline.NewSettings("Policies")},
		Explain: policyExplainCmd{Settings: cmdline.NewSettings("Policies")},
	}
}

// policySources returns the policies in the given files. Without files, it returns the policies in the directory that
// the policy.dir setting names. If that setting is empty too, it returns the built-in policies. It also returns the
// roles of anonymous callers.
func policySources(
	env *cmdline.Env,
	flags *cmdline.Settings,
	files []string,
) (sources []policy.Source, anonymousRoles []string, err error) {
	settings, err := flags.Load(env, standardDefaults)
	if err != nil {
		return nil, nil, err
	}

	switch {
	case len(files) > 0:
		sources, err = policy.ReadFiles(files...)
	case settings.Policies.Dir != "":
		sources, err = policy.ReadDir(settings.Policies.Dir)
	default:
		sources = program.BuiltInPolicies(env.Program)
	}

	return sources, settings.Policies.AnonymousRoles, err
}

type policyCheckCmd struct {
	cmdline.OutputFlags
	Files    []string         `arg:"" optional:"" type:"path" help:"Files or folders of Cedar policies, which are checked together. The default is policy.dir."`
	Settings cmdline.Settings `embed:""`
}

// policyCheckResult is the output of "policy check". Problems is never null.
type policyCheckResult struct {
	Policies int               `json:"policies"`
	Problems []*policy.Problem `json:"problems"`
}

func (c *policyCheckCmd) Run(env *cmdline.Env) error {
	vocabulary, err := program.Vocabulary(env.Program.Catalog)
	if err != nil {
		return err
	}

	sources, _, err := policySources(env, &c.Settings, c.Files)
	if err != nil {
		return err
	}

	result := policyCheckResult{Problems: []*policy.Problem{}}
	set, parseErr := policy.Parse(vocabulary, sources)
	if parseErr != nil {
		result.Problems = policy.Problems(parseErr)
		if len(result.Problems) == 0 {
			return parseErr
		}
	} else {
		result.Policies = set.Len()
	}

	return c.PrintCheck(env, result, parseErr == nil, func(w io.Writer) {
		for _, problem := range result.Problems {
			fmt.Fprintln(w, problem)
		}

		if len(result.Problems) == 0 {
			fmt.Fprintf(w, "no problems in %d policies\n", result.Policies)
		}
	})
}

type policyExplainCmd struct {
	cmdline.OutputFlags
	Principal string            `default:"anonymous" help:"The principal: user:ID, service:NAME or anonymous."`
	Roles     []string          `help:"Roles of the principal."`
	Action    string            `arg:"" help:"A command, such as pay or order.v1.PayOrder, or a query, such as orders.read."`
	Resource  string            `arg:"" optional:"" help:"Stream of the command: [TENANT/]AGGREGATE/ID, such as order/o-1."`
	Attr      map[string]string `help:"Attributes and relations of the stream's state, such as status=paid, owner=u-1 or editors=u-1,u-2. All others have their initial values."`
	New       bool              `help:"Assume that the stream does not exist yet."`
	Assigns   map[string]string `help:"Relations that the command assigns to users, such as owner=u-1."`
	Body      string            `placeholder:"JSON" help:"The command's fields, including prepared ones. Required if a policy reads them."`
	Backdated bool              `help:"Assume that the command sets its own effective time."`
	Settings  cmdline.Settings  `embed:""`
}

// policyExplainResult is the output of "policy explain".
type policyExplainResult struct {
	Principal string   `json:"principal"`
	Roles     []string `json:"roles"`
	Action    string   `json:"action"`
	Resource  string   `json:"resource"`
	// Decision is "allow" or "deny". For a query, "allow" means that at least some rows are visible.
	// Scope names the visible rows: "all", "none", or a condition on relations, such as "customer or driver".
	Decision string                    `json:"decision"`
	Scope    string                    `json:"scope,omitempty"`
	Policy   string                    `json:"policy"`
	Error    string                    `json:"error,omitempty"`
	Policies []policy.ConsideredPolicy `json:"policies"`
}

func (c *policyExplainCmd) Run(env *cmdline.Env) error {
	caller, err := parsePrincipal(c.Principal, c.Roles)
	if err != nil {
		return cmdline.UsageError{Err: err}
	}

	vocabulary, err := program.Vocabulary(env.Program.Catalog)
	if err != nil {
		return err
	}

	sources, anonymousRoles, err := policySources(env, &c.Settings, nil)
	if err != nil {
		return err
	}

	set, err := policy.Parse(vocabulary, sources)
	if err != nil {
		return err
	}

	if set, err = set.WithAnonymous(anonymousRoles); err != nil {
		return cmdline.UsageError{Err: err}
	}

	result := policyExplainResult{
		Principal: caller.String(),
		Roles:     caller.Roles,
		Action:    c.Action,
		Resource:  c.Resource,
		Decision:  "deny",
	}
	if caller.Kind == principal.Anonymous {
		result.Roles = anonymousRoles
	}
	if result.Roles == nil {
		result.Roles = []string{}
	}

	var explanation policy.Explanation
	if slices.Contains(vocabulary.Queries(), c.Action) {
		explanation, err = c.explainQuery(set, caller, &result)
	} else {
		explanation, err = c.explainCommand(env, set, caller, &result)
	}

	if err != nil {
		return err
	}
	if explanation.Allowed {
		result.Decision = "allow"
	}

	result.Policy = explanation.Policy
	result.Policies = explanation.Policies
	if result.Policies == nil {
		result.Policies = []policy.ConsideredPolicy{}
	}
	if explanation.Err != nil {
		result.Error = explanation.Err.Error()
	}

	return c.Print(env, result, result.write)
}

// explainQuery explains whether the caller may run a query, and sets the resource and scope of result.
func (c *policyExplainCmd) explainQuery(
	set *policy.Set,
	caller principal.Principal,
	result *policyExplainResult,
) (policy.Explanation, error) {
	hasCommandArguments := c.Resource != "" || len(c.Attr) > 0 || c.New || len(c.Assigns) > 0 || c.Backdated ||
		c.Body != ""
	if hasCommandArguments {
		return policy.Explanation{}, cmdline.UsageErrorf(
			"%s is a query, which has no resource and no attributes", c.Action)
	}

	result.Resource, _, _ = strings.Cut(c.Action, ".")
	result.Scope = set.Scope(caller, c.Action).String()
	return set.ExplainQuery(caller, c.Action)
}

// explainCommand explains whether the caller may send a command. It sets result.Action to the command's full type name.
func (c *policyExplainCmd) explainCommand(
	env *cmdline.Env,
	set *policy.Set,
	caller principal.Principal,
	result *policyExplainResult,
) (policy.Explanation, error) {
	if c.Resource == "" {
		return policy.Explanation{}, cmdline.UsageErrorf(
			"%q is not a query; a command needs a stream: AGGREGATE/ID, such as order/o-1", c.Action)
	}

	aggregate, stream, err := env.Target(c.Resource)
	if err != nil {
		return policy.Explanation{}, err
	}

	commandType, err := cmdline.CommandType(aggregate, c.Action)
	if err != nil {
		return policy.Explanation{}, err
	}

	facts := aggregate.Facts(stream.Stream, aggregate.Initial())
	facts.Assigned = aggregates.Members{}
	var body proto.Message
	if c.Body != "" {
		decoded, err := aggregate.Codec.DecodeCommand(commandType.Type, codec.ContentTypeJSON, []byte(c.Body))
		if err != nil {
			return policy.Explanation{}, cmdline.UsageErrorf("--body: %v", err)
		}

		body, _ = decoded.(proto.Message)
		maps.Copy(facts.Assigned, aggregate.Assigned(decoded))
	}

	if err := c.applyFlags(aggregate, facts); err != nil {
		return policy.Explanation{}, cmdline.UsageError{Err: err}
	}

	result.Action = commandType.Type
	explanation, err := set.ExplainCommand(&policy.Request{
		Principal: caller,
		Command:   commandType.Type,
		Tenant:    stream.Tenant,
		Aggregate: stream.Aggregate,
		Stream:    stream.Stream,
		Exists:    !c.New,
		Facts:     func() aggregates.Facts { return facts },
		Backdated: c.Backdated,
		Body:      body,
	})
	if errors.Is(err, policy.ErrNoBody) {
		return explanation, cmdline.UsageErrorf("a policy reads the fields of %s; give them with --body",
			commandType.Type)
	}

	return explanation, err
}

// write prints the result as a table.
func (r *policyExplainResult) write(w io.Writer) {
	fmt.Fprintf(w, "%s\tby %s\n", r.Decision, r.Policy)
	if r.Scope != "" {
		fmt.Fprintf(w, "rows\t%s\n", r.Scope)
	}
	if r.Principal == "anonymous" && r.Decision == "allow" {
		fmt.Fprintln(w, "note\tbehind a gateway, the route also needs auth: open")
	}
	if r.Error != "" {
		fmt.Fprintf(w, "error\t%s\n", r.Error)
	}

	for _, p := range r.Policies {
		why := p.Why
		if p.Applies {
			why = "applies"
		}

		fmt.Fprintf(w, "%s\t%s\t%s:%d\t%s\n", p.Effect, p.ID, p.File, p.Line, why)
	}
}

type policySchemaCmd struct{}

func (c *policySchemaCmd) Run(env *cmdline.Env) error {
	vocabulary, err := program.Vocabulary(env.Program.Catalog)
	if err != nil {
		return err
	}

	_, err = io.WriteString(env.Stdout, vocabulary.Schema())
	return err
}

type policyBuiltInCmd struct{}

func (c *policyBuiltInCmd) Run(env *cmdline.Env) error {
	for i, source := range program.BuiltInPolicies(env.Program) {
		if i > 0 {
			fmt.Fprintln(env.Stdout)
		}

		text, err := textfile.Decode(source.Text)
		if err != nil {
			return fmt.Errorf("%s: %w", source.Name, err)
		}
		if _, err := fmt.Fprintf(env.Stdout, "// %s\n\n%s", source.Name, text); err != nil {
			return err
		}
	}

	return nil
}

// parsePrincipal parses a principal such as "user:u-1".
func parsePrincipal(text string, roles []string) (principal.Principal, error) {
	kind, id, _ := strings.Cut(text, ":")
	caller := principal.Principal{Kind: principal.Kind(kind), ID: id, Roles: roles}
	switch {
	case text == "anonymous" && len(roles) > 0:
		return caller, errors.New("anonymous has the roles in policy.anonymous_roles; leave out --roles")
	case text == "anonymous":
		return principal.Principal{}, nil
	case caller.Kind != principal.User && caller.Kind != principal.Service:
		return caller, fmt.Errorf("--principal is %q; write user:ID, service:NAME or anonymous", text)
	}

	if strings.Contains(id, "/") {
		return caller, fmt.Errorf("--principal is %q; leave out the tenant, because policies are the same in "+
			"all tenants", text)
	}

	if err := event.CheckStreamID(id); err != nil {
		return caller, fmt.Errorf("--principal: %w", err)
	}

	return caller, policy.CheckRoles(roles)
}

// applyFlags sets the attributes and the users that --attr and --assigns name.
func (c *policyExplainCmd) applyFlags(aggregate *aggregates.Type, facts aggregates.Facts) (err error) {
	for name, text := range c.Assigns {
		if facts.Assigned[name], err = parseUsers(aggregate, name, text); err != nil {
			return err
		}
	}

	for name, text := range c.Attr {
		if _, isRelation := aggregate.Relation(name); isRelation {
			if facts.Members[name], err = parseUsers(aggregate, name, text); err != nil {
				return err
			}

			continue
		}

		initial, ok := facts.Attributes[name]
		if !ok {
			return fmt.Errorf("%s has no attribute %q; `cqrsflow policy schema` lists them", aggregate.Name, name)
		}

		if facts.Attributes[name], err = parseAttribute(initial, text); err != nil {
			return fmt.Errorf("the attribute %s is %q: it must be %w", name, text, err)
		}
	}

	return nil
}

// parseUsers parses the IDs of the users in a relation, which are separated by commas.
func parseUsers(aggregate *aggregates.Type, name, text string) ([]string, error) {
	relation, ok := aggregate.Relation(name)
	if !ok {
		return nil, fmt.Errorf("%s has no relation %q; `cqrsflow policy schema` lists them", aggregate.Name, name)
	}

	users := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
	if len(users) > 1 && !relation.Many {
		return nil, fmt.Errorf("the relation %s is %q: it can have only one user", name, text)
	}

	return users, nil
}

// parseAttribute parses text as a value of the same type as initial. Its error describes a valid value.
func parseAttribute(initial any, text string) (any, error) {
	switch initial.(type) {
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
