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
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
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
	s.serve(release{})
	s.forgetDigests()

	for _, c := range []struct {
		name    string
		release release
		want    []string
	}{
		{"a handler", release{afterBooked: addFee}, []string{raiseVersion, "priceCents of booking/b-"}},
		{"a handler and the other number", release{afterBooked: addFee, listVersion: 2}, []string{raiseVersion}},
		{"a view", release{view: hidePrice}, []string{raiseListVersion, "priceCents"}},
		{"a view of personal data", release{view: func(s *hotelv1.Booking) { s.Contact = nil }}, []string{"contact"}},
		{"a relation", release{owner: narrowOwner}, []string{raiseListVersion, "the relation owner of booking/b-2"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := s.migrate(c.release)
			requireRefusal(t, err, c.want...)
			assert.NotContains(t, err.Error(), "name of", "the message has personal data")
		})
	}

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

func TestAVersionThatMigrateHasBuiltIsCompared(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})
	require.NoError(t, s.migrate(release{listVersion: 2, schemaVersion: 2}))

	changed := release{listVersion: 2, view: hidePrice, schemaVersion: 2, onBooked: insertDouble}
	requireRefusal(t, s.migrate(changed), "ListVersion, which is 2", "SchemaVersion, which is 2")
}

func TestARetiredVersionCountsOnlyIfTheReleaseWouldContinueIt(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})
	second := s.mustStart(release{listVersion: 2})
	s.await(`SELECT state = 'retired' FROM cqrsflow_meta.versions WHERE consumer = 'bookings' AND version = 1`)
	second.stop()
	s.forgetDigests()
	requireRefusal(t, s.migrate(release{view: hidePrice}), raiseListVersion)

	// This is the state after a rebuild has repaired rows that somebody had edited.
	s.exec(`UPDATE cqrsflow_bookings_v1.states SET owner = 'nobody';
		UPDATE cqrsflow_meta.versions SET schema_version = schema_version + 1
		WHERE consumer = 'bookings' AND version = 1`)
	require.NoError(t, s.migrate(release{listVersion: 2}))
}

func TestEveryRowIsCompared(t *testing.T) {
	const streams = 260 // more than the sample and the first pages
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
	s.forgetDigests()

	requireRefusal(t, s.migrate(release{owner: narrowOwner}), raiseListVersion, "booking/z")
	require.NoError(t, s.migrate(release{}))
	assert.Contains(t, s.log(), fmt.Sprintf(`what="the list bookings" streams=%d`, streams+1))
}

func TestAnAggregateWithoutAListIsComparedWithItsDigests(t *testing.T) {
	s := newSystem(t)
	s.serve(release{hasNoList: true})

	requireRefusal(t, s.migrate(release{hasNoList: true, afterAnonymized: addFee}), raiseVersion)
	require.NoError(t, s.migrate(release{hasNoList: true, view: hidePrice}), "nothing stores the views")
}

func TestAProcessWithoutPostgreSQLComparesTheSnapshots(t *testing.T) {
	s := newSystem(t)
	counters := func(fee int64, version uint32) *decider.Aggregate[*hotelv1.Commented] {
		return decider.New[*hotelv1.Commented]("booking", decider.Version(version),
			decider.Handle(func(decider.CommandInfo, *hotelv1.Commented, *hotelv1.Anonymize) (decider.Events, error) {
				return decider.Events{&hotelv1.Anonymized{}}, nil
			}),
			decider.Apply(func(s *hotelv1.Commented, _ *hotelv1.Anonymized) { s.Text += fmt.Sprint(fee) }))
	}
	releaseWith := func(fee int64, version uint32) release {
		return release{only: []cqrsflow.Part{cqrsflow.Aggregate(counters(fee, version))}}
	}

	require.NoError(t, s.migrate(releaseWith(1, 1))) // for the topics
	s.config.Postgres = nil
	s.config.Processor.SnapshotEvents = 1
	first := s.mustStart(releaseWith(1, 1), "command")
	client, err := cqrsflow.Client(first.app, counters(1, 1))
	require.NoError(t, err)
	_, err = client.Do(t.Context(), "c-1", &hotelv1.Anonymize{})
	require.NoError(t, err)
	s.awaitSnapshot("c-1")
	first.stop()

	_, err = s.start(releaseWith(2, 1), "command")
	requireRefusal(t, err, raiseVersion, "the field text of booking/c-1")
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

	// b-1 is erased, an event of b-2 is dropped, and the history lacks an event of b-3.
	s.exec(`UPDATE cqrsflow_bookings_v1.states SET state = '{}', owner = 'nobody';
		INSERT INTO cqrsflow_meta.dropped (consumer, version, aggregate, source, partition, "offset", stream, reason,
			attempts) VALUES ('bookings', 1, 'booking', 'events', 0, 1, 'b-2', 'a test', 1);
		DELETE FROM cqrsflow_history_v1.events WHERE stream = 'b-3' AND version = 2`)
	require.NoError(t, s.migrate(release{}))
	assert.Contains(t, s.log(), `what="3 streams of the list bookings"`)
	assert.Contains(t, s.log(), `what="the event type hotel.v1.Booked in the list bookings"`)

	s.exec(`DELETE FROM cqrsflow_meta.dropped`)
	requireRefusal(t, s.migrate(release{}), "booking/b-2")
}

func TestAHandlerThatReadsTheClockHidesOnlyThatField(t *testing.T) {
	stamp := func(s *hotelv1.Booking) { s.AnonymizeAt = timestamppb.New(time.Now().Truncate(time.Second)) }
	s := newSystem(t)
	s.serve(release{afterBooked: stamp})
	s.await(`SELECT bool_and(updated_at < now() - interval '1 second') FROM cqrsflow_views.bookings`)

	requireRefusal(t, s.migrate(release{afterBooked: stamp, afterAnonymized: addFee}), raiseVersion, "priceCents")
	require.NoError(t, s.migrate(release{afterBooked: stamp}))
	assert.Contains(t, s.log(), `what="the field anonymizeAt of the aggregate booking"`)

	s.forgetDigests()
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

func TestARollbackDoesNotWaitForTheCheck(t *testing.T) {
	s := newSystem(t)
	s.serve(release{executable: "first"})
	s.mustStart(release{executable: "second"}, "command").stop() // This role records no digests.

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
	assert.Contains(t, s.log(), "cannot run")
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
