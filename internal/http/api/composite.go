package api

import (
	"net/http"
	"reflect"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// routeComposites adds the routes whose responses are composed of others. A gateway in front composes them itself, so
// that parts can come from its other backends, too.
func (a *API) routeComposites() {
	for _, r := range a.cfg.Composites {
		a.routes = append(a.routes, route{
			method:   http.MethodGet,
			path:     r.Path,
			describe: describeComposite(r),
			handle: func(c *call) error {
				failed := r.Serve(c.w, c.r, a)
				if failed == nil {
					return nil
				}

				p := &Problem{
					Type:   failed.Type,
					Title:  failed.Title,
					Status: failed.Status,
					Detail: failed.Detail,
					Code:   failed.Code,
					Errors: failed.Errors,
				}
				if p.Status == http.StatusServiceUnavailable {
					p = p.with("Retry-After", "1")
				}

				return &causedProblem{p, failed}
			},
		})
	}
}

func describeComposite(r compose.Route) func(*document, *route) {
	return func(d *document, rt *route) {
		about := "The response has a member for each of these requests, which are sent in parallel, as the caller. " +
			"An optional one that fails is null, and `errors` has its problem.\n"
		for _, p := range r.Parts {
			about += "\n- `" + p.Name + "`: `GET " + p.Get + "`"
			if p.Optional {
				about += " (optional)"
			}
		}

		d.queryOp(rt, rt.path, "composite_"+operationID(r.Path), strings.Split(r.Path, "/")[2],
			strings.TrimSuffix(r.Summary, "."), about,
			d.dto(reflect.TypeFor[map[string]any]()), pathParams(r.Path), codeNotFound)
	}
}
