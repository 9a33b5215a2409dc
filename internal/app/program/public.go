package program

import (
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// PublicQueries maps the path of each public list, list item and custom query to its action in policies.
func (c *Catalog) PublicQueries() map[string]string {
	actions := map[string]string{}
	for _, list := range c.Lists {
		if list.Public {
			plural := list.Type.Plural
			actions["/v1/"+plural] = plural + ".read"
			actions["/v1/"+plural+"/{id}"] = plural + ".read"
		}
	}

	for _, custom := range c.Queries {
		if custom.Public {
			actions[custom.Path] = custom.Action
		}
	}

	return actions
}

// checkPublicList returns an error if a filter has the name of the parameter that selects the tenant.
func checkPublicList(list *listing.List) error {
	if !list.Public || !list.Type.Tenanted {
		return nil
	}

	for _, field := range list.Fields {
		if field.Name == access.TenantParam {
			return configErrorf("the public list of %s cannot be filtered by the field %q, because that parameter "+
				"selects the tenant: remove the field from cqrsflow.List", list.Type.Plural, field.Name)
		}
	}

	return nil
}

// checkPublicQuery returns an error if a query declares the parameter that selects the tenant.
func checkPublicQuery(custom queryserver.Query) error {
	if !custom.Public || !custom.Reads.Tenanted {
		return nil
	}

	if _, isDeclared := custom.Params[access.TenantParam]; isDeclared {
		return configErrorf("the public query %s declares the parameter %q, which cqrsflow adds: remove it from "+
			"Params, and use Request.Tenant", custom.Path, access.TenantParam)
	}

	return nil
}
