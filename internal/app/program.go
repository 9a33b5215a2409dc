package app

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/domain/experiment"
	"github.com/cqrsflow/cqrsflow/domain/user"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/elastic"
	"github.com/cqrsflow/cqrsflow/internal/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/program"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/services/api"
	"github.com/cqrsflow/cqrsflow/services/gateway"
)

// Program returns the program with the parts that it adds to cqrsflow. Errors wrap event.ErrConfig.
func Program(parts ...program.Part) (*program.Set, error) {
	own := program.Set{
		Accounts:    slices.ContainsFunc(parts, func(p program.Part) bool { return p.Accounts }),
		Experiments: slices.ContainsFunc(parts, func(p program.Part) bool { return p.Experiments }),
	}
	if own.Accounts {
		own.Types = append(own.Types, aggregates.Must(user.Aggregate.Type()))
	}
	if own.Experiments {
		own.Types = append(own.Types, aggregates.Must(experiment.Aggregate.Type()))
	}
	b := program.Built{Types: own.Types, Projections: builtInProjections(&own, ""), Others: []string{"processor"}, Accounts: own.Accounts, Experiments: own.Experiments}
	for _, rt := range routes(&own).Routes {
		b.Paths = append(b.Paths, rt.Path)
	}
	s, err := program.New(b, parts...)
	if err != nil {
		return nil, err
	}
	if len(s.Open()) == 0 {
		return nil, fmt.Errorf("%w: this program has no aggregates: add cqrsflow.Aggregate", event.ErrConfig)
	}
	return s, nil
}

// addOwn adds the lists and queries of the program to the API. index is nil without Elasticsearch.
func addOwn(c *api.Config, all *program.Set, pool pgschema.DB, index *elastic.Client) {
	c.Models, c.Comments, c.Composites = all.Models(), all.Comments, all.Composites
	for _, l := range all.Lists {
		c.Lists = append(c.Lists, api.Listed{Collection: l, States: query.NewStates(pool, l, index)})
	}
	for _, q := range all.Queries {
		c.Own = append(c.Own, api.Own{Operation: q.Operation, Reads: q.Reads, Action: q.Action,
			Answer: func(ctx context.Context, r *query.Request) (any, error) { return q.Run(ctx, pool, r) }})
	}
}

// routes returns the gateway's routes without those in its file.
func routes(s *program.Set) gateway.Table {
	t := gateway.Defaults()
	t.Routes = slices.DeleteFunc(t.Routes, func(rt gateway.Route) bool {
		return !s.Accounts && rt.Backend == "identity" || !s.Experiments && strings.HasPrefix(rt.Path, "/v1/experiments")
	})
	return t.WithQueries(s.Paths()...).WithComposites(s.Composites...)
}
