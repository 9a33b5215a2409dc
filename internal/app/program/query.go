package program

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

var (
	// pathWord matches a fixed segment of a path, such as "open-tickets".
	pathWord = regexp.MustCompile(`^[a-z0-9][a-z0-9-]*$`)
	// pathParameter matches a variable segment of a path, such as "{id}".
	pathParameter = regexp.MustCompile(`^\{[a-z][A-Za-z0-9]*\}$`)
)

// addQuery checks and adds the entry's custom query, if there is one. It must run after all read models were added.
func (r *resolver) addQuery(entry Entry) error {
	if entry.Query == nil {
		return nil
	}

	resolved := queryserver.Query{Operation: *entry.Query}
	segments, err := splitPath(resolved.Path, "query")
	if err != nil {
		return err
	}

	// The segments of "/v1/word" are "", "v1" and "word".
	firstWord := segments[2]
	isPlural := slices.ContainsFunc(r.catalog.Types, func(t *aggregates.Type) bool { return t.Plural == firstWord })
	if isPlural || anyPathStartsWith(r.builtinPaths, firstWord) {
		return configErrorf("the path %q of a query needs another first word: cqrsflow already uses /v1/%s",
			resolved.Path, firstWord)
	}

	for _, other := range r.catalog.Queries {
		if overlap(strings.Split(other.Path, "/"), segments) {
			return configErrorf("the queries %s and %s could both match the same request: change one of the paths",
				other.Path, resolved.Path)
		}
	}

	if !resolved.HasHandler() {
		return configErrorf("the query %s has no Handle", resolved.Path)
	}

	var modelNames []string
	for _, model := range slices.Concat(r.catalog.Models(), r.catalog.IndexModels()) {
		if model.Name == resolved.Model {
			resolved.Reads = model
			resolved.Action = model.Name + ".read"
		}

		modelNames = append(modelNames, model.Name)
	}

	if resolved.Reads.Name == "" {
		return configErrorf("the query %s reads the read model %q, which this program does not add; it adds %s",
			resolved.Path, resolved.Model, cmp.Or(strings.Join(modelNames, ", "), "none"))
	}

	if resolved.Reads.IsIndex && len(resolved.RelationNames()) > 0 {
		return configErrorf("the query %s reads a search index, so it cannot have Relations: an index lags "+
			"behind the relations", resolved.Path)
	}

	if err := checkPublicQuery(resolved); err != nil {
		return err
	}

	resolved.SchemaVersions = map[string]int{}
	resolved.Views = map[string]queryserver.View{}
	for _, projection := range r.catalog.ReadModels() {
		resolved.SchemaVersions[projection.Model.Name()] = projection.Model.SchemaVersion()
	}

	for _, projection := range append(r.catalog.ReadModels(), consumerserver.HistoryProjection()) {
		for name, table := range projection.Model.Views() {
			resolved.Views[name] = queryserver.View{Model: projection.Model.Name(), Table: table}
		}
	}

	if err := resolved.CheckRelations(); err != nil {
		return err
	}

	for _, list := range r.catalog.Lists {
		if list.Name() != resolved.Model {
			continue
		}

		resolved.Action = list.Type.Plural + ".read"
		for _, name := range resolved.RelationNames() {
			if _, isDeclared := list.Type.Relation(name); !isDeclared {
				return configErrorf("the query %s applies the relation %q, which the aggregate %s does not have: add "+
					"decider.Relation", resolved.Path, name, list.Type.Name)
			}
		}
	}

	r.catalog.Queries = append(r.catalog.Queries, resolved)
	return nil
}

// anyPathStartsWith reports whether one of the paths begins with /v1/ and the word.
func anyPathStartsWith(paths []string, word string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(path+"/", "/v1/"+word+"/") })
}

// overlap reports whether one request can match both paths. The paths are given as segments.
func overlap(a, b []string) bool {
	return slices.EqualFunc(a, b, func(a, b string) bool {
		return a == b || pathParameter.MatchString(a) || pathParameter.MatchString(b)
	})
}

// splitPath validates and splits a path that the application adds. kind names the owner of the path in errors.
func splitPath(path, kind string) ([]string, error) {
	segments := strings.Split(path, "/")
	if len(segments) < 3 || segments[0] != "" || segments[1] != "v1" || !pathWord.MatchString(segments[2]) {
		return nil, configErrorf("the path %q of a %s must begin with /v1/ and a word of lowercase letters, "+
			"digits and dashes, such as /v1/open-tickets", path, kind)
	}

	for _, segment := range segments[1:] {
		isParameter := pathParameter.MatchString(segment) && segment != "{aggregates}"
		if !isParameter && !pathWord.MatchString(segment) {
			return nil, configErrorf("the path %q of a %s has the segment %q, which is neither a word of lowercase "+
				"letters, digits and dashes nor a name in braces", path, kind, segment)
		}
	}

	return segments, nil
}
