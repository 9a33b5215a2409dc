package program

import (
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// Endpoints returns the endpoints of the core, of the features and of the application, except for its composite routes.
func (p *Program) Endpoints() []api.Endpoint {
	all := slices.Concat(apiserver.Endpoints(), p.FeatureEndpoints(), p.queryEndpoints())
	for _, route := range p.Routes {
		all = append(all, route.Endpoint())
	}

	return all
}

// FeatureEndpoints returns the endpoints of the features. Those of other backends come first.
func (p *Program) FeatureEndpoints() []api.Endpoint {
	var elsewhere, inAPI []api.Endpoint
	for _, feature := range p.Features {
		for _, endpoint := range feature.Endpoints {
			if endpoint.Backend == "" {
				inAPI = append(inAPI, endpoint)
			} else {
				elsewhere = append(elsewhere, endpoint)
			}
		}
	}

	return append(elsewhere, inAPI...)
}

// queryEndpoints returns the endpoints of the lists, the tables and the custom queries.
func (c *Catalog) queryEndpoints() (all []api.Endpoint) {
	for _, list := range c.Lists {
		page, row := queryserver.ListEndpoints(list)
		all = append(all, page, row)
	}

	for _, table := range c.Tables {
		all = append(all, queryserver.TableEndpoint(table))
	}

	for _, custom := range c.Queries {
		all = append(all, queryserver.QueryEndpoint(custom))
	}

	return all
}

// queryPaths returns the paths of the lists, the tables and the custom queries.
func (c *Catalog) queryPaths() (paths []string) {
	for _, endpoint := range c.queryEndpoints() {
		paths = append(paths, endpoint.Path)
	}

	return paths
}

// reservedPaths returns the roots of the endpoints' paths, which the application cannot use. A variable reserves
// nothing.
func reservedPaths(endpoints []api.Endpoint) (paths []string) {
	for _, endpoint := range endpoints {
		root := api.RootOfPath(endpoint.Path)
		if root != "" && !strings.Contains(root, "{") && !slices.Contains(paths, root) {
			paths = append(paths, root)
		}
	}

	return paths
}
