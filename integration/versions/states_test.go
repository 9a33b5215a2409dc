//go:build integration || full

package versions_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	raiseVersion       = "raise its decider.Version, which is 1"
	raiseListVersion   = "raise its cqrsflow.ListVersion, which is 1"
	raiseSchemaVersion = "raise its SchemaVersion, which is 1"
)

func addFee(s *hotelv1.Booking)    { s.PriceCents += 10 }
func hidePrice(s *hotelv1.Booking) { s.PriceCents = 0 }

// narrowOwner needs a realistic state to differ from the first release.
func narrowOwner(s *hotelv1.Booking) string {
	if s.PriceCents > 200 {
		return ""
	}

	return s.GuestId
}

func requireRefusal(t *testing.T, err error, texts ...string) {
	t.Helper()
	require.ErrorIs(t, err, event.ErrConfig)
	for _, text := range texts {
		require.ErrorContains(t, err, text)
	}
}

func TestChangedStatesViewsAndRelationsAreRefused(t *testing.T) {
	s := newSystem(t)
	first := s.mustStart(release{})
	first.sendUsualCommands()

	for _, c := range []struct {
		name    string
		release release
		want    []string
	}{
		{"a handler", release{afterBooked: addFee}, []string{raiseVersion, "3 of 3", "b-1: priceCents"}},
		{"a handler and the other number", release{afterBooked: addFee, listVersion: 2}, []string{raiseVersion}},
		{"a view", release{view: hidePrice}, []string{raiseListVersion, "priceCents"}},
		{"a view of personal data", release{view: func(s *hotelv1.Booking) { s.Contact = nil }}, []string{"contact"}},
		{"a relation", release{owner: narrowOwner}, []string{raiseListVersion, "booking/b-2: (relation owner)"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := s.migrate(c.release)
			requireRefusal(t, err, c.want...)
			assert.NotContains(t, err.Error(), "name of", "the message has personal data")
		})
	}

	first.stop()
	for _, role := range []string{"command", "project", "api"} {
		t.Run("the role "+role+" without migrate", func(t *testing.T) {
			_, err := s.start(release{afterBooked: addFee}, role)
			requireRefusal(t, err, raiseVersion)
			assert.NotContains(t, err.Error(), "ListVersion", "the higher decider.Version also rebuilds the list")
		})
	}

	corrected := release{afterBooked: addFee, view: hidePrice, owner: narrowOwner, deciderVersion: 2}
	require.NoError(t, s.migrate(corrected))
	s.mustStart(corrected)
	s.await(`SELECT owner = '' FROM cqrsflow_views.bookings WHERE id = 'b-2'`)
}

func TestACancelledReleaseDoesNotRefuseTheNext(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})
	adding := func(r release, added release) release {
		added.name = "added"
		r.more = []cqrsflow.Part{projection.Part(added.revenue())}
		return r
	}
	const sums = `SELECT (SELECT sum(cents) FROM cqrsflow_views.revenue) = 420
		AND (SELECT sum(cents) FROM cqrsflow_views.added) = 420
		AND (SELECT sum((state->>'priceCents')::int) FROM cqrsflow_views.bookings) = 420`

	otherRows := release{listVersion: 2, view: hidePrice, schemaVersion: 2, onBooked: insertDouble}
	require.NoError(t, s.migrate(adding(otherRows, release{onBooked: insertDouble})))
	otherTables := release{listVersion: 2, view: hidePrice, schemaVersion: 2, columns: ", note text"}
	require.NoError(t, s.migrate(adding(otherTables, release{columns: ", note text"})))
	require.NoError(t, s.migrate(adding(otherRows, release{onBooked: insertDouble})))

	corrected := adding(release{listVersion: 2, schemaVersion: 2}, release{})
	_, err := s.start(corrected)
	requireRefusal(t, err, "run `cqrsflow migrate`")

	require.NoError(t, s.migrate(corrected))
	s.mustStart(corrected)
	s.await(sums)

	requireRefusal(t, s.migrate(adding(release{listVersion: 2, schemaVersion: 2}, release{onBooked: insertDouble})),
		"the projection added", raiseSchemaVersion)
}

func TestARetiredVersionThatDiffersIsBuiltAgain(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})
	second := s.mustStart(release{listVersion: 2})
	s.await(`SELECT state = 'retired' FROM cqrsflow_meta.versions WHERE consumer = 'bookings' AND version = 1`)
	second.stop()

	require.NoError(t, s.migrate(release{}))
	s.await(`SELECT state = 'building' FROM cqrsflow_meta.versions WHERE consumer = 'bookings' AND version = 1`)

	require.NoError(t, s.migrate(release{view: hidePrice}))
	s.mustStart(release{view: hidePrice})
	s.await(`SELECT count(*) = 3 FROM cqrsflow_views.bookings WHERE coalesce(state->>'priceCents', '0') = '0'`)
}

func TestEveryRowIsCompared(t *testing.T) {
	const streams = 1100 // more than two pages
	s := newSystem(t)
	first := s.mustStart(release{})
	client, err := cqrsflow.Client(first.app, first.release.aggregate())
	require.NoError(t, err)
	var senders sync.WaitGroup
	for i := range streams {
		senders.Go(func() {
			_, err := client.Do(t.Context(), event.StreamID(fmt.Sprint("b-", i)), book("ada", 1))
			assert.NoError(t, err)
		})
	}

	senders.Wait()
	first.send("z", book("ada", 999))
	first.awaitReadModels(streams + 1)
	first.stop()

	requireRefusal(t, s.migrate(release{owner: narrowOwner}), raiseListVersion, "booking/z")
	requireRefusal(t, s.migrate(release{onBooked: `INSERT INTO revenue VALUES ($1, least($2, 900), $3 <> '')`}),
		raiseSchemaVersion, fmt.Sprintf("1 of %d rows changed", streams+1))
	require.NoError(t, s.migrate(release{}))
	assert.Contains(t, s.log(), fmt.Sprintf("the list bookings: %d rows", streams+1))
	assert.Contains(t, s.log(), fmt.Sprintf("the projection revenue: %d rows", streams+1))
}

// counters is a release without a list and without personal data, so its first snapshots are ten minutes away. Each
// Anonymize adds the fee to a text, and a Book is rejected with that text.
func counters(executable string, fee int64, version uint32) (release, *decider.Aggregate[*hotelv1.Commented]) {
	aggregate := decider.New[*hotelv1.Commented]("booking", decider.Version(version),
		decider.Handle(func(decider.CommandInfo, *hotelv1.Commented, *hotelv1.Anonymize) (decider.Events, error) {
			return decider.Events{&hotelv1.Anonymized{}}, nil
		}),
		decider.Handle(func(_ decider.CommandInfo, s *hotelv1.Commented, _ *hotelv1.Book) (decider.Events, error) {
			return nil, event.Reject("state", "the text is %s", s.Text)
		}),
		decider.Apply(func(s *hotelv1.Commented, _ *hotelv1.Anonymized) { s.Text += fmt.Sprint(fee) }))
	return release{executable: executable, only: []cqrsflow.Part{cqrsflow.Aggregate(aggregate)}}, aggregate
}

// startCounters starts the counters, and returns a function that sends a command to the stream c-1.
func (s *system) startCounters(executable string, fee int64, roles ...string) (*running, func(proto.Message) error) {
	r, aggregate := counters(executable, fee, 1)
	started := s.mustStart(r, roles...)
	client, err := cqrsflow.Client(started.app, aggregate)
	require.NoError(s.t, err)
	return started, func(command proto.Message) error {
		_, err := client.Do(s.t.Context(), "c-1", command)
		return err
	}
}

func TestAnAggregateWithoutAListIsComparedBeforeItsFirstSnapshot(t *testing.T) {
	s := newSystem(t)
	s.dataDir = t.TempDir()
	first, send := s.startCounters("first", 1)
	require.NoError(t, send(&hotelv1.Anonymize{}))

	careless, _ := counters("careless", 2, 1)
	requireRefusal(t, s.migrate(careless), raiseVersion, `booking/c-1: text "1" → "2"`)

	correct, _ := counters("correct", 1, 1)
	require.NoError(t, s.migrate(correct))
	assert.Contains(t, s.log(), "the snapshots of booking: 1 snapshots")
	require.NoError(t, send(&hotelv1.Anonymize{}))
	first.stop()

	s.startCounters("correct", 1)
	assert.NotContains(t, s.log(), "discarding the local store")
}

func TestStatesThatNothingHasComparedAreComputedAgain(t *testing.T) {
	for _, usesMigrate := range []bool{true, false} {
		t.Run(fmt.Sprint("with migrate: ", usesMigrate), func(t *testing.T) {
			s := newSystem(t)
			s.dataDir = t.TempDir()
			first, send := s.startCounters("first", 1)
			require.NoError(t, send(&hotelv1.Anonymize{}))
			first.stop()

			if usesMigrate {
				changed, _ := counters("second", 2, 1)
				require.NoError(t, s.migrate(changed))
				assert.Contains(t, s.log(), "computes them again")
			}

			second, send := s.startCounters("second", 2)
			require.ErrorContains(t, send(&hotelv1.Book{}), "the text is 2")
			second.stop()

			s.startCounters("second", 2)
			assert.NotContains(t, s.log(), "discarding the local store", "a restart")
		})
	}
}

func TestOnlyAListStoresViews(t *testing.T) {
	s := newSystem(t)
	s.mustStart(release{hasNoList: true}).sendUsualCommands()

	requireRefusal(t, s.migrate(release{hasNoList: true, afterAnonymized: addFee}), raiseVersion)
	require.NoError(t, s.migrate(release{hasNoList: true, view: hidePrice}))
}

func TestAProcessWithoutPostgreSQLComparesTheSnapshots(t *testing.T) {
	s := newSystem(t)
	releaseWith := func(fee int64, version uint32) release {
		r, _ := counters("", fee, version)
		return r
	}

	require.NoError(t, s.migrate(releaseWith(1, 1))) // for the topics
	s.config.Postgres = nil
	s.config.Processor.SnapshotEvents = 1
	first, send := s.startCounters("", 1, "command")
	require.NoError(t, send(&hotelv1.Anonymize{}))
	s.awaitSnapshot("c-1")
	first.stop()

	_, err := s.start(releaseWith(2, 1), "command")
	requireRefusal(t, err, raiseVersion, "booking/c-1: text")
	s.mustStart(releaseWith(1, 1), "command").stop()
	s.mustStart(releaseWith(2, 2), "command")
}

// awaitSnapshot waits until a round has ended after the snapshot of a stream.
func (s *system) awaitSnapshot(stream string) {
	topic := topology.TopicsOf(topology.DefaultPrefix, "booking").Snapshots
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	}, s.config.Kafka...)...)
	require.NoError(s.t, err)
	defer client.Close()

	var hasSnapshot, hasMarker bool
	poll.Until(s.t, "a snapshot round has ended", func() bool {
		for rec := range client.PollFetches(nil).RecordsAll() { //nolint:staticcheck // A nil context does not wait.
			hasSnapshot = hasSnapshot || string(rec.Key) == stream
			hasMarker = hasMarker || (hasSnapshot && string(rec.Key) == record.MarkerKey && rec.Value != nil)
		}

		return hasMarker
	})
}

func TestRowsThatRightlyDifferAreLeftOut(t *testing.T) {
	s := newSystem(t)
	first := s.mustStart(release{})
	first.sendUsualCommands()
	_, err := personaldata.Erase(t.Context(), first.app, "ada")
	require.NoError(t, err)
	first.awaitReadModels(usualEvents + 1)
	first.stop()

	// b-1 is erased, and an event of b-2 is dropped.
	s.exec(`UPDATE cqrsflow_bookings_v1.states SET state = '{}', owner = 'nobody' WHERE id <> 'b-3';
		INSERT INTO cqrsflow_meta.dropped (consumer, version, aggregate, source, partition, "offset", stream, reason,
			attempts) VALUES ('bookings', 1, 'booking', 'events', 0, 1, 'b-2', 'a test', 1)`)
	require.NoError(t, s.migrate(release{}))
	assert.Contains(t, s.log(), "the list bookings: 1 rows")
	assert.Contains(t, s.log(), "1 rows in the list bookings, because their personal data has been erased")
	assert.Contains(t, s.log(), "1 rows in the list bookings, because an operator has dropped")

	s.exec(`DELETE FROM cqrsflow_meta.dropped`)
	requireRefusal(t, s.migrate(release{}), "booking/b-2")
}

func TestEventsThatTheHistoryLacksAreReadFromTheLog(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})
	s.exec(`DELETE FROM cqrsflow_history_v1.events WHERE stream = 'b-3' AND version = 2`)

	requireRefusal(t, s.migrate(release{afterAnonymized: addFee}), raiseVersion, "booking/b-3")
	require.NoError(t, s.migrate(release{}))
	assert.Contains(t, s.log(), "the list bookings: 3 rows")
}

func TestAHandlerThatPanicsAtARecordedEventIsRefused(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})

	panics := release{afterAnonymized: func(*hotelv1.Booking) { panic("a bug") }}
	requireRefusal(t, s.migrate(panics), "booking/b-3", "panicked")
}

func TestTheOrderOfAMapRefusesNoRelease(t *testing.T) {
	inAnyOrder := release{afterBooked: func(s *hotelv1.Booking) {
		for name := range map[string]bool{"a": true, "b": true} {
			s.Companions = append(s.Companions, &hotelv1.Companion{GuestId: name})
		}
	}}
	s := newSystem(t)
	s.serve(release{afterBooked: func(s *hotelv1.Booking) { s.Companions = []*hotelv1.Companion{{GuestId: "c"}} }})

	require.NoError(t, s.migrate(inAnyOrder))
	assert.Contains(t, s.log(), "the field companions in the list bookings")
}

func TestAHandlerThatReadsTheClockHidesOnlyThatField(t *testing.T) {
	stamp := func(s *hotelv1.Booking) { s.AnonymizeAt = timestamppb.New(time.Now().Truncate(time.Second)) }
	s := newSystem(t)
	s.serve(release{afterBooked: stamp})
	s.await(`SELECT bool_and(updated_at < now() - interval '1 second') FROM cqrsflow_views.bookings`)

	requireRefusal(t, s.migrate(release{afterBooked: stamp, afterAnonymized: addFee}), raiseVersion, "priceCents")
	require.NoError(t, s.migrate(release{afterBooked: stamp}))
	assert.Contains(t, s.log(), "the field anonymizeAt in the list bookings")

	requireRefusal(t, s.migrate(release{afterBooked: stamp, view: hidePrice}), raiseListVersion)
}

func TestAnExecutableThatHasServedStarts(t *testing.T) {
	first := release{executable: "first"}
	s := newSystem(t)
	s.serve(first)

	// The change has no effect on the events that exist at the deployment, but on a later one.
	second := s.mustStart(release{executable: "second", afterBooked: func(s *hotelv1.Booking) {
		if s.GuestId == "dan" {
			addFee(s)
		}
	}})
	second.send("b-4", book("dan", 5))
	second.awaitReadModels(usualEvents + 1)
	second.stop()

	requireRefusal(t, s.migrate(release{}), raiseVersion)
	require.NoError(t, s.migrate(first))
	s.mustStart(first)
}

func TestAnUnfinishedCheckFailsUnlessItIsAccepted(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})
	careless := release{executable: "careless", afterBooked: addFee}

	requireRefusal(t, s.migrateWith(careless, "COMPARE_TIMEOUT=0s"),
		"the list bookings: the time limit of 0s has ended", "the projection revenue",
		"the snapshots of booking", "--compare-timeout", "--accept-partial")
	requireRefusal(t, s.migrateWith(careless, "ACCEPT_PARTIAL=true"), raiseVersion)

	require.NoError(t, s.migrateWith(careless, "COMPARE_TIMEOUT=0s", "ACCEPT_PARTIAL=true"))
	assert.Contains(t, s.log(), "NOT compared")
	s.mustStart(careless)
}

func TestAnAcceptedDifferenceAppliesToOneExecutableAndOnePart(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})
	changed := release{executable: "5d41402a", view: hidePrice, onBooked: insertDouble}
	const both = "bookings@5d41402a,revenue@5d41402a"

	requireRefusal(t, s.migrate(changed), "--accept "+both)
	requireRefusal(t, s.migrateWith(changed, "ACCEPT=revenue@5d41402a"), raiseListVersion)
	_, err := s.start(changed)
	requireRefusal(t, err, "cqrsflow migrate --accept "+both)

	require.NoError(t, s.migrateWith(changed, "ACCEPT="+both))
	s.mustStart(changed).stop()

	changed.executable = "7d793037"
	requireRefusal(t, s.migrateWith(changed, "ACCEPT="+both), "revenue@7d793037")
}

func TestARollbackDoesNotWaitForTheCheck(t *testing.T) {
	s := newSystem(t)
	s.serve(release{executable: "first"})
	s.mustStart(release{executable: "second"}, "command").stop()

	var folded atomic.Int64
	countStored := func(booking *hotelv1.Booking) {
		if booking.GuestId == "ada" {
			folded.Add(1)
		}
	}
	require.NoError(t, s.migrate(release{executable: "first", afterBooked: countStored}))
	assert.Zero(t, folded.Load(), "stored events that migrate has passed to the aggregate")
}

func TestMigrateNoticesThatSettingsHaveChangedTheResults(t *testing.T) {
	s := newSystem(t)
	s.serve(release{executable: "same"})

	changed := release{executable: "same", owner: narrowOwner, onBooked: insertDouble}
	requireRefusal(t, s.migrate(changed), raiseListVersion, raiseSchemaVersion)
	require.NoError(t, s.migrate(release{executable: "same"}))
}

func TestAReleaseWithIncompatibleSchemasChangesNoTopic(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})

	withoutPersonalData := decider.New[*hotelv1.Commented]("booking",
		decider.Handle(func(decider.CommandInfo, *hotelv1.Commented, *hotelv1.Anonymize) (decider.Events, error) {
			return decider.Events{&hotelv1.Anonymized{}}, nil
		}),
		decider.Ignore[*hotelv1.Anonymized]())
	err := s.migrate(release{only: []cqrsflow.Part{cqrsflow.Aggregate(withoutPersonalData)}})
	requireRefusal(t, err, "would misread")

	client, err := kgo.NewClient(s.config.Kafka...)
	require.NoError(t, err)
	defer client.Close()
	described, err := kadm.NewClient(client).DescribeTopicConfigs(t.Context(), "cqrsflow.booking.commands")
	require.NoError(t, err)
	settings := map[string]string{}
	for _, setting := range described[0].Configs {
		settings[setting.Key] = setting.MaybeValue()
	}

	assert.Equal(t, fmt.Sprint(topology.MaxPersonalRetention.Milliseconds()), settings["retention.ms"])
}

func TestAReleaseWhoseCheckCannotRunStarts(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})
	s.exec(`ALTER VIEW cqrsflow_views.all_history_events_with_deleted RENAME COLUMN tenant TO other`)

	s.mustStart(release{view: hidePrice}, "api")
	assert.Contains(t, s.log(), "NOT compared")
	assert.Contains(t, s.log(), "a start does not compare everything")
}

func TestProcessesThatStartTogetherGetTheSameResult(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})

	startTogether := func(r release) []error {
		apps := []*cqrsflow.App{s.newApp(r, "project"), s.newApp(r, "project"), s.newApp(r, "api")}
		errs := make([]error, len(apps))
		var starts sync.WaitGroup
		for i, app := range apps {
			starts.Go(func() { _, errs[i] = s.run(app, r) })
		}

		starts.Wait()
		return errs
	}
	for _, err := range startTogether(release{executable: "careless", onBooked: insertDouble}) {
		requireRefusal(t, err, raiseSchemaVersion)
	}

	assert.Equal(t, make([]error, 3), startTogether(release{executable: "correct"}))
}
