//go:build integration || full

package personaldata_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/alecthomas/kong"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/gateway"
	internalapp "github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotelapp"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

// erasureSystem is a system for one test, which can be restarted with other parts and roles.
type erasureSystem struct {
	*cqrsflow.App
	dir  string
	stop func()

	mu  sync.Mutex
	log bytes.Buffer
}

func newErasureSystem(t *testing.T) *erasureSystem {
	testmode.RequireServers(t)
	s := &erasureSystem{dir: t.TempDir(), stop: func() {}}
	t.Cleanup(func() { s.stop() })
	return s
}

// Write receives the log.
func (s *erasureSystem) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *erasureSystem) logged() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

// restart stops the running App, if there is one, and starts another on the same servers. nil means all roles.
func (s *erasureSystem) restart(t *testing.T, roles []string, parts ...cqrsflow.Part) {
	t.Helper()
	s.stop()

	const freePort = "127.0.0.1:0"
	app, err := cqrsflow.New(cqrsflow.Config{
		ProcessRoles: roles,
		DataDir:      s.dir,
		OpsAddr:      freePort,
		Partitions:   2,
		Authenticate: headerLogin,
		Logger:       slog.New(slog.NewTextHandler(s, nil)),
	}, append(parts, personaldata.Part(), embedded.Config{Kafka: freePort}.Part())...)
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	s.App = app.Privileged()
	s.stop = sync.OnceFunc(func() {
		cancel()
		assert.NoError(t, <-ended)
	})
	require.NoError(t, app.Ready(t.Context()))
}

// shortly returns a context for a call that is expected to wait in vain.
func shortly(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// awaitPending repeats an erasure until a step is pending, and returns that receipt. On a busy machine, a short attempt
// can end at an earlier step, or miss its deadline.
func awaitPending(
	ctx context.Context, t *testing.T, app *cqrsflow.App, subject, step string,
) (receipt personaldata.Receipt, attempts int) {
	t.Helper()
	poll.Within(t, time.Minute, step+" is pending", func() bool {
		attempts++
		var err error
		receipt, err = personaldata.Erase(principal.WithTenant(shortly(t), principal.Tenant(ctx)), app, subject)
		if errors.Is(err, context.DeadlineExceeded) {
			return false
		}

		require.NoError(t, err)
		require.Equal(t, personaldata.StatusPending, receipt.Status, "receipt:\n%s", receipt)
		return slices.Contains(pendingOf(receipt), step)
	})
	return receipt, attempts
}

// pendingOf returns the kind, the consumer and the stream of each pending step.
func pendingOf(receipt personaldata.Receipt) (steps []string) {
	for _, p := range receipt.Pending {
		steps = append(steps, strings.Join(strings.Fields(p.Kind+" "+p.Consumer+" "+p.Stream), " "))
	}

	return steps
}

func TestEraseAcrossRestarts(t *testing.T) {
	t.Parallel()
	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, hotelapp.Parts()...)
	mustSend(ctx, t, s.App, hotel.Bookings, "b-1", bookingOf("restored", "Ada"))
	mustSend(ctx, t, s.App, hotel.Bookings, "b-2", bookingOf("interrupted", "Bob"))
	mustExec(t, s.App, `CREATE TABLE public.old_keys AS TABLE cqrsflow_personal_data.keys`)
	mustErase(ctx, t, s.App, "restored", personaldata.StatusComplete)
	mustSend(ctx, t, s.App, hotel.Bookings, "b-1", bookingOf("restored", "Later"))

	s.restart(t, []string{"command", "api"}, hotelapp.Parts()...)
	receipt, attempts := awaitPending(ctx, t, s.App, "interrupted", "read_model personal_data")
	t.Run("without projections, the erasure is pending and the export fails", func(t *testing.T) {
		assert.Equal(t, []string{"read_model personal_data"}, pendingOf(receipt))
		assert.Equal(t, 1, receipt.Streams[0].RemainingKeys)

		_, err := personaldata.Export(shortly(t), s.App, "interrupted")
		assert.ErrorIs(t, err, query.ErrBehind)
	})

	// The keys and the read model return to a time before the first erasure.
	mustExec(t, s.App, `
		DELETE FROM cqrsflow_personal_data.keys WHERE id IN (SELECT id FROM public.old_keys);
		INSERT INTO cqrsflow_personal_data.keys TABLE public.old_keys;
		DELETE FROM cqrsflow_views.all_personal_data_forgotten;
		DELETE FROM cqrsflow_meta.checkpoints WHERE consumer = 'personal_data'`)
	require.Equal(t, 2, liveKeysOf(t, s.App, "restored"))

	s.restart(t, nil, hotelapp.Parts()...)
	t.Run("an interrupted erasure finishes by itself", func(t *testing.T) {
		awaitLiveKeys(t, s.App, "interrupted", 0)
		mustErase(ctx, t, s.App, "interrupted", personaldata.StatusComplete)
		appended := int(mustRead(ctx, t, s.App, hotel.Bookings, "b-2").Version) - 1
		assert.Positive(t, appended)
		assert.LessOrEqual(t, appended, attempts, "only the interrupted attempts append an event")
	})

	t.Run("a restored database destroys the keys again, but not later ones", func(t *testing.T) {
		awaitLiveKeys(t, s.App, "restored", 1)
		assert.Nil(t, mustRead(ctx, t, s.App, hotel.Bookings, "b-1", query.AtVersion(1)).State.Contact)
		later := mustRead(ctx, t, s.App, hotel.Bookings, "b-1", query.AtVersion(3))
		assert.Equal(t, "Later", later.State.Contact.GetName())
	})
}

func TestEraseWithMissingKey(t *testing.T) {
	t.Parallel()
	bookings := cqrsflow.Aggregate(hotel.Bookings) // a list would wait for the key
	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, bookings)
	mustSend(ctx, t, s.App, hotel.Bookings, "b-1", bookingOf("g-1", "Ada"))

	// The keys and the read model return to a time before the booking, which was long ago.
	s.restart(t, []string{"api"}, bookings)
	expireKeyCopies(t, s.App)
	mustExec(t, s.App, `
		CREATE TABLE public.saved_keys AS TABLE cqrsflow_personal_data.keys;
		DELETE FROM cqrsflow_personal_data.keys;
		DELETE FROM cqrsflow_meta.checkpoints WHERE consumer = 'personal_data'`)
	s.restart(t, []string{"api", "project"}, bookings)

	_, err := personaldata.Export(ctx, s.App, "g-1")
	require.ErrorIs(t, err, event.ErrUnavailable)
	require.ErrorContains(t, err, "it is not in PostgreSQL")
	assert.Contains(t, s.logged(), `msg="an export of personal data has failed"`)

	awaitPending(ctx, t, s.App, "g-1", "stream booking/b-1") // The role command does not run.

	mustExec(t, s.App, `INSERT INTO cqrsflow_personal_data.keys TABLE public.saved_keys`)
	s.restart(t, nil, bookings)
	mustErase(ctx, t, s.App, "g-1", personaldata.StatusComplete)
	assert.Zero(t, liveKeysOf(t, s.App, "g-1"))
}

// markedGuests is a later release of an aggregate that has recorded names in the event Contact, without a mark.
var markedGuests = decider.New[*hotelv1.Guest]("guest", decider.Ignore[*hotelv1.Noted](), decider.Version(2),
	decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Guest, cmd *hotelv1.Register) (decider.Events, error) {
		return decider.Events{&hotelv1.Registered{Name: cmd.Name}}, nil
	}),
	decider.Upcast(func(old *hotelv1.Contact, _ time.Time) (*hotelv1.Registered, error) {
		return &hotelv1.Registered{Name: old.Name}, nil
	}),
	decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Registered) { s.Name = e.Name }))

func TestEraseUnencryptedEvents(t *testing.T) {
	t.Parallel()
	unmarked := decider.New[*hotelv1.Contact]("guest", decider.Ignore[*hotelv1.Noted](),
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Contact, cmd *hotelv1.Register) (decider.Events, error) {
			return decider.Events{&hotelv1.Contact{Name: cmd.Name}}, nil
		}),
		decider.Apply(func(s, e *hotelv1.Contact) { s.Name = e.Name }))

	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, cqrsflow.Aggregate(unmarked, cqrsflow.List()))
	mustSend(ctx, t, s.App, unmarked, "g-1", &hotelv1.Register{Name: "Ada"})
	mustErase(ctx, t, s.App, "g-1", personaldata.StatusNoData)

	s.restart(t, nil, cqrsflow.Aggregate(markedGuests, cqrsflow.List()))
	data, err := personaldata.Export(ctx, s.App, "g-1")
	require.NoError(t, err)
	require.Len(t, data.Streams, 1)
	require.Len(t, data.Streams[0].Events, 1)
	assert.JSONEq(t, `{"name": "Ada"}`, string(data.Streams[0].Events[0].Data))

	for range 2 {
		receipt := mustErase(ctx, t, s.App, "g-1", personaldata.StatusPending)
		assert.Equal(t, []string{"unencrypted_events"}, pendingOf(receipt))
		want := []personaldata.ErasedStream{{Aggregate: "guest", ID: "g-1", UnencryptedEvents: 1}}
		assert.Equal(t, want, receipt.Streams)

		row := mustList(ctx, t, s.App, markedGuests)[0]
		assert.Empty(t, row.State.Name)
		assert.EqualValues(t, 2, row.Version)
	}
}

// A stream that was deleted before its fields were marked still has personal data. An export without that data would
// claim that there is none.
func TestExportOfDeletedStreamNeedsItsErasure(t *testing.T) {
	t.Parallel()
	// No message of the first release has a mark, so the deletion records no erasure.
	unmarked := decider.New[*hotelv1.Contact]("guest", decider.Deletable(),
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Contact, cmd *hotelv1.Contact) (decider.Events, error) {
			return decider.Events{cmd, decider.Delete()}, nil
		}),
		decider.Apply(func(s, e *hotelv1.Contact) { s.Name = e.Name }))
	marked := markedGuests.With(decider.Deletable())

	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, cqrsflow.Aggregate(unmarked))
	mustSend(ctx, t, s.App, unmarked, "g-1", &hotelv1.Contact{Name: "Ada"})

	s.restart(t, nil, cqrsflow.Aggregate(marked))
	_, err := personaldata.Export(ctx, s.App, "g-1")
	require.ErrorContains(t, err, "erase the stream, and export again")

	_, err = personaldata.EraseStream(ctx, s.App, "guest", "g-1")
	require.NoError(t, err)
	data, err := personaldata.Export(ctx, s.App, "g-1")
	require.NoError(t, err)
	assert.Empty(t, data.Streams)
}

// The aggregates of TestEraseInApplication. Members are shared, and stays belong to tenants.
var (
	sharedMembers = decider.New[*hotelv1.Guest]("member", decider.Shared(), decider.OwnedByID(),
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Guest, cmd *hotelv1.Register) (decider.Events, error) {
			return decider.Events{&hotelv1.Registered{Name: cmd.Name}}, nil
		}),
		decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Registered) { s.Name = e.Name }))
	tenantStays = decider.New[*hotelv1.Booking]("stay",
		decider.Relation("owner", func(s *hotelv1.Booking) string { return s.GuestId }),
		decider.Attributes(func(s *hotelv1.Booking) map[string]any { return map[string]any{"price": s.PriceCents} }),
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Booking, cmd *hotelv1.Book) (decider.Events, error) {
			return decider.Events{&hotelv1.Booked{GuestId: cmd.GuestId, Contact: cmd.Contact}}, nil
		}),
		decider.Apply(func(s *hotelv1.Booking, e *hotelv1.Booked) {
			s.GuestId = e.GuestId
			s.Contact = e.Contact
		}))
)

const erasurePolicies = `
@id("officer") permit (principal in Role::"officer", action == Action::"personal_data.export", resource);
@id("clerk") permit (principal in Role::"clerk", action in [Action::"commands", Action::"queries"], resource);
@id("owners") permit (principal, action, resource) when { resource has owner && resource.owner == principal };
@id("hold") forbid (principal, action, resource == PersonalData::"acme/stay/held");`

// namesProjection dead-letters the erasure of the subject "poisoned", and fails for the subject "stuck" until the table
// public.unstuck exists.
var namesProjection = projection.Spec{
	Name:          "names",
	SchemaVersion: 1,
	Migrations: fstest.MapFS{
		"00001_names.sql": {Data: []byte("-- +goose Up\nCREATE TABLE names (tenant text NOT NULL);")},
	},
	Aggregates: []string{"stay"},
	On:         []projection.Handler{projection.On(func(*pgx.Batch, *event.Recorded, *decider.Forgotten) {})},
	Apply: func(ctx context.Context, tx pgx.Tx, batch *projection.Batch) error {
		for _, e := range batch.Events {
			forgotten, _ := e.Body.(*decider.Forgotten)
			if forgotten.GetSubject() == "poisoned" {
				return consumers.DeadLetter(assert.AnError)
			}

			var isStuck bool
			err := tx.QueryRow(ctx, `SELECT to_regclass('public.unstuck') IS NULL`).Scan(&isStuck)
			if err != nil || (isStuck && forgotten.GetSubject() == "stuck") {
				return event.ErrUnavailable
			}
		}

		return nil
	},
}

func TestEraseInApplication(t *testing.T) {
	t.Parallel()
	ignore := func(context.Context, *event.Recorded, *hotelv1.Booked) error { return nil }
	parts := []cqrsflow.Part{
		cqrsflow.Tenants(),
		cqrsflow.Aggregate(sharedMembers, cqrsflow.List()),
		cqrsflow.Aggregate(tenantStays, cqrsflow.List()),
		cqrsflow.Policies(erasurePolicies),
		projection.Part(namesProjection),
		subscriber.Part(subscriber.Spec{
			Name: "mails", BeginAt: consumers.End, On: []subscriber.Handler{subscriber.On(ignore)},
		}),
		accounts.Config{SamplePassword: "a long password for samples"}.Part(),
		gateway.Part(),
	}
	s := newErasureSystem(t)
	s.restart(t, nil, parts...)
	server := httptest.NewServer(s.App)
	t.Cleanup(server.Close)

	const name = "Zebulon"
	acme := principal.WithTenant(t.Context(), "acme")
	stay := func(t *testing.T, id string) query.Option {
		return mustSend(acme, t, s.App, tenantStays, event.StreamID(id), bookingOf(id, name))
	}

	t.Run("other tenants and shared streams are untouched", func(t *testing.T) {
		globex := principal.WithTenant(t.Context(), "globex")
		stay(t, "same")
		after := mustSend(globex, t, s.App, tenantStays, "same", bookingOf("same", name))
		mustSend(t.Context(), t, s.App, sharedMembers, "same", &hotelv1.Register{Name: name})

		receipt := mustErase(acme, t, s.App, "same", personaldata.StatusComplete)
		assert.Subset(t, placesOf(receipt), []string{"shared-streams", "subscribers"})
		assert.Equal(t, 2, liveKeysOf(t, s.App, "same"))

		receipt = mustErase(t.Context(), t, s.App, "same", personaldata.StatusComplete)
		assert.Contains(t, placesOf(receipt), "tenant-streams")
		assert.Equal(t, 1, liveKeysOf(t, s.App, "same"))
		other := mustRead(globex, t, s.App, tenantStays, "same", after, query.AtVersion(1))
		assert.Equal(t, name, other.State.Contact.GetName())
	})

	t.Run("HTTP", func(t *testing.T) {
		stay(t, "http")
		const erase, export = "POST /v1/personal-data/erase?", "GET /v1/personal-data/export?"
		for _, step := range []struct {
			login, request string
			status         int
			contains       string
		}{
			{"", erase + "subject=http", 401, ""},
			{"acme/clerk", erase + "subject=http", 403, ""},
			{"acme/http", erase + "subject=http", 403, ""},
			{"acme/officer", erase + "subject=http", 403, ""},
			{"acme/officer", "GET /v1/personal-data/preview?subject=http", 403, ""},
			{"acme/auditor", export + "subject=http", 403, ""},
			{"acme/admin", erase + "stream=member/same", 403, ""},
			{"acme/admin", "POST /v1/stays/http/forget-personal-data", 404, ""},
			{"admin", erase + "stream=stay/http", 403, "tenant_required"},
			{"acme/admin", erase, 400, "subject"},
			{"acme/admin", erase + "subject=http&stream=stay/http", 400, "stream"},
			{"acme/admin", erase + "stream=http", 400, "one of member, stay"},
			{"acme/admin", "GET /v1/personal-data/preview?subject=nobody", 200, `"place":"commands"`},
			{"acme/admin", erase + "subject=http&dryRun=true", 400, "dryRun"},
			{"acme/admin", erase + "subject=http&wait=1h", 400, "wait"},
			{"globex/admin", erase + "subject=http", 200, `"status":"no_data"`},
			{"acme/admin", "GET /v1/personal-data/preview?subject=http", 200, `"remainingKeys":1`},
			{"acme/officer", export + "subject=http", 200, name},
			{"acme/admin", erase + "subject=http", 200, `"status":"complete"`},
			{"acme/officer", export + "subject=http", 200, `"streams":[]`},
			{"", "GET /openapi.json", 200, "erasePersonalData"},
		} {
			response := serveAs(s.App, step.login, step.request)
			assert.Equal(t, step.status, response.Code, "%s as %q: %s", step.request, step.login, response.Body)
			assert.Contains(t, response.Body.String(), step.contains, "%s as %q", step.request, step.login)
		}

		assert.Contains(t, s.logged(), `msg="erasing personal data" principal=user:acme/admin tenant=acme subject=http`)
		assert.Contains(t, s.logged(), `principal=user:acme/admin tenant=acme subject=http status=complete streams=1`)
		assert.Contains(t, s.logged(), `msg="exported personal data" principal=user:acme/officer tenant=acme subject=http`)
	})

	t.Run("recorded commands and outcomes reveal nothing", func(t *testing.T) {
		book := func(key, header, value string) *httptest.ResponseRecorder {
			body := strings.NewReader(`{"guestId": "sent", "contact": {"name": "` + name + `"}}`)
			r := httptest.NewRequest(http.MethodPost, "/v1/stays/sent/book", body)
			r.Header.Set("Login", "acme/admin")
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Idempotency-Key", key)
			r.Header.Set(header, value)
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)
			return w
		}
		require.Contains(t, book("accepted", "Cqrs-Await", "hotel.v1.Booked").Body.String(), name)
		require.Contains(t, book("conflict", "If-Match", `"9"`).Body.String(), `"outcome":"conflict"`)
		mustErase(acme, t, s.App, "sent", personaldata.StatusComplete)

		for _, key := range []string{"accepted", "conflict"} {
			var body string
			require.Eventually(t, func() bool { // the history applies outcomes separately from events
				response := serveAs(s.App, "acme/admin", "GET /v1/stays/sent/commands/"+key+"?content=true")
				body = response.Body.String()
				return response.Code == http.StatusOK
			}, erasureTimeout, erasureTick, "the command %q has no outcome", key)
			assert.Contains(t, body, `"data":null,"withheld":"The body is not shown`)
			assert.NotContains(t, body, name)
		}

		repeated := book("accepted", "Cqrs-Await", "hotel.v1.Booked").Body.String()
		assert.Contains(t, repeated, `"data":{"guestId":"sent"`)
		assert.NotContains(t, repeated, name)
	})

	t.Run("a permission for all commands does not include Forget", func(t *testing.T) {
		stay(t, "clerk")
		clerk := principal.Principal{Kind: principal.User, ID: "u", Tenant: "acme", Roles: []string{"clerk"}}
		ctx := principal.NewContext(t.Context(), clerk)
		_, err := personaldata.Erase(ctx, s.App, "clerk")
		assert.ErrorIs(t, err, query.ErrDenied)

		forget := wire.Command{Type: "cqrsflow.v1.Forget", Stream: "clerk"}
		body := []byte(`{"allSubjects": true}`)
		outcome, err := internalapp.Of(s.App).Do(ctx, forget, "stay", "application/json", body)
		require.NoError(t, err)
		assert.Equal(t, event.Denied, outcome.Kind)
	})

	t.Run("live queries follow", func(t *testing.T) {
		after := stay(t, "live")
		mustRead(acme, t, s.App, tenantStays, "live", after)
		mustList(acme, t, s.App, tenantStays, after)
		row := followLive(t, server.URL+"/v1/stays/live", "acme/admin")
		state := followLive(t, server.URL+"/v1/stays/live/state", "acme/admin")
		require.Contains(t, row(), name)
		require.Contains(t, state(), name)

		mustErase(acme, t, s.App, "live", personaldata.StatusComplete)
		assert.NotContains(t, row(), name)
		assert.NotContains(t, state(), name)
	})

	t.Run("a stream that denies the command is pending, and keeps its keys", func(t *testing.T) {
		stay(t, "held")
		receipt := mustErase(acme, t, s.App, "held", personaldata.StatusPending)
		assert.Equal(t, []string{"stream stay/held"}, pendingOf(receipt))
		assert.Equal(t, 1, liveKeysOf(t, s.App, "held"))
	})

	t.Run("a hold covers neither other tenants nor other aggregates", func(t *testing.T) {
		globex := principal.WithTenant(t.Context(), "globex")
		mustSend(globex, t, s.App, tenantStays, "held", bookingOf("held", name))
		mustErase(globex, t, s.App, "held", personaldata.StatusComplete)

		mustSend(t.Context(), t, s.App, sharedMembers, "held", &hotelv1.Register{Name: name})
		mustErase(t.Context(), t, s.App, "held", personaldata.StatusComplete)
	})

	t.Run("a dead-lettered stream is pending", func(t *testing.T) {
		stay(t, "poisoned")
		receipt := mustErase(acme, t, s.App, "poisoned", personaldata.StatusPending)
		assert.Equal(t, []string{"dead_letter names stay/poisoned"}, pendingOf(receipt))
	})

	t.Run("an erasure cannot be dropped, and stays pending after further events", func(t *testing.T) {
		result, err := processOf(t, s.App).Consumers.DropJobs(asOperator(t), allJobsOf(t, s.App, "names"))
		require.NoError(t, err)
		require.Len(t, result.Skipped, 1)
		assert.Equal(t, jobs.ErasureRefusal, result.Skipped[0].Reason)

		mustSend(acme, t, s.App, tenantStays, "poisoned", bookingOf("another guest", name))
		receipt := mustErase(acme, t, s.App, "poisoned", personaldata.StatusPending)
		assert.Equal(t, []string{"dead_letter names stay/poisoned"}, pendingOf(receipt))
	})

	t.Run("a read model that is behind is pending, also in a repetition", func(t *testing.T) {
		stay(t, "stuck")
		for range 2 {
			awaitPending(acme, t, s.App, "stuck", "read_model names")
		}

		mustExec(t, s.App, `CREATE TABLE public.unstuck ()`)
		mustErase(acme, t, s.App, "stuck", personaldata.StatusComplete)
	})

	t.Run("command line", func(t *testing.T) {
		stay(t, "cli")
		for _, step := range []struct {
			args, output string
			err          any
		}{
			{"erase cli", "", new(cmdline.UsageError)},
			{"erase --yes", "", new(cmdline.UsageError)},
			{"erase cli --dry-run", "stay/cli: keys destroyed 0, keys remaining 1", nil},
			{"export cli", name, nil},
			{"erase clj --yes", "No personal data", new(cmdline.Failed)},
			{"erase held --yes", "is not complete", new(cmdline.Failed)},
			{"erase --stream stay/cli --yes --json", `"status": "complete"`, nil},
			{"export cli --json", `"streams": []`, new(cmdline.Failed)},
		} {
			args := step.args + " --tenant acme --token t --by support --server " + server.URL
			output, err := runPersonalData(t.Context(), t, parts, args)
			assert.Contains(t, output, step.output, step.args)
			if step.err == nil {
				assert.NoError(t, err, step.args)
			} else {
				assert.ErrorAs(t, err, step.err, step.args)
			}
		}
	})

	t.Run("erasing an account erases the subject", func(t *testing.T) {
		pool, err := s.Pool(t.Context())
		require.NoError(t, err)
		var user string
		require.NoError(t, pool.QueryRow(t.Context(), `SELECT min(id) FROM cqrsflow_accounts.users`).Scan(&user))
		members, err := cqrsflow.Client(s.App, sharedMembers)
		require.NoError(t, err)
		withCopy := producer.WithMetadata(event.Metadata{"by": name}) // it must not keep the user in the queue
		_, err = members.Do(t.Context(), event.StreamID(user), &hotelv1.Register{Name: name}, withCopy)
		require.NoError(t, err)

		record, err := json.Marshal(map[string]any{"erased": true, "accountVersion": 99})
		require.NoError(t, err)
		command := wire.Command{Type: "cqrsflow.user.v1.RecordUser", Stream: event.StreamID(user)}
		outcome, err := internalapp.Of(s.App).Do(t.Context(), command, "user", "application/json", record)
		require.NoError(t, err)
		require.Equal(t, event.Accepted, outcome.Kind, outcome.Message)

		awaitLiveKeys(t, s.App, user, 0)
		require.Eventually(t, func() bool {
			var isDone bool
			err := pool.QueryRow(t.Context(), `SELECT subject_due_at IS NULL FROM cqrsflow_views.erasures`).Scan(&isDone)
			return err == nil && isDone
		}, erasureTimeout, erasureTick, "the user is still in the queue")
		assert.Contains(t, s.logged(), "subject="+user+" streams=1 readableIn=[metadata]")
	})

	assert.NotContains(t, s.logged(), name)
}

func TestEraseCommandWithoutReceipt(t *testing.T) {
	respondWith := func(status int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"status": %d, "code": "some_code"}`, status)
		}
	}
	die := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	interruptible, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	awaitInterrupt := func(_ http.ResponseWriter, r *http.Request) {
		interrupt()
		<-r.Context().Done()
	}

	for _, test := range []struct {
		name, flag   string
		ctx          context.Context
		handler      http.HandlerFunc
		mayHaveBegun bool
	}{
		{"interrupted", "--yes", interruptible, awaitInterrupt, true},
		{"the server dies", "--yes", t.Context(), die, true},
		{"the server fails", "--yes", t.Context(), respondWith(http.StatusServiceUnavailable), true},
		{"denied", "--yes", t.Context(), respondWith(http.StatusForbidden), false},
		{"no server", "--yes", t.Context(), nil, false},
		{"preview", "--dry-run", t.Context(), die, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			server := httptest.NewServer(test.handler)
			defer server.Close()
			if test.handler == nil {
				server.Close()
			}

			args := "erase g-1 --token t --server " + server.URL + " " + test.flag
			_, err := runPersonalData(test.ctx, t, hotelapp.Parts(), args)
			require.Error(t, err)
			assert.NotErrorIs(t, err, context.Canceled)
			assert.Equal(t, test.mayHaveBegun, strings.Contains(err.Error(), "may have begun; repeat"), "got %v", err)
		})
	}
}

// runPersonalData runs a subcommand of the group personal-data, and returns its standard output.
func runPersonalData(ctx context.Context, t *testing.T, parts []cqrsflow.Part, args string) (string, error) {
	t.Helper()
	prog, err := program.New(append(parts, personaldata.Part())...)
	require.NoError(t, err)
	parser, err := kong.New(prog.Feature("personaldata").CommandLine.Commands(prog)[0].Grammar)
	require.NoError(t, err)
	parsed, err := parser.Parse(strings.Fields(args))
	require.NoError(t, err)

	var stdout, stderr bytes.Buffer
	err = parsed.Run(&cmdline.Env{Stdout: &stdout, Stderr: &stderr, Program: prog, Ctx: ctx})
	return stdout.String(), err
}

func TestExportHasAllEventsOfTheOwnStream(t *testing.T) {
	t.Parallel()
	guests := hotel.Guests.With(decider.Ignore[*hotelv1.Anonymized](),
		decider.Handle(func(decider.CommandInfo, *hotelv1.Guest, *hotelv1.Anonymize) (decider.Events, error) {
			return decider.Events{&hotelv1.Anonymized{}}, nil
		}))
	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, cqrsflow.Aggregate(guests))
	mustSend(ctx, t, s.App, guests, "g-1", &hotelv1.Register{Name: "Ada"})
	mustSend(ctx, t, s.App, guests, "g-1", &hotelv1.Anonymize{}) // any event without marks would do

	data, err := personaldata.Export(ctx, s.App, "g-1")
	require.NoError(t, err)
	require.Len(t, data.Streams, 1)
	require.Len(t, data.Streams[0].Events, 2)
	assert.Equal(t, "hotel.v1.Anonymized", data.Streams[0].Events[1].Type)
}

func TestExportOmitsTheErasure(t *testing.T) {
	app := sharedApp(t)
	ctx := t.Context()
	mustSend(ctx, t, app, hotel.Guests, "returning", &hotelv1.Register{Name: "Ada"})
	_, err := personaldata.Erase(ctx, app, "returning")
	require.NoError(t, err)
	mustSend(ctx, t, app, hotel.Guests, "returning", &hotelv1.Note{Text: "is back"})

	data, err := personaldata.Export(ctx, app, "returning")
	require.NoError(t, err)
	require.Len(t, data.Streams, 1)
	require.Len(t, data.Streams[0].Events, 1)
	assert.Equal(t, event.Version(3), data.Streams[0].Events[0].Version, "version 2 is the Forgotten event")
}
