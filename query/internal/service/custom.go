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
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	"github.com/cqrsflow/cqrsflow/query"
)

// CustomQuery is a query that the application defines. Its path may contain variables in braces.
type CustomQuery struct {
	Query
	// Handle runs the Operation for a caller.
	Handle func(ctx context.Context, caller sqlviews.Caller, r *query.Request) (any, error)
}

// Query is a custom query with its read models.
type Query struct {
	Operation
	// Reads is the read model that the query reads, with those that it joins.
	Reads readstore.Model
	// Action is the name of the query in policies, such as "open_tickets.read".
	Action string
	// JoinActions contains the actions that policies must permit for each joined read model, by its name.
	JoinActions map[string][]string
	// Conditions contains the relations of each read model, by its name.
	Conditions map[string]sqlviews.Relations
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
) (_ any, err error) {
	input := &query.Request{
		Path:       maps.Clone(args.Path),
		Params:     url.Values{},
		Principal:  s.cfg.Guard.CallerFor(ctx, custom.Action),
		Tenant:     principal.Tenant(ctx),
		IsDownload: args.IsDownload,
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

	caller, err := s.authorizeCustomQuery(ctx, req.Origin, custom.Query)
	if err != nil {
		return nil, err
	}

	ctx, read, err := s.BeginRead(ctx, req, custom.Reads)
	if err != nil {
		return nil, err
	}
	defer read.End(&err)

	for model := range custom.Reads.WithJoins() {
		permitted, _ := caller.Model(model.Name)
		if err := s.checkRowsCurrent(ctx, req, model, permitted.Scope); err != nil {
			return nil, err
		}
		if err := s.reportGaps(ctx, req, model); err != nil {
			return nil, err
		}
	}

	response, err := custom.Handle(ctx, caller, input)
	if refusal, isRefused := sqlviews.RefusalIn(err); isRefused {
		return nil, s.explainRefusal(ctx, req.Origin, custom.Query, caller, refusal)
	}

	return response, err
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
