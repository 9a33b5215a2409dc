package program

import (
	"cmp"
	"slices"
	"strings"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// connectQuery finds the read models that a custom query declares, and checks its relations.
func (r *resolver) connectQuery(q *queryserver.Query) error {
	own, err := findModel(q, q.Model, slices.Concat(r.catalog.ReadModels(), r.catalog.Indexes))
	if err != nil {
		return err
	}

	q.Reads = r.catalog.modelOf(own)
	q.Action = r.readActions(own)[0]
	switch {
	case q.Reads.IsIndex && len(q.Relations) > 0:
		return configErrorf("the query %s reads a search index, so it cannot have Relations: an index lags "+
			"behind the relations", q.Path)
	case q.Reads.IsIndex && len(q.Joins) > 0:
		return configErrorf("the query %s reads a search index, so it cannot have Joins", q.Path)
	}

	q.Conditions = map[string]sqlviews.Relations{q.Model: readmodel.RelationsOf(own.Model)}
	q.JoinActions = map[string][]string{}
	for _, name := range q.Joins {
		if _, isRepeated := q.Conditions[name]; isRepeated {
			return configErrorf("the query %s names the read model %s twice: remove it from Joins", q.Path, name)
		}

		joined, err := findModel(q, name, r.joinable())
		if err != nil {
			return err
		}

		q.Reads.Joins = append(q.Reads.Joins, r.catalog.modelOf(joined))
		q.JoinActions[name] = r.readActions(joined)
		q.Conditions[name] = readmodel.RelationsOf(joined.Model)
	}

	q.SchemaVersions = map[string]int{}
	for _, projection := range r.catalog.ReadModels() {
		q.SchemaVersions[projection.Model.Name()] = projection.Model.SchemaVersion()
	}

	return checkRelations(q)
}

func findModel(q *queryserver.Query, name string, projections []readmodel.Projection) (readmodel.Projection, error) {
	var names []string
	for _, projection := range projections {
		if projection.Model.Name() == name {
			return projection, nil
		}

		names = append(names, projection.Model.Name())
	}

	return readmodel.Projection{}, configErrorf("the query %s reads the read model %q, which this program does not "+
		"add; it adds %s", q.Path, name, cmp.Or(strings.Join(names, ", "), "none"))
}

// joinable returns the read models that policies have actions for: those of the application, the history, and the
// built-in ones that are named after an aggregate type, such as experiments.
func (r *resolver) joinable() []readmodel.Projection {
	projections := append(r.catalog.ReadModels(), consumerserver.HistoryProjection())
	for _, projection := range r.builtinModels {
		if typ, isType := r.catalog.Lookup(projection.Model.Name()); isType && !slices.Contains(r.catalog.Closed, typ) {
			projections = append(projections, projection)
		}
	}

	return projections
}

// readActions returns the actions that policies must permit for the views of a read model.
func (r *resolver) readActions(projection readmodel.Projection) (actions []string) {
	name := projection.Model.Name()
	if name == readstore.HistoryModel.Name {
		for _, typ := range r.catalog.Open() {
			actions = append(actions, access.ReadHistory.Action(typ))
		}

		return actions
	}

	for _, list := range r.catalog.Lists {
		if list.Name() == name {
			return []string{access.Read.Action(list.Type)}
		}
	}

	return []string{name + ".read"}
}

// checkRelations verifies that each relation of a query belongs to one of its read models.
func checkRelations(q *queryserver.Query) error {
	var known []string
	for _, relations := range q.Conditions {
		known = append(known, relations.Names()...)
	}

	for _, name := range q.Relations {
		if !slices.Contains(known, name) {
			return configErrorf("the query %s names the relation %q, which none of its read models has: add "+
				"decider.Relation to the aggregate of a list, or Relations to a projection", q.Path, name)
		}
	}

	return nil
}
