//go:build integration || full

package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// use makes the next start run a program with these parts and the embedded servers.
func (d *hotelDev) use(parts ...cqrsflow.Part) {
	var err error
	d.program, err = program.New(append(parts, embedded.Part())...)
	require.NoError(d.t, err)
}

// changeExecutable makes the next start conclude that another executable has run before.
func (d *hotelDev) changeExecutable() {
	path := filepath.Join(d.dir, datadir.Kafka, "executable.crc32")
	require.FileExists(d.t, path)
	require.NoError(d.t, os.WriteFile(path, []byte("former"), 0o600))
}

// failToStart starts dev, requires that it fails, and returns its error output.
func (d *hotelDev) failToStart(args ...string) string {
	d.t.Helper()
	d.launch(args...)
	require.Equal(d.t, 1, d.wait(), "the exit code of dev")
	return d.stderr.String()
}

// queryText returns the result of a query for one text.
func (d *hotelDev) queryText(t *testing.T, query string) (result string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), d.file().Postgres)
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	require.NoError(t, conn.QueryRow(t.Context(), query).Scan(&result))
	return result
}

// awaitSnapshotRound waits until a log with one partition has a complete snapshot round.
func (d *hotelDev) awaitSnapshotRound(t *testing.T, log string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(d.file().Kafka))
	require.NoError(t, err)
	defer client.Close()

	topic := "cqrsflow." + log + ".snapshots"
	poll.Within(t, time.Minute, "a snapshot round is complete", func() (isComplete bool) {
		ends, err := kadm.NewClient(client).ListCommittedOffsets(t.Context(), topic)
		require.NoError(t, err)
		span := partitionlog.Span{Topic: topic, To: ends[topic][0].Offset}
		require.NoError(t, partitionlog.Read(t.Context(), client, span, nil, func(r *kgo.Record) error {
			isComplete = string(r.Key) == "!checkpoint" && r.Value != nil
			return nil
		}))
		return isComplete
	})
}

// memos returns an aggregate with the given state and event handler. A note without text causes no event, so its
// outcome shows the processor's stored state.
func memos[S proto.Message](apply func(S, *hotelv1.Register), search string) cqrsflow.Part {
	note := func(_ decider.CommandInfo, _ S, cmd *hotelv1.Note) (decider.Events, error) {
		if cmd.Text == "" {
			return nil, nil
		}

		return decider.Events{&hotelv1.Register{Name: cmd.Text}}, nil
	}
	aggregate := decider.New[S]("memo", decider.Handle(note), decider.Apply(apply))
	return cqrsflow.Aggregate(aggregate, cqrsflow.List(), cqrsflow.Search(search))
}

func TestDevFoldsAgainAfterAnEdit(t *testing.T) {
	const rebuilt = "were rebuilt from the events"
	d := newHotelDev(t)
	d.use(memos(func(s *hotelv1.Note, e *hotelv1.Register) { s.Text = "first " + e.Name }, "text"))
	d.start("--processor-snapshot-events", "1")
	assert.NotContains(t, d.stdout.String(), rebuilt, "the first start")
	d.expect(t, 0, `publish memo/m note {"text":"fold"}`, "first fold")
	d.awaitResponse(t, "/v1/memos", "first fold")
	d.awaitSnapshotRound(t, "memo")
	d.sql(t, "CREATE VIEW public.mine AS SELECT state->>'text' AS text FROM cqrsflow_views.memos")
	d.shutDown()

	d.use(memos(func(s *hotelv1.Note, e *hotelv1.Register) { s.Text = "second " + e.Name }, "text"))
	d.changeExecutable()
	d.start()
	t.Run("a changed event handler", func(t *testing.T) {
		assert.Contains(t, d.stdout.String(), "raise decider.Version before you deploy")
		d.expect(t, 0, `publish memo/m note {}`, "second fold")
		d.awaitResponse(t, "/v1/memos?q=second", "second fold")
		assert.Equal(t, "second fold", d.queryText(t, "SELECT text FROM public.mine"), "the application's view")
	})
	t.Run("the groups of former versions are deleted", func(t *testing.T) {
		client, err := kgo.NewClient(kgo.SeedBrokers(d.file().Kafka))
		require.NoError(t, err)
		defer client.Close()

		groups, err := kadm.NewClient(client).ListGroups(t.Context())
		require.NoError(t, err)
		assert.Contains(t, groups, consumerinfo.GroupID("", "memos", 2))
		assert.NotContains(t, groups, consumerinfo.GroupID("", "memos", 1))
		assert.Contains(t, groups, consumerinfo.GroupID("", "history", 1), "no edit can change the history")
	})
	d.shutDown()

	d.use(memos(func(s *hotelv1.Register, e *hotelv1.Register) { s.Country = "third " + e.Name }, "country"))
	assert.Contains(t, d.failToStart(), "raise decider.Version", "the same executable is checked as in production")

	d.changeExecutable()
	d.start()
	t.Run("a changed state", func(t *testing.T) {
		d.expect(t, 0, `publish memo/m note {}`, "third fold")
		d.awaitResponse(t, "/v1/memos?q=third", `"country":"third fold"`)
	})
}

// hotelWithUsers returns the parts of a hotel whose bookings have a reactor and a subscriber that begin at the end.
func (d *hotelDev) hotelWithUsers(bookings cqrsflow.Part, more ...cqrsflow.Part) []cqrsflow.Part {
	register := reactor.Handle(func(_ *event.Recorded, e *hotelv1.Booked) (event.StreamID, *hotelv1.Register) {
		return event.StreamID(e.GuestId), &hotelv1.Register{Name: e.GetContact().GetName()}
	})
	greet := subscriber.On(func(_ context.Context, recorded *event.Recorded, e *hotelv1.Booked) error {
		if e.PriceCents < 0 {
			return consumers.DeadLetter(event.ErrInvalid)
		}

		d.greeted.Store(string(recorded.Stream), e.GetContact().GetName())
		return nil
	})
	return append(more, bookings, cqrsflow.Aggregate(hotel.Guests, cqrsflow.List()),
		reactor.Part(reactor.Spec{Name: "register", BeginAt: consumers.End, On: []reactor.Handler{register}}),
		subscriber.Part(subscriber.Spec{Name: "greet", BeginAt: consumers.End, On: []subscriber.Handler{greet}}),
		personaldata.Part(), accounts.Part())
}

func TestDevResetsOneAggregate(t *testing.T) {
	const (
		usersQuery = "SELECT string_agg(u::text, '' ORDER BY id) FROM cqrsflow_accounts.users u"
		keysQuery  = "SELECT string_agg(DISTINCT aggregate, ' ') FROM cqrsflow_personal_data.keys"
	)
	d := newHotelDev(t)
	bookings := cqrsflow.Aggregate(hotel.Bookings, cqrsflow.List())
	d.use(d.hotelWithUsers(bookings)...)
	d.start()
	d.expect(t, 0, book("ada"), "accepted")
	d.expect(t, 0, `publish booking/bad book {"guestId":"bad","priceCents":-1}`, "accepted")
	d.awaitResponse(t, "/v1/guests", "Name-ada")
	d.awaitOutput(t, "jobs list --state dead", "bad")
	users := d.queryText(t, usersQuery)
	d.shutDown()

	// A valid name beside an invalid one must not be reset either. The guests are checked below.
	for name, want := range map[string]string{
		"bookings": "the program has",
		"guest":    "`dev --reset-aggregate reception`",
		"user":     "belongs to cqrsflow",
	} {
		assert.Contains(t, d.failToStart("--reset-aggregate", "reception", "--reset-aggregate", name), want)
	}

	// The edited aggregate lacks the recorded event type Booked.
	withoutBooked := cqrsflow.Aggregate(decider.New[*hotelv1.Booking]("booking",
		decider.Handle(func(decider.CommandInfo, *hotelv1.Booking, *hotelv1.Anonymize) (decider.Events, error) {
			return nil, nil
		}),
		decider.Apply(func(*hotelv1.Booking, *hotelv1.Anonymized) {})))
	edited := []cqrsflow.Part{
		withoutBooked, cqrsflow.Aggregate(hotel.Guests, cqrsflow.List()), personaldata.Part(), accounts.Part(),
	}
	d.use(edited...)
	d.changeExecutable()
	assert.Contains(t, d.failToStart(), "`dev --reset-aggregate booking`")

	interrupting := program.FeaturePart(program.Feature{
		Name: "interrupting",
		Embedded: program.EmbeddedHooks{
			ResetAggregates: func(context.Context, *config.Settings, []string) error {
				return errors.New("interrupted")
			},
		},
	})
	d.use(append([]cqrsflow.Part{interrupting}, edited...)...)
	require.Contains(t, d.failToStart("--reset-aggregate", "booking"), "interrupted")

	d.use(edited...)
	d.start()
	t.Run("the next start completes an interrupted reset", func(t *testing.T) {
		assert.Contains(t, d.stdout.String(), "Reset booking")
		_, events := d.request(t, "/v1/bookings/ada/events")
		assert.NotContains(t, events, "Booked")
	})
	t.Run("other aggregates and the users stay", func(t *testing.T) {
		d.awaitResponse(t, "/v1/guests", "Name-ada")
		assert.Equal(t, users, d.queryText(t, usersQuery))
	})
	t.Run("the keys and dead letters of the aggregate are deleted", func(t *testing.T) {
		assert.Equal(t, "guest", d.queryText(t, keysQuery))
		assert.Equal(t, "0", d.queryText(t, "SELECT count(*)::text FROM cqrsflow_meta.dead_letters"))
	})
	d.shutDown()

	d.use(d.hotelWithUsers(bookings)...)
	d.changeExecutable()
	d.start("--processor-reject", "guest/eve")
	d.expect(t, 0, `publish booking/ada book {"guestId":"ada","contact":{"name":"Other"}}`, "accepted")
	t.Run("a reused stream ID causes a new command", func(t *testing.T) {
		d.awaitOutput(t, "stream show guest/ada", "Other")
	})
	d.expect(t, 0, book("eve"), "accepted")
	d.awaitOutput(t, "jobs list", "hotel.v1.Register")
	d.expect(t, 0, "consumer pause greet", "greet")
	d.expect(t, 0, "consumer pause register", "register")
	d.shutDown()

	d.start("--reset-aggregate", "booking")
	t.Run("the first screen names the targets of reactors", func(t *testing.T) {
		assert.Contains(t, d.stdout.String(), "sent to reception remain")
	})
	t.Run("the list is empty", func(t *testing.T) {
		assert.Equal(t, "0", d.queryText(t, "SELECT count(*)::text FROM cqrsflow_views.bookings"))
	})
	t.Run("the dead letters that its events have caused are dropped", func(t *testing.T) {
		assert.NotContains(t, d.expect(t, 0, "jobs list", ""), "hotel.v1.Register")
	})
	t.Run("paused consumers miss no new event", func(t *testing.T) {
		d.expect(t, 0, book("bea"), "accepted")
		d.expect(t, 0, "consumer resume greet", "greet")
		d.expect(t, 0, "consumer resume register", "register")
		d.awaitResponse(t, "/v1/guests", "Name-bea")
		poll.Within(t, time.Minute, "the subscriber has the new booking", func() bool {
			_, isGreeted := d.greeted.Load("bea")
			return isGreeted
		})
	})
}

func TestDevNamesTheSmallestReset(t *testing.T) {
	d := newHotelDev(t)
	bookings := cqrsflow.Aggregate(hotel.Bookings, cqrsflow.List())
	guests := cqrsflow.Aggregate(hotel.Guests, cqrsflow.List())
	d.use(bookings, guests, personaldata.Part())
	d.start()
	d.expect(t, 0, book("ada"), "accepted")
	d.shutDown()

	d.use(guests, personaldata.Part())
	d.changeExecutable()
	removed := d.failToStart()
	assert.Contains(t, removed, "`dev --reset-aggregate booking`", "after an aggregate type was removed")
	assert.NotContains(t, removed, "`dev --reset`", "after an aggregate type was removed")

	d.use(bookings, guests, personaldata.Part(), cqrsflow.Tenants())
	d.changeExecutable()
	assert.Contains(t, d.failToStart(), "`dev --reset-aggregate booking,reception`", "after tenants were added")
	d.start("--reset-aggregate", "booking,reception")
	d.expect(t, 0, `publish acme/booking/ada book {"guestId":"ada"}`, "accepted")
	d.shutDown()
}

func TestResetAggregateIsRefused(t *testing.T) {
	for name, tc := range map[string]struct {
		flags []string
		want  string
	}{
		"external PostgreSQL": {[]string{"--postgres-url", "postgres://127.0.0.1:1/db"}, "only dev's embedded servers"},
		"with a restore":      {[]string{"--restore", "backup"}, "cannot be combined"},
	} {
		t.Run(name, func(t *testing.T) {
			args := append(devArgs(t.TempDir(), "--reset-aggregate", "order"), tc.flags...)
			code, _, stderr := runCLI(t, "", nil, args...)
			assert.NotZero(t, code)
			assert.Contains(t, stderr, tc.want)
		})
	}
}

// The features read their files when the servers are running. A reset must not happen before a mistake in one is found.
func TestResetDeletesNothingAfterAMistakeInAFeature(t *testing.T) {
	dir := t.TempDir()
	settings, err := config.Load(config.Input{Environ: []string{"CQRSFLOW_DATA=" + dir}})
	require.NoError(t, err)
	require.NoError(t, datadir.Claim(settings, datadir.Kafka))
	data := filepath.Join(dir, datadir.Kafka, "data")
	require.NoError(t, os.WriteFile(data, nil, 0o600))

	args := devArgs(dir, "--reset", "--oidc-providers", filepath.Join(dir, "missing.yaml"))
	code, _, stderr := runCLI(t, "", nil, args...)
	assert.NotZero(t, code)
	assert.Contains(t, stderr, "missing.yaml")
	assert.FileExists(t, data)
}
