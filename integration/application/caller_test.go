//go:build integration || full

package application_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/testkit/freight"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/query"
)

// requireRefusedWithoutPrincipal checks that the App refuses each kind of call with context.Background().
func requireRefusedWithoutPrincipal(t *testing.T, app *cqrsflow.App) {
	parcels, err := cqrsflow.Client(app, freight.Aggregate)
	require.NoError(t, err)
	reader := cqrsflow.Read(app, freight.Aggregate)

	ctx := context.Background()
	errs := map[string]error{}
	_, errs["Do"] = parcels.Do(ctx, "p", &freightv1.Note{})
	_, _, errs["Await"] = parcels.Await(ctx, "p", &freightv1.Note{}, []string{"freight.v1.Booked"})
	_, errs["State"] = reader.State(ctx, "p")
	_, errs["State with a tenant"] = reader.State(principal.WithTenant(ctx, "acme"), "p")
	_, errs["Count"] = reader.Count(ctx)
	_, errs["Tenants"] = reader.Tenants(ctx)
	_, errs["Export"] = personaldata.Export(ctx, app, "ada")
	_, errs["Erase"] = personaldata.Erase(ctx, app, "ada")
	for call, err := range errs {
		assert.ErrorIs(t, err, event.ErrConfig, call)
		assert.ErrorContains(t, err, "the context has no principal", call)
	}
}

func TestADetachedContextGainsNoPermissions(t *testing.T) {
	t.Parallel()
	t.Run("the App from New", func(t *testing.T) {
		cfg := cqrsflow.Config{DataDir: t.TempDir(), Authenticate: login}
		app, err := cqrsflow.New(cfg, append(freight.Parts(fillNothing[*freightv1.Book]), embedded.Part())...)
		require.NoError(t, err)
		requireRefusedWithoutPrincipal(t, app)
	})

	testmode.RequireServers(t)
	contexts := map[string]chan context.Context{}
	callers := map[string]string{
		"Prepare": "user:ada", "route": "user:ada", "subscriber": "service:app", "worker": "service:app",
	}
	for name := range callers {
		contexts[name] = make(chan context.Context, 1)
	}

	prepare := func(ctx context.Context, _ event.StreamID, book *freightv1.Book) error {
		contexts["Prepare"] <- ctx
		book.PriceCents = 100
		return nil
	}
	route := cqrsflow.Route("POST /route", func(_ http.ResponseWriter, r *http.Request, _ *cqrsflow.App) error {
		contexts["route"] <- r.Context()
		return nil
	})
	onBooked := subscriber.On(func(ctx context.Context, _ *event.Recorded, _ *freightv1.Booked) error {
		contexts["subscriber"] <- ctx
		return nil
	})
	subscriber := subscriber.Part(
		subscriber.Spec{Name: "labels", BeginAt: consumers.Start, On: []subscriber.Handler{onBooked}})
	worker := cqrsflow.Worker("tariffs", func(ctx context.Context, _ *cqrsflow.App) error {
		contexts["worker"] <- ctx
		return nil
	})
	parts := append(freight.Parts(prepare), route, subscriber, worker, cqrsflow.Policies(depotPolicy))
	app := runApp(t, cqrsflow.Config{Authenticate: login}, parts...)
	require.NoError(t, app.Ready(t.Context()))
	requireResponse(t, post(app, "ada", "/v1/parcels/p/book", `{"zone": "a"}`), http.StatusOK, "")
	require.Less(t, post(app, "ada", "/route", "").Code, http.StatusMultipleChoices)

	for name, caller := range callers {
		t.Run(name, func(t *testing.T) {
			ctx := <-contexts[name]
			assert.Equal(t, caller, principal.FromContext(ctx).String())
			requireRefusedWithoutPrincipal(t, cqrsflow.FromContext(ctx))
		})
	}

	t.Run("a privileged App keeps the principal of a context", func(t *testing.T) {
		eve := principal.NewContext(t.Context(), principal.Principal{Kind: principal.User, ID: "eve"})
		_, err := cqrsflow.Read(app.Privileged(), freight.Aggregate).State(eve, "p")
		require.ErrorIs(t, err, query.ErrDenied)
	})
}
