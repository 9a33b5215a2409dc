//go:build integration || full

package personaldata_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/query"
)

// The limits of waiting for something that happens in the background.
const (
	erasureTimeout = time.Minute
	erasureTick    = 20 * time.Millisecond
)

// sharedApp returns the App that the tests of the package share.
func sharedApp(t *testing.T) *cqrsflow.App {
	t.Helper()
	testmode.RequireServers(t)
	return cqrsflowtest.Start(t).App
}

// mustSend sends a command that must be accepted, and returns the option that waits for it.
func mustSend[S proto.Message](
	ctx context.Context, t *testing.T, app *cqrsflow.App,
	to *decider.Aggregate[S], id event.StreamID, cmd proto.Message,
) query.Option {
	t.Helper()
	client, err := cqrsflow.Client(app, to)
	require.NoError(t, err)
	result, err := client.Do(ctx, id, cmd)
	require.NoError(t, err)
	return query.After(result.Position)
}

func mustRead[S proto.Message](
	ctx context.Context, t *testing.T, app *cqrsflow.App,
	of *decider.Aggregate[S], id event.StreamID, options ...query.Option,
) query.Row[S] {
	t.Helper()
	row, err := cqrsflow.Read(app, of).State(ctx, id, options...)
	require.NoError(t, err)
	return row
}

func mustList[S proto.Message](
	ctx context.Context, t *testing.T, app *cqrsflow.App, of *decider.Aggregate[S], options ...query.Option,
) (rows []query.Row[S]) {
	t.Helper()
	for row, err := range cqrsflow.Read(app, of).List(ctx, options...) {
		require.NoError(t, err)
		rows = append(rows, row)
	}

	return rows
}

// mustErase erases a subject, and checks the status of the receipt.
func mustErase(
	ctx context.Context, t *testing.T, app *cqrsflow.App, subject string, want personaldata.Status,
) personaldata.Receipt {
	t.Helper()
	receipt, err := personaldata.Erase(ctx, app, subject)
	require.NoError(t, err)
	require.Equal(t, want, receipt.Status, "receipt:\n%s", receipt)
	return receipt
}

func mustExec(t *testing.T, app *cqrsflow.App, sql string, args ...any) {
	t.Helper()
	pool, err := app.Pool(t.Context())
	require.NoError(t, err)
	pgtest.Exec(t, pool, sql, args...)
}

// liveKeysOf counts the keys of a subject that are not erased, in all tenants.
func liveKeysOf(t *testing.T, app *cqrsflow.App, subject string) (count int) {
	pool, err := app.Pool(t.Context())
	if assert.NoError(t, err) {
		const sql = `SELECT count(wrapped) FROM cqrsflow_personal_data.keys WHERE subject = $1 AND erased_at IS NULL`
		assert.NoError(t, pool.QueryRow(t.Context(), sql, subject).Scan(&count))
	}

	return count
}

func awaitLiveKeys(t *testing.T, app *cqrsflow.App, subject string, want int) {
	t.Helper()
	require.Eventually(t, func() bool { return liveKeysOf(t, app, subject) == want }, erasureTimeout, erasureTick,
		"the subject %s does not have %d live keys", subject, want)
}

// addOrphanKey adds a key without an event to a booking, as an aborted transaction does.
func addOrphanKey(t *testing.T, app *cqrsflow.App, stream, subject string, version int, recorded time.Time) {
	t.Helper()
	mustExec(t, app, `
		INSERT INTO cqrsflow_personal_data.keys
			(id, version, recorded_time, tenant, aggregate, stream, subject, wrapping_key, wrapped)
		SELECT gen_random_uuid(), $1, $2, '', 'booking', $3, $4, min(id), 'x' FROM cqrsflow_personal_data.wrapping_keys`,
		version, recorded, stream, subject)
}

func bookingOf(guest, name string, companions ...*hotelv1.Companion) *hotelv1.Book {
	return &hotelv1.Book{GuestId: guest, Contact: &hotelv1.Contact{Name: name}, Companions: companions, PriceCents: 100}
}

func placesOf(receipt personaldata.Receipt) (places []string) {
	for _, remainder := range receipt.Remains {
		places = append(places, remainder.Place)
	}

	return places
}

func TestErase(t *testing.T) {
	app := sharedApp(t)
	ctx := t.Context()
	const name = "Zebulon"
	register := &hotelv1.Register{Name: name, Email: "zebulon@example.com", Country: "NL"}
	registered := mustSend(ctx, t, app, hotel.Guests, "erase-1", register)
	require.Len(t, mustList(ctx, t, app, hotel.Guests, registered, query.Search(name)), 1)
	mustSend(ctx, t, app, hotel.Bookings, "erase-a",
		bookingOf("erase-1", name, &hotelv1.Companion{GuestId: "erase-2", Name: "Other"}))
	mustSend(ctx, t, app, hotel.Bookings, "erase-b",
		bookingOf("erase-2", "Other", &hotelv1.Companion{GuestId: "erase-1", Name: name}))

	receipt := mustErase(ctx, t, app, "erase-1", personaldata.StatusComplete)

	t.Run("the receipt lists the streams and the remainders", func(t *testing.T) {
		assert.Equal(t, []personaldata.ErasedStream{
			{Aggregate: "booking", ID: "erase-a", DestroyedKeys: 1},
			{Aggregate: "booking", ID: "erase-b", DestroyedKeys: 1},
			{Aggregate: "guest", ID: "erase-1", DestroyedKeys: 1},
		}, receipt.Streams)
		assert.WithinDuration(t, cqrsflowtest.Now(t), receipt.ErasedAt, time.Minute)
		assert.Subset(t, placesOf(receipt), []string{"commands", "outcomes", "snapshots", "key-file", "postgres-keys"})
		assert.Contains(t, placesOf(receipt), "postgres-statistics")
		assert.Contains(t, placesOf(receipt), "command-digests")
		assert.Zero(t, liveKeysOf(t, app, "erase-1"))
	})

	// These reads wait for no position, because a complete receipt means that the read models have caught up.
	t.Run("lists and search lack the data, and sums are unchanged", func(t *testing.T) {
		assert.Empty(t, mustList(ctx, t, app, hotel.Guests, query.Search(name)))
		assert.Empty(t, mustList(ctx, t, app, hotel.Bookings, query.Search(name)))

		var cents int64
		for _, row := range mustList(ctx, t, app, hotel.Bookings, query.In("guestId", "erase-1", "erase-2")) {
			assert.NotContains(t, row.State.String(), name)
			assert.Contains(t, row.State.String(), "Other")
			cents += row.State.PriceCents
		}

		assert.EqualValues(t, 200, cents)
	})

	for read, options := range map[string][]query.Option{"state": nil, "temporal query": {query.AtVersion(1)}} {
		t.Run("the "+read+" lacks only the subject's personal fields", func(t *testing.T) {
			guest := mustRead(ctx, t, app, hotel.Guests, "erase-1", options...).State
			assert.True(t, proto.Equal(guest, &hotelv1.Guest{Country: "NL"}), "got %v, want only the country", guest)

			own := mustRead(ctx, t, app, hotel.Bookings, "erase-a", options...).State
			assert.Nil(t, own.Contact)
			assert.Equal(t, "Other", own.Companions[0].Name)

			other := mustRead(ctx, t, app, hotel.Bookings, "erase-b", options...).State
			assert.Equal(t, "Other", other.Contact.GetName())
			assert.Empty(t, other.Companions[0].Name)
		})
	}

	t.Run("a repetition appends nothing and returns the same receipt", func(t *testing.T) {
		assert.Equal(t, receipt, mustErase(ctx, t, app, "erase-1", personaldata.StatusComplete))
		assert.EqualValues(t, 2, mustRead(ctx, t, app, hotel.Guests, "erase-1").Version)
	})

	t.Run("the export is empty", func(t *testing.T) {
		data, err := personaldata.Export(ctx, app, "erase-1")
		require.NoError(t, err)
		assert.Empty(t, data.Streams)
	})

	t.Run("the unique value is free", func(t *testing.T) { mustSend(ctx, t, app, hotel.Guests, "erase-3", register) })

	t.Run("later data survives when the erasures are applied again", func(t *testing.T) {
		after := mustSend(ctx, t, app, hotel.Bookings, "erase-a", bookingOf("erase-1", "Later"))
		addOrphanKey(t, app, "erase-a", "erase-1", 1, receipt.ErasedAt.Add(-time.Hour))

		pool, err := app.Pool(ctx)
		require.NoError(t, err)
		tx, err := pool.Begin(ctx)
		require.NoError(t, err)
		destroyed, err := erasure.ApplyAgain(ctx, tx, pg.Names{})
		assert.NoError(t, err)
		require.NoError(t, tx.Commit(ctx))

		assert.EqualValues(t, 1, destroyed)
		later := mustRead(ctx, t, app, hotel.Bookings, "erase-a", after, query.AtVersion(3))
		assert.Equal(t, "Later", later.State.Contact.GetName())
	})
}

func TestEraseWithoutData(t *testing.T) {
	app := sharedApp(t)
	receipt := mustErase(t.Context(), t, app, "mistyped", personaldata.StatusNoData)
	assert.Contains(t, receipt.String(), `No personal data of the subject "mistyped" was found`)
	assert.Equal(t, []string{"commands", "outcomes", "rejections", "job-errors"}, placesOf(receipt),
		"the places of rejected commands")

	_, err := personaldata.Erase(t.Context(), app, "")
	assert.ErrorIs(t, err, event.ErrInvalid)

	_, err = personaldata.EraseStream(t.Context(), app, "boking", "b-1")
	assert.ErrorContains(t, err, "there are guest, booking")
}

// A booking has two times, and each has a column. Only the time that is not personal has statistics: the date of birth
// is inside the personal field contact.
func TestListsHaveNoStatisticsOfStates(t *testing.T) {
	app := sharedApp(t)
	ctx := t.Context()
	after := mustSend(ctx, t, app, hotel.Bookings, "sampled", bookingOf("sampled", "Ada"))
	mustList(ctx, t, app, hotel.Bookings, after)
	mustExec(t, app, `ANALYZE cqrsflow_bookings_v1.states`)

	pool, err := app.Pool(ctx)
	require.NoError(t, err)
	var columns []string
	const sql = `SELECT array_agg(attname::text) FROM pg_stats
		WHERE schemaname = 'cqrsflow_bookings_v1' AND tablename = 'states'`
	require.NoError(t, pool.QueryRow(ctx, sql).Scan(&columns))
	want := []string{"id", "tenant", "version", "anonymize_at", "created_at", "updated_at", "bytes"}
	assert.ElementsMatch(t, want, columns)
	mustExec(t, app, `SELECT contact_born_at FROM cqrsflow_bookings_v1.states`)
}

func TestReceiptTextIsShort(t *testing.T) {
	receipt := personaldata.Receipt{Streams: make([]personaldata.ErasedStream, 1500)}
	for range 1000 {
		receipt.Pending = append(receipt.Pending, personaldata.Pending{Kind: "stream"})
	}

	otherKind := personaldata.Pending{Kind: "read_model", Description: "last"}
	receipt.Pending = append(receipt.Pending, otherKind)
	text := receipt.String()
	assert.Less(t, strings.Count(text, "\n"), 50)
	assert.Contains(t, text, "and 1480 more; the receipt as JSON (--json) lists all")
	assert.Contains(t, text, "last\n  and 980 more")
}

func TestEraseStream(t *testing.T) {
	app := sharedApp(t)
	ctx := t.Context()
	book := bookingOf("stream-1", "Ada", &hotelv1.Companion{GuestId: "stream-2", Name: "Bob"})
	mustSend(ctx, t, app, hotel.Bookings, "stream-a", book)
	mustSend(ctx, t, app, hotel.Bookings, "stream-b", book)

	receipt, err := personaldata.EraseStream(ctx, app, "booking", "stream-a")
	require.NoError(t, err)
	assert.Equal(t, personaldata.StatusComplete, receipt.Status)
	want := []personaldata.ErasedStream{{Aggregate: "booking", ID: "stream-a", DestroyedKeys: 2}}
	assert.Equal(t, want, receipt.Streams)

	erased := mustRead(ctx, t, app, hotel.Bookings, "stream-a", query.AtVersion(1)).State
	assert.Empty(t, erased.Contact.GetName()+erased.Companions[0].Name)
	assert.Equal(t, 1, liveKeysOf(t, app, "stream-1"), "the key in the other stream")
}

func TestEraseManyStreams(t *testing.T) {
	app := sharedApp(t)
	const streams = 300
	bookings := cqrsflowtest.Client(t, hotel.Bookings)
	errs := make(chan error, streams)
	for i := range streams {
		go func() {
			_, err := bookings.Do(t.Context(), event.StreamID(fmt.Sprint("many-", i)), bookingOf("many", "Ada"))
			errs <- err
		}()
	}

	for range streams {
		require.NoError(t, <-errs)
	}

	assert.Len(t, mustErase(t.Context(), t, app, "many", personaldata.StatusComplete).Streams, streams)
	assert.Zero(t, liveKeysOf(t, app, "many"))
}

func TestEraseDestroysOrphanKeys(t *testing.T) {
	app := sharedApp(t)
	now := cqrsflowtest.Now(t)
	mustSend(t.Context(), t, app, hotel.Bookings, "orphan-a", bookingOf("orphan", "Ada"))
	addOrphanKey(t, app, "orphan-a", "orphan", 9, now.Add(time.Hour)) // from a process with a wrong clock
	addOrphanKey(t, app, "orphan-never-created", "orphan", 1, now)

	mustErase(t.Context(), t, app, "orphan", personaldata.StatusComplete)
	assert.Zero(t, liveKeysOf(t, app, "orphan"))

	_, err := cqrsflowtest.Read(t, hotel.Bookings).State(t.Context(), "orphan-never-created")
	assert.ErrorIs(t, err, event.ErrNotFound)
}

func TestDeadlineEndsRetention(t *testing.T) {
	app := sharedApp(t)
	const retention = 90 * 24 * time.Hour
	ctx := t.Context()
	book := bookingOf("retained", "Ada")
	mustSend(ctx, t, app, hotel.Bookings, "retained-without-deadline", book)
	book.AnonymizeAt = timestamppb.New(cqrsflowtest.Now(t).Add(retention))
	mustSend(ctx, t, app, hotel.Bookings, "retained", book)
	addOrphanKey(t, app, "retained", "retained", 9, cqrsflowtest.Now(t)) // only its time shows that it is older

	cqrsflowtest.Advance(t, retention)
	cqrsflowtest.Await(t, hotel.Bookings, "retained", func(s *hotelv1.Booking) bool { return s.Contact == nil })
	awaitLiveKeys(t, app, "retained", 1)

	assert.Nil(t, mustRead(ctx, t, app, hotel.Bookings, "retained", query.AtVersion(1)).State.Contact)
	other := mustRead(ctx, t, app, hotel.Bookings, "retained-without-deadline", query.AtVersion(1))
	assert.NotNil(t, other.State.Contact)
}

func TestExport(t *testing.T) {
	app := sharedApp(t)
	ctx := t.Context()
	mustSend(ctx, t, app, hotel.Guests, "export-1", &hotelv1.Register{Name: "Ada", Country: "UK"})
	mustSend(ctx, t, app, hotel.Guests, "export-1", &hotelv1.Note{})
	mustSend(ctx, t, app, hotel.Bookings, "export-a",
		bookingOf("export-2", "Bob", &hotelv1.Companion{GuestId: "export-1", Name: "Ada L."}))
	mustSend(ctx, t, app, hotel.Bookings, "export-a", bookingOf("export-2", "Bob"))

	data, err := personaldata.Export(ctx, app, "export-1")
	require.NoError(t, err)
	for _, stream := range data.Streams {
		for i := range stream.Events {
			assert.NotZero(t, stream.Events[i].RecordedTime)
			stream.Events[i].Time = time.Time{}
			stream.Events[i].RecordedTime = time.Time{}
		}
	}

	got, err := json.Marshal(data.Streams)
	require.NoError(t, err)
	const times = `"time": "0001-01-01T00:00:00Z", "recordedTime": "0001-01-01T00:00:00Z"`
	assert.JSONEq(t, `[
		{"aggregate": "booking", "id": "export-a", "events": [{"type": "hotel.v1.Booked", "version": 1, `+times+`,
			"data": {"companions": [{"guestId": "export-1", "name": "Ada L."}]}}]},
		{"aggregate": "guest", "id": "export-1", "state": {"name": "Ada"}, "events": [
			{"type": "hotel.v1.Registered", "version": 1, `+times+`, "data": {"name": "Ada", "country": "UK"}}]}
	]`, string(got))
}

// headerLogin trusts the header "Login", such as "acme/admin". The name is also the user's role. The name "cli" is the
// service of the command line.
func headerLogin(r *http.Request) (principal.Principal, error) {
	login := r.Header.Get("Login")
	if login == "cli" || r.Header.Get("Authorization") != "" {
		return principal.Principal{Kind: principal.Service, ID: "cli"}, nil
	}

	tenant, name, hasTenant := strings.Cut(login, "/")
	if !hasTenant {
		tenant, name = "", login
	}

	if name == "" {
		return principal.Principal{}, nil
	}

	return principal.Principal{Kind: principal.User, ID: name, Tenant: tenant, Roles: []string{name}}, nil
}

// serveAs serves a request such as "GET /v1/guests" for a login of headerLogin.
func serveAs(app *cqrsflow.App, login, request string) *httptest.ResponseRecorder {
	method, target, _ := strings.Cut(request, " ")
	r := httptest.NewRequest(method, target, nil)
	r.Header.Set("Login", login)
	w := httptest.NewRecorder()
	app.ServeHTTP(w, r)
	return w
}

// followLive opens a live query, and returns a function that waits for its next result.
func followLive(t *testing.T, url, login string) (next func() string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), erasureTimeout)
	t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	require.NoError(t, err)
	request.Header = http.Header{"Accept": {"text/event-stream"}, "Login": {login}}
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	t.Cleanup(func() { response.Body.Close() })

	if response.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(response.Body)
		t.Fatalf("got %s for %s, want 200: %s", response.Status, url, body)
	}

	lines := bufio.NewScanner(response.Body)
	return func() string {
		for lines.Scan() {
			if data, isData := strings.CutPrefix(lines.Text(), "data:"); isData {
				return data
			}
		}

		t.Fatalf("the live query has ended with %v; want another result", lines.Err())
		return ""
	}
}
