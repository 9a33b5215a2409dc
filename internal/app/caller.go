package app

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// errNoPrincipal is returned for a context without a principal. Such a context may have replaced the context of a user,
// or that of a subscriber, which makes a command take effect only once.
var errNoPrincipal = fmt.Errorf("%w: the context has no principal: in a function that cqrsflow calls, use its context "+
	"or context.WithoutCancel of it; elsewhere, add the caller with principal.NewContext, or use App.Privileged",
	event.ErrConfig)

// Privileged returns a copy of the App that accepts contexts without a principal, and acts as "service:app" for them.
func (a *App) Privileged() *App {
	privileged := *a
	privileged.isPrivileged = true
	return &privileged
}

// withCaller begins a call from the application's code. It returns a context that has a principal, or errNoPrincipal.
func (a *App) withCaller(ctx context.Context) (context.Context, error) {
	if _, hasPrincipal := principal.Lookup(ctx); hasPrincipal {
		return ctx, nil
	}
	if !a.isPrivileged {
		return ctx, errNoPrincipal
	}

	return asApplication(ctx), nil
}

// asApplication returns a context that acts as "service:app".
func asApplication(ctx context.Context) context.Context {
	ctx = principal.NewContext(ctx, principal.Principal{Kind: principal.Service, ID: wire.AppService})
	return reads.WithoutQuota(ctx)
}

// appKey is the key under which a context contains the App.
type appKey struct{}

// newContext returns a context that contains the App.
func (a *App) newContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, appKey{}, a)
}

// FromContext returns the App that ctx contains, or nil.
func FromContext(ctx context.Context) *App {
	a, _ := ctx.Value(appKey{}).(*App)
	return a
}

// AsApplication implements program.Application.
func (a *App) AsApplication(ctx context.Context) context.Context {
	return asApplication(a.newContext(ctx))
}
