package program

import (
	"regexp"
	"slices"
	"strings"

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
	if r.isFirstWordTaken(firstWord) {
		return configErrorf("the path %q of a query needs another first word: cqrsflow already uses /v1/%s",
			resolved.Path, firstWord)
	}

	for _, table := range r.catalog.Tables {
		if table.Path() == resolved.Path {
			return configErrorf("the query %s needs another path: the table %s has this one", resolved.Path, table.Name)
		}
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

	if err := r.connectQuery(&resolved); err != nil {
		return err
	}

	if err := checkPublicQuery(resolved); err != nil {
		return err
	}

	r.catalog.Queries = append(r.catalog.Queries, resolved)
	return nil
}

// isFirstWordTaken reports whether an aggregate type or the built-in API has the paths that begin with /v1/ and a word.
func (r *resolver) isFirstWordTaken(word string) bool {
	isPlural := slices.ContainsFunc(r.catalog.Types, func(t *aggregates.Type) bool { return t.Plural == word })
	return isPlural || anyPathStartsWith(r.builtinPaths, word)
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
