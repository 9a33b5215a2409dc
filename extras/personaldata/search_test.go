//go:build integration || full

package personaldata_test

import (
	"encoding/json"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/producer"
)

const commentText = "hotel.v1.Commented.text"

// recordsItself handles a command by recording it as the event.
func recordsItself[S, E proto.Message]() decider.Option {
	return decider.Handle(func(_ decider.CommandInfo, _ S, cmd E) (decider.Events, error) {
		return decider.Events{cmd}, nil
	})
}

// carelessGuests copies the name into an event for Note, and into the state for the comment "remember".
var carelessGuests = decider.New[*hotelv1.Guest]("guest", decider.Deletable(),
	recordsItself[*hotelv1.Guest, *hotelv1.Registered](),
	recordsItself[*hotelv1.Guest, *hotelv1.Commented](),
	decider.Handle(func(_ decider.CommandInfo, s *hotelv1.Guest, _ *hotelv1.Note) (decider.Events, error) {
		return decider.Events{&hotelv1.Commented{Text: "Dear " + s.Name}}, nil
	}),
	decider.Handle(func(decider.CommandInfo, *hotelv1.Guest, *hotelv1.Anonymized) (decider.Events, error) {
		return decider.Events{decider.Delete()}, nil
	}),
	decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Registered) { s.Name, s.Email = e.Name, e.Email }),
	decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Commented) {
		if e.Text == "remember" {
			s.Country = "home of " + s.Name
		}
	}))

// commentedBookings records the name in the command SignedUp as a comment.
var commentedBookings = hotel.Bookings.With(decider.Ignore[*hotelv1.Commented](),
	decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Booking, cmd *hotelv1.SignedUp) (decider.Events, error) {
		return decider.Events{&hotelv1.Commented{Text: cmd.Name}}, nil
	}))

// findingsOf returns the recorded findings of a subject's only key, or nil before the search.
func findingsOf(t *testing.T, app *cqrsflow.App, subject string) (fields []string) {
	pool, err := app.Pool(t.Context())
	if assert.NoError(t, err) {
		const sql = `SELECT readable_in FROM cqrsflow_personal_data.keys WHERE subject = $1`
		assert.NoError(t, pool.QueryRow(t.Context(), sql, subject).Scan(&fields))
	}

	return fields
}

func TestErasureReportsReadableCopies(t *testing.T) {
	t.Parallel()
	parts := []cqrsflow.Part{
		cqrsflow.Tenants(), cqrsflow.Aggregate(carelessGuests), cqrsflow.Aggregate(commentedBookings),
	}
	s := newErasureSystem(t)
	s.restart(t, nil, parts...)
	ctx := principal.WithTenant(t.Context(), "acme")

	const name = "Ada Lovelace"
	registered, greet := &hotelv1.Registered{Name: name}, &hotelv1.Note{}
	guest := func(t *testing.T, id event.StreamID, commands ...proto.Message) {
		for _, command := range commands {
			mustSend(ctx, t, s.App, carelessGuests, id, command)
		}
	}
	booking := func(t *testing.T, id event.StreamID, book *hotelv1.Book, comment string) {
		mustSend(ctx, t, s.App, commentedBookings, id, book)
		mustSend(ctx, t, s.App, commentedBookings, id, &hotelv1.SignedUp{Name: comment})
	}
	assertReadable := func(t *testing.T, subject string, fields ...string) personaldata.Receipt {
		t.Helper()
		receipt := mustErase(ctx, t, s.App, subject, personaldata.StatusStillReadable)
		assert.Equal(t, fields, receipt.ReadableIn)
		return receipt
	}

	t.Run("the erasure proceeds, and its status is final", func(t *testing.T) {
		guest(t, "greeted", registered, greet)
		receipt := assertReadable(t, "greeted", commentText)
		assert.Empty(t, receipt.Pending)
		assert.Contains(t, placesOf(receipt), "unmarked-fields")
		assert.NotContains(t, placesOf(receipt), "unsearched-fields")
		assert.Zero(t, storedKeysOf(t, s.App, "greeted"))
		assert.Equal(t, receipt, assertReadable(t, "greeted", commentText))

		text, err := json.Marshal(receipt)
		require.NoError(t, err)
		assert.NotContains(t, string(text), "Lovelace")
	})

	t.Run("in an earlier event, and in the key of a map", func(t *testing.T) {
		guest(t, "early", &hotelv1.Commented{Votes: map[string]int32{"ADA LOVELACE": 1}}, registered)
		assertReadable(t, "early", "hotel.v1.Commented.votes")
	})

	t.Run("a former value", func(t *testing.T) {
		guest(t, "renamed", registered, greet, &hotelv1.Registered{Name: "Ada King"})
		assertReadable(t, "renamed", commentText)
	})

	t.Run("only in the state", func(t *testing.T) {
		guest(t, "remembered", registered, &hotelv1.Commented{Text: "remember"})
		assertReadable(t, "remembered", "hotel.v1.Guest.country")
	})

	t.Run("in metadata", func(t *testing.T) {
		guests, err := cqrsflow.Client(s.App, carelessGuests)
		require.NoError(t, err)
		_, err = guests.Do(ctx, "tagged", registered, producer.WithMetadata(event.Metadata{"by": name}))
		require.NoError(t, err)
		assertReadable(t, "tagged", "metadata")
	})

	t.Run("in another stream of the subject", func(t *testing.T) {
		guest(t, "travelled", registered)
		booking(t, "trip", bookingOf("travelled", "A. L."), "for "+name)
		assertReadable(t, "travelled", commentText)
	})

	t.Run("in a stream that has only the subject's ID", func(t *testing.T) {
		guest(t, "commented", &hotelv1.Commented{Text: name})
		booking(t, "visit", bookingOf("commented", name), "")
		assertReadable(t, "commented", commentText)
	})

	t.Run("only the values of the erased subjects count", func(t *testing.T) {
		book := bookingOf("host", "Charles Babbage", companion("friend", name), companion("namesake", name))
		booking(t, "shared", book, "Dear Charles Babbage")
		mustErase(ctx, t, s.App, "friend", personaldata.StatusComplete)

		receipt, err := personaldata.EraseStream(ctx, s.App, "booking", "shared")
		require.NoError(t, err)
		assert.Equal(t, personaldata.StatusStillReadable, receipt.Status)
		mustErase(ctx, t, s.App, "friend", personaldata.StatusComplete)
		assertReadable(t, "host", commentText)
	})

	t.Run("other tenants do not count", func(t *testing.T) {
		globex := principal.WithTenant(t.Context(), "globex")
		mustSend(globex, t, s.App, carelessGuests, "greeted", registered)
		mustErase(globex, t, s.App, "greeted", personaldata.StatusComplete)
	})

	t.Run("an ID is no copy", func(t *testing.T) {
		booking(t, "named", bookingOf("ada-lovelace", name), "")
		mustErase(ctx, t, s.App, "ada-lovelace", personaldata.StatusComplete)
	})

	t.Run("a value is common if two streams have it although it is not personal there", func(t *testing.T) {
		booking(t, "city-1", bookingOf("other-1", "Bob"), "Welcome to Florence")
		booking(t, "city-2", bookingOf("florence-1", "Florence"), "Welcome to Florence")
		assertReadable(t, "florence-1", commentText)

		booking(t, "city-3", bookingOf("other-2", "Eve"), "Florence, room 7")
		booking(t, "city-4", bookingOf("florence-2", "Florence"), "Welcome to Florence")
		mustErase(ctx, t, s.App, "florence-2", personaldata.StatusComplete)
	})

	t.Run("namesakes do not make a value common", func(t *testing.T) {
		for _, id := range []event.StreamID{"namesake-1", "namesake-2", "namesake-3"} {
			guest(t, id, registered, greet)
		}

		assertReadable(t, "namesake-1", commentText)
	})

	t.Run("a handler's erasure of an old event is searched before its key expires", func(t *testing.T) {
		guest(t, "deleted", registered, greet)
		mustExec(t, s.App, `UPDATE cqrsflow_personal_data.keys SET recorded_time = now() - '30 days'::interval
			WHERE subject = 'deleted'`)
		guest(t, "deleted", &hotelv1.Anonymized{})
		isDestroyed := func() bool { return storedKeysOf(t, s.App, "deleted") == 0 }
		require.Eventually(t, isDestroyed, erasureTimeout, erasureTick, "the key was not destroyed")
		assert.Contains(t, s.logged(), `unmarked fields" tenant=acme subject=deleted fields=[`+commentText+`]`)
		assertReadable(t, "deleted", commentText)
	})

	t.Run("a key that an earlier release has destroyed is reported as unsearched", func(t *testing.T) {
		guest(t, "former", registered)
		mustErase(ctx, t, s.App, "former", personaldata.StatusComplete)
		mustExec(t, s.App, `UPDATE cqrsflow_personal_data.keys SET readable_in = NULL WHERE subject = 'former'`)
		receipt := mustErase(ctx, t, s.App, "former", personaldata.StatusComplete)
		assert.Contains(t, placesOf(receipt), "unsearched-fields")
	})

	t.Run("command line", func(t *testing.T) {
		server := httptest.NewServer(s.App)
		defer server.Close()
		args := "erase greeted --yes --tenant acme --token t --by support --server " + server.URL
		output, err := runPersonalData(t.Context(), t, parts, args)
		assert.ErrorIs(t, err, cmdline.Incomplete{})
		assert.Contains(t, output, "erased values are still readable in "+commentText)
	})

	assert.NotContains(t, s.logged(), "Lovelace")
}

func TestSearchWaitsForTheHistory(t *testing.T) {
	t.Parallel()
	const name = "Ada Lovelace"
	earlier := carelessGuests.With(
		recordsItself[*hotelv1.Guest, *hotelv1.Arrived](), decider.Ignore[*hotelv1.Arrived]())
	later := carelessGuests.With(decider.Version(2),
		decider.Upcast(func(old *hotelv1.Arrived, _ time.Time) (*hotelv1.Registered, error) {
			return &hotelv1.Registered{Name: old.Name}, nil // The field country is only in the log.
		}))

	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, cqrsflow.Aggregate(earlier))
	pause := operator.PauseRequest{Consumer: "history", Reason: "a test"}
	_, err := processOf(t, s.App).Consumers.Pause(asOperator(t), pause)
	require.NoError(t, err)
	s.restart(t, nil, cqrsflow.Aggregate(earlier)) // a running process notices the pause only later
	mustSend(ctx, t, s.App, earlier, "g-1", &hotelv1.Arrived{Name: name, Country: "home of " + name})
	mustExec(t, s.App, `UPDATE cqrsflow_personal_data.keys SET recorded_time = now() - '30 days'::interval`)
	receipt, _ := awaitPending(ctx, t, s.App, "g-1", "read_model history")
	assert.Equal(t, []string{"read_model history"}, pendingOf(receipt))
	assert.Zero(t, liveKeysOf(t, s.App, "g-1"), "the erasure must not wait for the search")

	s.restart(t, nil, cqrsflow.Aggregate(later))
	_, err = processOf(t, s.App).Consumers.Resume(asOperator(t), operator.ResumeRequest{Consumer: "history"})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return findingsOf(t, s.App, "g-1") != nil }, erasureTimeout, erasureTick,
		"the interrupted search was not repeated")
	receipt = mustErase(ctx, t, s.App, "g-1", personaldata.StatusStillReadable)
	assert.Equal(t, []string{"hotel.v1.Arrived.country"}, receipt.ReadableIn)
}
