package program

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

var (
	pathWord      = regexp.MustCompile(`^[a-z0-9][a-z0-9-]*$`)
	pathParameter = regexp.MustCompile(`^\{[a-z][A-Za-z0-9]*\}$`)
)

func (r *resolver) addQuery(p Part) error {
	if p.Query == nil {
		return nil
	}

	q := Query{Operation: *p.Query}
	segments, err := splitPath(q.Path, "query")
	if err != nil {
		return err
	}

	firstWord := segments[2]
	isPlural := slices.ContainsFunc(r.set.Types, func(t *aggregates.Type) bool { return t.Plural == firstWord })
	if isPlural || anyPathStartsWith(r.builtinPaths, firstWord) {
		return configErrorf("the path %q of a query needs another first word: cqrsflow already uses /v1/%s",
			q.Path, firstWord)
	}

	for _, other := range r.set.Queries {
		if overlap(strings.Split(other.Path, "/"), segments) {
			return configErrorf("the queries %s and %s could both match the same request: change one of the paths",
				other.Path, q.Path)
		}
	}

	if !q.HasHandler() {
		return configErrorf("the query %s has no Handle", q.Path)
	}

	var modelNames []string
	for _, m := range r.set.Models() {
		if m.Name == q.Model {
			q.Reads = m
			q.Action = m.Name + ".read"
		}

		modelNames = append(modelNames, m.Name)
	}

	if q.Reads.Name == "" {
		return configErrorf("the query %s reads the read model %q, which this program does not add; it adds %s",
			q.Path, q.Model, cmp.Or(strings.Join(modelNames, ", "), "none"))
	}

	for _, l := range r.set.Lists {
		if l.Name() == q.Model {
			q.Action = l.Type.Plural + ".read"
		}
	}

	r.set.Queries = append(r.set.Queries, q)
	return nil
}

// anyPathStartsWith reports whether one of the paths begins with /v1/ and the word.
func anyPathStartsWith(paths []string, word string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(path+"/", "/v1/"+word+"/") })
}

// overlap reports whether a request can match the paths of two queries.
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

	for _, s := range segments[1:] {
		isParameter := pathParameter.MatchString(s) && s != "{aggregates}"
		if !isParameter && !pathWord.MatchString(s) {
			return nil, configErrorf("the path %q of a %s has the segment %q, which is neither a word of lowercase "+
				"letters, digits and dashes nor a name in braces", path, kind, s)
		}
	}

	return segments, nil
}
