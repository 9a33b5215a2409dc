package service

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// CustomQuery is a query that the application defines. Its path may contain variables in braces.
type CustomQuery struct {
	Operation
	// Reads is the read model that the query reads.
	Reads readstore.Model
	// Action is the name of the query in policies, such as "open_tickets.read".
	Action string
	// Handle sets the request's Tx and runs the Operation.
	Handle func(ctx context.Context, r *query.Request) (any, error)
}

// FindCustomQuery returns the custom query with a path, or event.ErrConfig if there is none.
func (s *Service) FindCustomQuery(path string) (CustomQuery, error) {
	for _, custom := range s.cfg.CustomQueries {
		if custom.Path == path {
			return custom, nil
		}
	}

	return CustomQuery{}, fmt.Errorf("%w: the application has no query %s; add it with cqrsflow.Query",
		event.ErrConfig, path)
}

// pathVariable matches a variable in a path, such as "{id}".
var pathVariable = regexp.MustCompile(`\{(\w+)\}`)

// SplitArguments divides named values into the variables of the query's path and its parameters.
func (q CustomQuery) SplitArguments(values map[string]string) (reads.Arguments, error) {
	args := reads.Arguments{Path: map[string]string{}, Params: maps.Clone(values)}
	for _, match := range pathVariable.FindAllStringSubmatch(q.Path, -1) {
		name := match[1]
		if values[name] == "" {
			return reads.Arguments{}, fmt.Errorf("%w: %s needs the parameter %s", event.ErrInvalid, q.Path, name)
		}

		args.Path[name] = values[name]
		delete(args.Params, name)
	}

	return args, nil
}

// RunCustomQuery runs a custom query. Permissions, positions and quotas apply as for every other query.
func (s *Service) RunCustomQuery(
	ctx context.Context, req reads.Request, custom CustomQuery, args reads.Arguments,
) (any, error) {
	input := &query.Request{
		Path:      args.Path,
		Params:    url.Values{},
		Principal: s.cfg.Guard.CallerFor(ctx, custom.Action),
		Tenant:    principal.Tenant(ctx),
	}
	for _, name := range slices.Sorted(maps.Keys(args.Path)) {
		if err := reads.CheckText(args.Path[name]); err != nil {
			return nil, invalidArgument(name, "%v", err)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(args.Params)) {
		if err := custom.checkParam(name, args.Params[name]); err != nil {
			return nil, invalidArgument(name, "%v", err)
		}

		input.Params.Set(name, args.Params[name])
	}

	scope, err := s.authorizeCustomQuery(ctx, req.Origin, custom, input)
	if err != nil {
		return nil, err
	}

	var awaited []string
	for {
		response, late, err := s.runCustomQueryOnce(ctx, req, custom, *input, scope, awaited)
		if late == "" || err != nil {
			return response, err
		}

		if _, err := s.waitForPositions(ctx, req, readstore.Model{Name: late}); err != nil {
			return nil, readstore.Explain(err)
		}

		awaited = append(awaited, late)
	}
}

// runCustomQueryOnce calls the handler. If that has joined a read model that was neither ready nor awaited, the result
// is only the name of that read model.
func (s *Service) runCustomQueryOnce(
	ctx context.Context, req reads.Request, custom CustomQuery, input query.Request, scope policy.Scope,
	awaited []string,
) (response any, late string, err error) {
	ctx, read, err := s.BeginRead(ctx, req, custom.Reads)
	if err != nil {
		return nil, "", err
	}
	defer read.End(&err)

	if err := s.checkRowsCurrent(ctx, req, custom.Reads.Name, scope); err != nil {
		return nil, "", err
	}

	if err := s.reportGaps(ctx, req, custom.Reads); err != nil {
		return nil, "", err
	}

	// The handler may change its request.
	input.Path = maps.Clone(input.Path)
	input.Params = maps.Clone(input.Params)
	ready := append(s.readyModels(req, custom), awaited...)
	response, err = custom.Handle(ctx, &input)
	joined := joinedBy(&input)
	if i := slices.IndexFunc(joined, func(name string) bool { return !slices.Contains(ready, name) }); i >= 0 {
		return nil, joined[i], nil
	}

	if err := s.confirmJoins(ctx, req, joined); err != nil {
		return nil, "", err
	}

	return response, "", err
}

// checkParam verifies that the query declares the parameter, and that the value is valid.
func (q CustomQuery) checkParam(name, value string) error {
	if _, isDeclared := q.Params[name]; !isDeclared {
		declared := slices.Sorted(maps.Keys(q.Params))
		return fmt.Errorf("there is no such parameter; the query declares [%s]", strings.Join(declared, ", "))
	}

	if value == "" && !reads.MayBeEmpty(name) {
		return errEmpty
	}

	return reads.CheckText(value)
}

// authorizeCustomQuery checks the caller's tenant and permission. It restricts the input to the rows that the caller
// may see, and returns the scope of these rows.
func (s *Service) authorizeCustomQuery(
	ctx context.Context, origin access.Origin, custom CustomQuery, input *query.Request,
) (policy.Scope, error) {
	if custom.Reads.Tenanted {
		if _, err := aggregates.TenantOf(ctx, "the rows of "+custom.Reads.Name); err != nil {
			return policy.Scope{}, err
		}
	}

	permitted, err := s.cfg.Guard.RequireScopeOfQuery(ctx, origin, custom.Action, custom.Public)
	if err != nil {
		return policy.Scope{}, err
	}

	scope := custom.Restrict(input, permitted)
	if scope.IsNone() {
		reason := fmt.Sprintf("the caller may see only some rows (%s), and the query lacks these Relations", permitted)
		return policy.Scope{}, s.cfg.Guard.DenyRead(ctx, origin, custom.Action, reason)
	}

	return scope, nil
}
