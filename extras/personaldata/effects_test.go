//go:build integration || full

package personaldata_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	internalapp "github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

// effects is a program whose reactor, subscriber and outbound topic need the names in bookings.
type effects struct {
	// failingGuest is the name of a guest whose registration panics.
	failingGuest atomic.Value
	// unwantedGuest is the name of a guest whose registration is rejected.
	unwantedGuest atomic.Value
	// mailIsDown makes the subscriber fail.
	mailIsDown atomic.Bool

	mu sync.Mutex
	// seen contains "<consumer> <stream> <name> <Erased>" for each booking that a consumer has handled.
	seen []string
}

func (p *effects) record(consumer string, e *event.Recorded, booked *hotelv1.Booked) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen = append(p.seen, fmt.Sprintf("%s %s %s %t", consumer, e.Stream, booked.Contact.GetName(), e.Erased))
}

func (p *effects) awaitSeen(t *testing.T, line string) {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		p.mu.Lock()
		defer p.mu.Unlock()
		assert.Contains(t, p.seen, line)
	}, erasureTimeout, erasureTick)
}

// guests is an aggregate whose field "country" counts the registrations, and so survives an erasure.
func (p *effects) guests() *decider.Aggregate[*hotelv1.Guest] {
	return decider.New[*hotelv1.Guest]("guest",
		decider.Handle(func(_ decider.CommandInfo, s *hotelv1.Guest, cmd *hotelv1.Register) (decider.Events, error) {
			if cmd.Name == p.failingGuest.Load() {
				panic("a bug")
			}
			if cmd.Name == p.unwantedGuest.Load() {
				return nil, event.Reject("unwanted", "%s is not welcome", cmd.Name)
			}

			return decider.Events{&hotelv1.Registered{Name: cmd.Name, Country: s.Country + "x"}}, nil
		}),
		decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Registered) {
			s.Name = e.Name
			s.Country = e.Country
		}))
}

// register copies the name of each companion into the companion's stream, and skips companions without a name.
func (p *effects) register(e *event.Recorded, booked *hotelv1.Booked) iter.Seq2[event.StreamID, *hotelv1.Register] {
	p.record("reactor", e, booked)
	return func(yield func(event.StreamID, *hotelv1.Register) bool) {
		for _, companion := range booked.Companions {
			command := &hotelv1.Register{Name: companion.Name}
			if companion.Name != "" && !yield(event.StreamID(companion.GuestId), command) {
				return
			}
		}
	}
}

func (p *effects) parts(acceptErased bool) []cqrsflow.Part {
	mail := func(_ context.Context, e *event.Recorded, booked *hotelv1.Booked) error {
		if p.mailIsDown.Load() {
			return errors.New("the mail server is down")
		}

		p.record("subscriber", e, booked)
		return nil
	}
	publish := func(e *event.Recorded, booked *hotelv1.Booked) (string, *hotelv1.Contact) {
		p.record("outbound", e, booked)
		return string(e.Stream), &hotelv1.Contact{Name: booked.Contact.GetName()}
	}

	return []cqrsflow.Part{
		cqrsflow.Aggregate(hotel.Bookings),
		cqrsflow.Aggregate(p.guests()),
		reactor.Part(reactor.Spec{
			Name: "registrations", BeginAt: consumers.Start, AcceptErased: acceptErased,
			On: []reactor.Handler{reactor.OnEach(p.register)},
		}),
		subscriber.Part(subscriber.Spec{
			Name: "mails", BeginAt: consumers.End, AcceptErased: acceptErased,
			On: []subscriber.Handler{subscriber.On(mail)},
		}),
		outbound.Part(outbound.Spec{
			Name: "contacts", Topic: "contacts", BeginAt: consumers.Start, AcceptErased: acceptErased,
			On: []outbound.Handler{outbound.On(publish)},
		}),
	}
}

func processOf(t *testing.T, app *cqrsflow.App) *program.Services {
	t.Helper()
	process, _, err := internalapp.Of(app).Enter(t.Context())
	require.NoError(t, err)
	return process
}

// awaitDeadLetters waits until exactly the given consumers, in alphabetical order, have one dead letter each.
func awaitDeadLetters(t *testing.T, app *cqrsflow.App, consumers ...string) (letters []jobs.Job) {
	t.Helper()
	admin := processOf(t, app).Consumers
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		page, err := admin.Jobs(t.Context(), jobs.ListRequest{})
		assert.NoError(collect, err)
		letters = slices.DeleteFunc(page.Items, func(job jobs.Job) bool {
			return job.State != jobs.Dead && job.Source != jobs.SourceCommands // A reactor resends failed commands.
		})

		var names []string
		for _, letter := range letters {
			names = append(names, letter.Consumer)
		}

		slices.Sort(names)
		assert.Equal(collect, consumers, names)
	}, erasureTimeout, erasureTick)
	return letters
}

func asOperator(t *testing.T) context.Context {
	return jobs.WithAuthor(t.Context(), jobs.Author{Claimed: "operator"})
}

// allJobsOf returns a request for all jobs of a consumer.
func allJobsOf(t *testing.T, app *cqrsflow.App, consumer string) jobs.ChangeRequest {
	t.Helper()
	request := jobs.ChangeRequest{Reason: "a test"}
	filter := jobs.Filter{Consumer: consumer}
	require.NoError(t, processOf(t, app).Consumers.EachJob(t.Context(), filter, func(job jobs.Job) {
		request.Jobs = append(request.Jobs, job.Ref)
	}))
	return request
}

func mustRetry(t *testing.T, app *cqrsflow.App, consumer string) {
	t.Helper()
	result, err := processOf(t, app).Consumers.RetryJobs(asOperator(t), allJobsOf(t, app, consumer))
	require.NoError(t, err)
	require.Empty(t, result.Skipped)
}

// storedKeysOf counts the keys of a subject that have not been destroyed.
func storedKeysOf(t *testing.T, app *cqrsflow.App, subject string) (count int) {
	pool, err := app.Pool(t.Context())
	if assert.NoError(t, err) {
		const sql = `SELECT count(wrapped) FROM cqrsflow_personal_data.keys WHERE subject = $1`
		assert.NoError(t, pool.QueryRow(t.Context(), sql, subject).Scan(&count))
	}

	return count
}

func companion(id, name string) *hotelv1.Companion {
	return &hotelv1.Companion{GuestId: id, Name: name}
}

func TestSubscriberReadsTheStateBeforeAnErasure(t *testing.T) {
	t.Parallel()
	var isDown atomic.Bool
	names := make(chan string, 10)
	readName := func(ctx context.Context, e *event.Recorded, _ *hotelv1.Anonymized) error {
		if isDown.Load() {
			return errors.New("the bank is down")
		}

		bookings := cqrsflow.Read(cqrsflow.FromContext(ctx), hotel.Bookings)
		booking, err := bookings.State(ctx, e.Stream, query.After(e.Position()), query.AtVersion(1))
		if err == nil {
			names <- booking.State.Contact.GetName()
		}

		return err
	}

	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, cqrsflow.Aggregate(hotel.Bookings),
		subscriber.Part(subscriber.Spec{
			Name: "refunds", BeginAt: consumers.End, On: []subscriber.Handler{subscriber.On(readName)},
		}))
	isDown.Store(true)
	for _, id := range []string{"recent", "old"} {
		mustSend(ctx, t, s.App, hotel.Bookings, event.StreamID(id), bookingOf(id, "Ada"))
		mustSend(ctx, t, s.App, hotel.Bookings, event.StreamID(id), &hotelv1.Anonymize{})
		awaitLiveKeys(t, s.App, id, 0)
	}

	mustExec(t, s.App, `UPDATE cqrsflow_personal_data.keys SET wrapped = NULL, wrapping_key = NULL WHERE subject = 'old'`)
	isDown.Store(false)
	letters := awaitDeadLetters(t, s.App, "refunds")
	assert.EqualValues(t, "old", letters[0].Stream)
	assert.Equal(t, "Ada", <-names)
}

func TestASubscribersCommandForAnErasedEventIsNotCarriedOutAgain(t *testing.T) {
	t.Parallel()
	guests := new(effects).guests()
	results := make(chan error, 10)
	register := func(ctx context.Context, _ *event.Recorded, booked *hotelv1.Booked) error {
		client, err := cqrsflow.Client(cqrsflow.FromContext(ctx), guests)
		if err == nil {
			_, err = client.Do(ctx, "payee", &hotelv1.Register{Name: booked.Contact.GetName()})
		}

		results <- err
		return err
	}

	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, cqrsflow.Aggregate(hotel.Bookings), cqrsflow.Aggregate(guests),
		subscriber.Part(subscriber.Spec{
			Name: "payments", BeginAt: consumers.Start, AcceptErased: true,
			On: []subscriber.Handler{subscriber.On(register)},
		}))
	mustSend(ctx, t, s.App, hotel.Bookings, "b-1", bookingOf("ada", "Ada"))
	require.NoError(t, <-results)
	mustErase(ctx, t, s.App, "ada", personaldata.StatusComplete)

	admin := processOf(t, s.App).Consumers
	plan, err := admin.PlanRedo(ctx, jobs.RedoSelection{Consumer: "payments", Streams: []string{"booking/b-1"}})
	require.NoError(t, err)
	redone, err := admin.Redo(asOperator(t), jobs.RedoRequest{Consumer: "payments", Events: plan.Events})
	require.NoError(t, err)
	require.Empty(t, redone.Skipped)
	require.ErrorContains(t, <-results, "command_id_reused", "without the name, it is a different command")
	assert.Contains(t, awaitDeadLetters(t, s.App, "payments")[0].Error, "each attempt must send the same command")
}

func TestARejectedCommandOfAReactorDelaysNoErasure(t *testing.T) {
	t.Parallel()
	var program effects
	program.unwantedGuest.Store("Uma")
	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, program.parts(false)...)
	mustSend(ctx, t, s.App, program.guests(), "u", &hotelv1.Register{Name: "Ursula"})
	mustSend(ctx, t, s.App, hotel.Bookings, "b-1", bookingOf("g-0", "Host", companion("u", "Uma")))
	awaitDeadLetters(t, s.App, "registrations")

	receipt := mustErase(ctx, t, s.App, "u", personaldata.StatusComplete)
	assert.Len(t, receipt.Streams, 2, "the streams of the job's event and of its command")

	job := awaitDeadLetters(t, s.App, "registrations")[0]
	assert.Equal(t, jobs.Dead, job.State)
	assert.Equal(t, "hotel.v1.Register: rejected with the code unwanted", job.Error)
}

func TestErasureDoesNotChangeEffects(t *testing.T) {
	t.Parallel()
	var program effects
	guests := program.guests()
	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, program.parts(false)...)
	mustRegister := func(t *testing.T, id event.StreamID) *hotelv1.Guest {
		t.Helper()
		// The position of a further command makes the read current. Its registration is removed from the count.
		state := mustRead(ctx, t, s.App, guests, id, mustSend(ctx, t, s.App, guests, id, &hotelv1.Register{})).State
		state.Country = state.Country[1:]
		return state
	}

	t.Run("a dead-lettered command goes to its own recipient", func(t *testing.T) {
		program.failingGuest.Store("Bob")
		booking := bookingOf("g-0", "Host", companion("a", "Ada"), companion("b", "Bob"), companion("c", "Cy"))
		mustSend(ctx, t, s.App, hotel.Bookings, "b-1", booking)
		awaitDeadLetters(t, s.App, "registrations")

		awaitPending(ctx, t, s.App, "a", "reactor registrations")

		program.failingGuest.Store("nobody")
		mustRetry(t, s.App, "registrations")
		mustErase(ctx, t, s.App, "a", personaldata.StatusComplete)
		assert.Zero(t, storedKeysOf(t, s.App, "a"))
		for _, id := range []event.StreamID{"a", "b", "c"} {
			assert.Equal(t, "x", mustRegister(t, id).Country, "the guest %s must be registered once", id)
		}
	})

	t.Run("a subscriber that is behind gets the data, and queries do not", func(t *testing.T) {
		program.mailIsDown.Store(true)
		mustSend(ctx, t, s.App, hotel.Bookings, "b-2", bookingOf("d", "Dan"))
		receipt, _ := awaitPending(ctx, t, s.App, "d", "delivery mails")
		assert.Equal(t, []string{"delivery mails"}, pendingOf(receipt))
		want := []personaldata.ErasedStream{{Aggregate: "booking", ID: "b-2", RetainedKeys: 1}}
		assert.Equal(t, want, receipt.Streams)
		assert.Contains(t, placesOf(receipt), "retained-keys")
		assert.Nil(t, mustRead(ctx, t, s.App, hotel.Bookings, "b-2", query.AtVersion(1)).State.Contact)

		program.mailIsDown.Store(false)
		program.awaitSeen(t, "subscriber b-2 Dan false")
		receipt = mustErase(ctx, t, s.App, "d", personaldata.StatusComplete)
		assert.NotContains(t, placesOf(receipt), "retained-keys")
		assert.Zero(t, storedKeysOf(t, s.App, "d"))
	})

	// While the reactor, the outbound topic and the subscriber are stopped, three bookings are made and erased.
	program.mailIsDown.Store(true)
	s.restart(t, []string{"command", "project", "api"}, program.parts(false)...)
	mustSend(ctx, t, s.App, hotel.Bookings, "b-3", bookingOf("e", "Eve"))
	mustSend(ctx, t, s.App, hotel.Bookings, "b-3", &hotelv1.Anonymize{})
	awaitLiveKeys(t, s.App, "e", 0)

	mustSend(ctx, t, s.App, hotel.Bookings, "b-4", bookingOf("g-0", "Host", companion("f", "Fay")))
	receipt, _ := awaitPending(ctx, t, s.App, "f", "reactor registrations")
	assert.Equal(t, []string{"reactor registrations"}, pendingOf(receipt))
	assert.Equal(t, 1, receipt.Streams[0].RemainingKeys, "a saga that is under way must keep the data in its state")

	mustSend(ctx, t, s.App, hotel.Bookings, "b-5", bookingOf("old", "Olga"))
	mustSend(ctx, t, s.App, hotel.Bookings, "b-5", &hotelv1.Anonymize{})
	awaitLiveKeys(t, s.App, "old", 0)
	mustExec(t, s.App, `UPDATE cqrsflow_personal_data.keys SET recorded_time = now() - '7 days'::interval
		WHERE subject = 'old'`)
	s.restart(t, []string{"project"}, program.parts(false)...)
	require.Eventually(t, func() bool { return storedKeysOf(t, s.App, "old") == 0 }, erasureTimeout, erasureTick,
		"the expired key was not destroyed")
	require.Positive(t, storedKeysOf(t, s.App, "e"), "a recent key must be retained")

	program.mailIsDown.Store(false)
	s.restart(t, nil, program.parts(false)...)
	t.Run("a handler's erasure does not empty the events before it", func(t *testing.T) {
		for _, consumer := range []string{"reactor", "subscriber", "outbound"} {
			program.awaitSeen(t, consumer+" b-3 Eve false")
		}
	})

	t.Run("the copy of a late reactor is erased", func(t *testing.T) {
		receipt := mustErase(ctx, t, s.App, "f", personaldata.StatusComplete)
		require.Len(t, receipt.Streams, 2)
		registered := mustRead(ctx, t, s.App, guests, "f", query.AtVersion(1)).State
		assert.Equal(t, "x", registered.Country)
		assert.Empty(t, registered.Name)
	})

	t.Run("an event whose key is destroyed is dead-lettered", func(t *testing.T) {
		for _, letter := range awaitDeadLetters(t, s.App, "contacts", "mails", "registrations") {
			assert.Contains(t, letter.Error, "set AcceptErased")
		}
	})

	s.restart(t, nil, program.parts(true)...)
	t.Run("AcceptErased delivers that event with a flag", func(t *testing.T) {
		for _, name := range []string{"contacts", "mails", "registrations"} {
			mustRetry(t, s.App, name)
		}

		for _, consumer := range []string{"reactor", "subscriber", "outbound"} {
			program.awaitSeen(t, consumer+" b-5  true")
		}
	})
}

// The subscriber's event has no personal field. The subscriber reads the name from the state, and copies it.
func TestErasureFindsTheCopyOfALateSubscriber(t *testing.T) {
	t.Parallel()
	erased := make(chan struct{})
	copyName := func(ctx context.Context, e *event.Recorded, _ *hotelv1.Noted) error {
		select {
		case <-erased:
		case <-ctx.Done():
			return ctx.Err()
		}

		app := cqrsflow.FromContext(ctx)
		guests := cqrsflow.Read(app, hotel.Guests)
		guest, err := guests.State(ctx, e.Stream, query.After(e.Position()), query.AtVersion(e.Version))
		if err != nil {
			return err
		}

		bookings, err := cqrsflow.Client(app, hotel.Bookings)
		if err != nil {
			return err
		}

		_, err = bookings.Do(ctx, "copy", bookingOf("ada", guest.State.Name))
		return err
	}

	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, cqrsflow.Aggregate(hotel.Bookings), cqrsflow.Aggregate(hotel.Guests),
		subscriber.Part(subscriber.Spec{
			Name: "copies", BeginAt: consumers.End, On: []subscriber.Handler{subscriber.On(copyName)},
		}))
	mustSend(ctx, t, s.App, hotel.Guests, "ada", &hotelv1.Register{Name: "Ada"})
	mustSend(ctx, t, s.App, hotel.Guests, "ada", &hotelv1.Note{})

	var receipt personaldata.Receipt
	var erasure sync.WaitGroup
	erasure.Go(func() {
		var err error
		receipt, err = personaldata.Erase(ctx, s.App, "ada")
		assert.NoError(t, err)
	})
	awaitLiveKeys(t, s.App, "ada", 0)
	close(erased)
	erasure.Wait()

	assert.Equal(t, personaldata.StatusComplete, receipt.Status)
	assert.Len(t, receipt.Streams, 2, "the guest and the copy")
	assert.Zero(t, storedKeysOf(t, s.App, "ada"))
}
