package app

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/reads"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// Tenants returns the tenants that have rows in the list of an aggregate type. The principal in ctx must be a service
// that may choose its tenant, and may read all rows.
func (a *App) Tenants(ctx context.Context, aggregate string) ([]string, error) {
	service, ctx, err := a.Reads(ctx)
	if err != nil {
		return nil, err
	}

	lists := a.process.Program.Lists
	i := slices.IndexFunc(lists, func(list *listing.List) bool { return list.Type.Name == aggregate })
	if i < 0 {
		return nil, fmt.Errorf("%w: the aggregate type %s has no list: add cqrsflow.List", event.ErrConfig, aggregate)
	}

	caller := principal.FromContext(ctx)
	if !caller.MayChooseTenant() || !service.Scope(caller, lists[i].Type.Plural+"."+actionRead).IsAll() {
		return nil, &reads.DeniedError{Detail: "You may not see this."}
	}

	return readstore.NewStates(a.process.Store.Pool(), lists[i]).Tenants(ctx)
}
