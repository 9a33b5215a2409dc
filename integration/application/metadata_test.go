//go:build integration || full

package application_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/testkit/freight"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer"
)

// The App has a gateway. Its reactor writes the channel of each booking into a note of the stream "ledger".
func TestMetadata(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	noteChannel := reactor.Handle(func(e *event.Recorded, _ *freightv1.Booked) (event.StreamID, *freightv1.Note) {
		return "ledger", &freightv1.Note{Text: e.Metadata["channel"]}
	})
	subscribed := make(chan event.Metadata, 1)
	forward := subscriber.On(func(_ context.Context, e *event.Recorded, _ *freightv1.Booked) error {
		subscribed <- e.Metadata
		return nil
	})
	quote := func(_ context.Context, _ event.StreamID, book *freightv1.Book) error {
		book.PriceCents = 100
		return nil
	}
	cfg := cqrsflow.Config{DataDir: t.TempDir(), Origins: []string{"https://shop.example"}}
	app := runWith(t, cfg, append(freight.Parts(quote),
		reactor.Part(reactor.Spec{Name: "ledger", BeginAt: consumers.Start, On: []reactor.Handler{noteChannel}}),
		subscriber.Part(subscriber.Spec{Name: "mail", BeginAt: consumers.Start, On: []subscriber.Handler{forward}}),
		cqrsflow.Policies(depotPolicy), accounts.Part(), gateway.Part(), console.Part())...)
	require.NoError(t, app.Ready(t.Context()))

	parcels, err := cqrsflow.Client(app, freight.Aggregate)
	require.NoError(t, err)

	// requireRecorded checks the metadata of all events of a stream, as a JSON array.
	requireRecorded := func(t *testing.T, stream, position, want string) {
		t.Helper()
		status, body := ask(app, "/v1/parcels/"+stream+"/events", "ada", "Cqrs-After: "+position)
		require.Equal(t, http.StatusOK, status, body)
		require.JSONEq(t, want, gjson.Get(body, "items.#.metadata").Raw)
	}

	t.Run("a transaction, and everything that follows it", func(t *testing.T) {
		response := post(app, "ada", "/v1/parcels/p/rebook", `{"book": {"zone": "a"}}`, "Idempotency-Key: k-1",
			"Cqrs-Metadata: channel=web, note=a%2Cb", "Cqrs-Metadata: city=K%C3%B6ln", "Cqrs-Await: freight.v1.Noted")
		requireResponse(t, response, 200, `"data":{"text":"web"}`)

		const want = `{"channel": "web", "note": "a,b", "city": "Köln"}`
		position := response.Header().Get("Cqrs-Position")
		requireRecorded(t, "p", position, "["+want+"]")
		requireRecorded(t, "ledger", position, "["+want+"]")
		require.Equal(t, event.Metadata{"channel": "web", "note": "a,b", "city": "Köln"}, <-subscribed)

		_, outcome := ask(app, "/v1/parcels/p/commands/k-1?content=true", "ada")
		require.JSONEq(t, want, gjson.Get(outcome, "sent.metadata").Raw)

		for _, path := range []string{"/console/streams/parcel/p", "/console/outcomes/parcel/p?command=k-1"} {
			_, page := ask(app, path, "ada")
			require.Contains(t, page, "city: Köln", path)
		}

		servers, err := datadir.FindDevFile(cfg.DataDir)
		require.NoError(t, err)
		db, err := pgx.Connect(t.Context(), servers.Postgres)
		require.NoError(t, err)
		defer db.Close(t.Context())

		var count int
		const query = `SELECT count(*) FROM cqrsflow_views.history_events WHERE metadata->>'city' = 'Köln'`
		require.NoError(t, db.QueryRow(t.Context(), query).Scan(&count))
		require.Equal(t, 2, count)
	})

	t.Run("a retry with other metadata is a repetition", func(t *testing.T) {
		post(app, "ada", "/v1/parcels/retry/note", `{}`, "Idempotency-Key: k-1", "Cqrs-Metadata: request=1")
		retry := post(app, "ada", "/v1/parcels/retry/note", `{}`, "Idempotency-Key: k-1", "Cqrs-Metadata: request=2")
		require.Equal(t, "true", retry.Header().Get("Idempotent-Replayed"))
		requireRecorded(t, "retry", retry.Header().Get("Cqrs-Position"), `[{"request": "1"}]`)
	})

	t.Run("the lines of a batch add to its header", func(t *testing.T) {
		const line = `{"aggregate": "parcel", "id": "batch", "command": "note"`
		lines := line + `, "metadata": {"a": "line", "b": "2"}}` + "\n" + line + "}\n" + line + `, "metadata": {"": ""}}`
		response := post(app, "ada", "/v1/commands", lines, "Cqrs-Metadata: a=header")
		results := strings.Split(response.Body.String(), "\n")
		require.Equal(t, "metadata", gjson.Get(results[2], "errors.0.field").Str, results[2])
		requireRecorded(t, "batch", gjson.Get(results[1], "position").Str, `[{"a": "line", "b": "2"}, {"a": "header"}]`)
	})

	t.Run("a caller cannot override a middleware", func(t *testing.T) {
		middleware := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			app.ServeHTTP(w, r.WithContext(event.WithMetadata(r.Context(), event.Metadata{"ip": "real"})))
		})
		response := post(middleware, "ada", "/v1/parcels/middleware/note", `{}`, "Cqrs-Metadata: ip=fake, a=1")
		requireRecorded(t, "middleware", response.Header().Get("Cqrs-Position"), `[{"ip": "real", "a": "1"}]`)
	})

	t.Run("an option adds to the context", func(t *testing.T) {
		ctx := event.WithMetadata(t.Context(), event.Metadata{"a": "context", "b": "context"})
		result, err := parcels.Do(ctx, "go", &freightv1.Note{}, producer.WithMetadata(event.Metadata{"b": "option"}))
		require.NoError(t, err)
		requireRecorded(t, "go", result.Position.String(), `[{"a": "context", "b": "option"}]`)
	})

	t.Run("invalid metadata is not sent", func(t *testing.T) {
		response := post(app, "ada", "/v1/parcels/invalid/note", `{}`, "Cqrs-Metadata: web")
		requireResponse(t, response, 400, "is not KEY=VALUE")

		invalid := producer.WithMetadata(event.Metadata{"a=1,b": "2"})
		_, err := parcels.Do(t.Context(), "invalid", &freightv1.Note{}, invalid)
		require.ErrorIs(t, err, event.ErrInvalid)
	})

	t.Run("a page of another origin may send the header", func(t *testing.T) {
		preflight := httptest.NewRequest(http.MethodOptions, "/v1/parcels/p/note", nil)
		preflight.Header.Set("Origin", "https://shop.example")
		preflight.Header.Set("Access-Control-Request-Method", http.MethodPost)
		preflight.Header.Set("Access-Control-Request-Headers", "cqrs-metadata")
		response := httptest.NewRecorder()
		app.ServeHTTP(response, preflight)
		require.Equal(t, "cqrs-metadata", response.Header().Get("Access-Control-Allow-Headers"))
	})
}
