package compose

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// queryName is the first name of the placeholders that stand for query parameters, such as {query.limit}.
const queryName = "query"

// passedParam matches a parameter in the query of a part whose value comes from the caller, such as
// limit={query.size}. Group 1 is the name for the part, and group 2 is the name for the caller.
var passedParam = regexp.MustCompile(`^([^={}]+)=\{` + queryName + `\.((?:\.|` + nameChar + `)+)\}$`)

// QueryParams returns the query parameters that the route accepts, which are those that its parts use.
func (r Route) QueryParams() []api.Param {
	var names []string
	for _, part := range r.Parts {
		_, passed := part.split()
		for _, p := range passed {
			names = append(names, p.callerName)
		}
	}

	slices.Sort(names)
	var params []api.Param
	for _, name := range slices.Compact(names) {
		params = append(params, api.TextParam(name, "Replaces `{query."+name+"}` in the requests.").Repeated())
	}

	return params
}

// checkQuery returns a problem if a query string is malformed, or has a parameter that no part uses. If such a
// parameter were ignored, the caller would take an unfiltered response for a filtered one.
func (r Route) checkQuery(rawQuery string) *api.Problem {
	if _, err := api.ParseParams(rawQuery, r.QueryParams()); err != nil {
		return api.ProblemOf(err)
	}

	return nil
}

// param is a query parameter that the caller passes to a part.
type param struct{ partName, callerName string }

// split separates the parameters that the caller passes from the rest of the part's path and query.
func (p Part) split() (rest string, passed []param) {
	path, query, _ := strings.Cut(p.Get, "?")
	var fixed []string
	for pair := range strings.SplitSeq(query, "&") {
		if match := passedParam.FindStringSubmatch(pair); match != nil {
			passed = append(passed, param{partName: match[1], callerName: match[2]})
		} else {
			fixed = append(fixed, pair)
		}
	}

	return path + "?" + strings.Join(fixed, "&"), passed
}

// appendPassed appends each of the caller's values for the passed parameters to a query string.
func appendPassed(query string, passed []param, values url.Values) string {
	for _, p := range passed {
		for _, value := range values[p.callerName] {
			query += "&" + p.partName + "=" + url.QueryEscape(value)
		}
	}

	return strings.TrimPrefix(query, "&")
}
