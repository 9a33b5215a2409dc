//go:build integration || full

package keybackup_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// crmContacts is the other system of the subscriber "crm". It has names by stream, so each test needs its own streams.
var crmContacts sync.Map

func addContact(_ context.Context, e *event.Recorded, booked *hotelv1.Booked) error {
	if !e.Erased {
		crmContacts.Store(e.Stream, booked.Contact.GetName())
	}

	return nil
}

func removeContact(_ context.Context, e *event.Recorded, _ *decider.Forgotten) error {
	crmContacts.Delete(e.Stream)
	return nil
}

func hasContact(stream event.StreamID) bool {
	_, found := crmContacts.Load(stream)
	return found
}

// crm and contactsTopic copy the contacts of bookings to other systems. earlierCRM is crm without erasures.
var (
	crm = subscriber.Part(subscriber.Spec{
		Name: "crm", BeginAt: consumers.Start, StoresPersonalData: true, AcceptErased: true,
		On: []subscriber.Handler{subscriber.On(addContact), subscriber.On(removeContact)},
	})
	earlierCRM = subscriber.Part(subscriber.Spec{
		Name: "crm", BeginAt: consumers.Start, On: []subscriber.Handler{subscriber.On(addContact)},
	})
	contactsTopic = outbound.Part(outbound.Spec{
		Name: "contacts", Topic: "contacts", BeginAt: consumers.Start, AcceptErased: true,
		On: []outbound.Handler{
			outbound.On(func(e *event.Recorded, booked *hotelv1.Booked) (string, *hotelv1.Contact) {
				return string(e.Stream), booked.Contact
			}),
			outbound.Tombstone(func(e *event.Recorded, _ *decider.Forgotten) string { return string(e.Stream) }),
		},
	})
)

// newCRMSystem returns a system of the program "crm", with the outbound topic, but without its own topics.
func newCRMSystem(t *testing.T) *system {
	t.Helper()
	s := newSystem(t, "crm")
	_, err := s.admin.CreateTopic(t.Context(), 1, 1, nil, "contacts")
	require.NoError(t, err)
	return s
}

// startWithContact starts a new system, in which the other system has got Quirinal from a stream.
func startWithContact(t *testing.T, stream event.StreamID) *system {
	t.Helper()
	s := newCRMSystem(t)
	s.run("topology", "apply")
	s.start()
	s.book(stream, "Quirinal", "Xanthippe")
	poll.Until(t, "the other system has the contact", func() bool { return hasContact(stream) })
	return s
}

func (s *system) consumers() *consumerserver.Admin {
	s.t.Helper()
	process, _, err := app.Of(s.app).Enter(s.t.Context())
	require.NoError(s.t, err)
	return process.Consumers.Admin
}

// pause pauses a consumer, and waits until it has stopped.
func (s *system) pause(name string) {
	s.t.Helper()
	_, err := s.consumers().Pause(asOperator(s.t.Context()), operator.PauseRequest{Consumer: name})
	require.NoError(s.t, err)
	poll.Until(s.t, name+" is paused", func() bool {
		listed, err := s.consumers().List(s.t.Context(), operator.ListRequest{Consumer: name})
		return err == nil && listed.Items[0].State == "paused"
	})
}

func (s *system) resume(name string) {
	s.t.Helper()
	_, err := s.consumers().Resume(asOperator(s.t.Context()), operator.ResumeRequest{Consumer: name, Yes: true})
	require.NoError(s.t, err)
}

// awaitIdle waits until the stopped roles have left their consumer groups.
func (s *system) awaitIdle() {
	s.t.Helper()
	described := s.forBackup()
	topics := described.Program.Topology(s.client, described.Settings)
	poll.Until(s.t, "no role runs", func() bool { return topics.CheckIdle(s.t.Context()) == nil })
}

// awaitPending repeats the erasure of Quirinal until a step is pending, such as "subscriber crm". It returns all steps.
func (s *system) awaitPending(want string) (steps []string) {
	s.t.Helper()
	poll.Until(s.t, want+" is pending", func() bool {
		ctx, cancel := context.WithTimeout(s.t.Context(), 4*time.Second)
		defer cancel()

		steps = nil
		receipt, _ := personaldata.Erase(ctx, s.app, "quirinal") // a slow machine can miss the deadline
		for _, pending := range receipt.Pending {
			steps = append(steps, pending.Kind+" "+pending.Consumer)
		}

		return slices.Contains(steps, want)
	})
	return steps
}

func TestErasureAppendsTheEventThatARestoreHasLost(t *testing.T) {
	t.Parallel()
	for stream, hasDatabase := range map[event.StreamID]bool{"only-kafka-is-lost": true, "later-key-file": false} {
		t.Run(string(stream), func(t *testing.T) {
			t.Parallel()
			live := startWithContact(t, stream)
			dir, keyFile := newPaths(t)
			live.run("backup", dir, "--key-file", keyFile)
			live.pause("crm")
			live.awaitPending("subscriber crm")
			live.run("backup", dir, "--key-file", keyFile)
			live.stop()

			s := newCRMSystem(t)
			if hasDatabase {
				s.databaseURL = live.databaseURL
				s.run("restore", dir, "--increment", "1", "--empty-read-models")
			} else {
				s.run("restore", dir, "--increment", "1", "--key-file", keyFile)
			}

			s.start()
			s.resume("crm")
			s.resume("contacts")
			s.erase(t.Context(), "quirinal")
			assert.False(t, hasContact(stream), "the other system must have removed the contact")

			s.erase(t.Context(), "quirinal")
			assert.Len(t, s.events(), 2, "the booking, and one Forgotten event")
		})
	}
}

func TestReceiptNamesAStreamThatARestoreHasLost(t *testing.T) {
	t.Parallel()
	live := startWithContact(t, "before-the-backup")
	dir, keyFile := newPaths(t)
	live.run("backup", dir, "--key-file", keyFile)
	live.book("after-the-backup", "Quirinal", "Xanthippe")
	live.run("backup", dir, "--key-file", keyFile)
	live.stop()

	s := newCRMSystem(t)
	s.run("restore", dir, "--increment", "1", "--key-file", keyFile)
	s.start()
	s.resume("crm")
	s.resume("contacts")
	for range 2 { // the keys are live at first, and then erased
		var lost []string
		for _, remainder := range s.erase(t.Context(), "quirinal").Remains {
			if remainder.Place == "lost-stream" {
				lost = append(lost, remainder.Description)
			}
		}

		require.Len(t, lost, 1)
		assert.Regexp(t, "booking/after-the-backup .*: contacts, crm", lost[0])
	}
}

func TestReceiptNamesTheConsumersOfLostEvents(t *testing.T) {
	t.Parallel()
	live := startWithContact(t, "lost-events")
	assert.Empty(t, descriptionAt(live.erase(t.Context(), "quirinal"), "lost-events"), "a log without a loss")
	dir, keyFile := newPaths(t)
	live.run("backup", dir, "--key-file", keyFile)
	live.stop()

	s := newCRMSystem(t)
	s.run("restore", dir, "--key-file", keyFile)
	s.start()
	for subject, want := range map[string]personaldata.Status{
		"quirinal": personaldata.StatusComplete,
		"zenobia":  personaldata.StatusNoData,
	} {
		receipt := s.erase(t.Context(), subject)
		assert.Equal(t, want, receipt.Status)
		assert.Contains(t, descriptionAt(receipt, "lost-events"), "by hand: contacts, crm", "the receipt of "+subject)
	}
}

func TestReceiptWaitsForAnOutboundTopic(t *testing.T) {
	t.Parallel()
	s := startWithContact(t, "outbound")
	s.pause("contacts")
	s.awaitPending("outbound_topic contacts")

	s.resume("contacts")
	s.erase(t.Context(), "quirinal")
}

func TestCheckpointsFromBeforeARecoveryProveNothing(t *testing.T) {
	t.Parallel()
	s := startWithContact(t, "recovered")
	s.erase(t.Context(), "quirinal")
	s.stop()
	s.awaitIdle()
	s.run("recover", "--lost", "hotel.booking.events")

	s.start("api")
	steps := s.awaitPending("read_model personal_data")
	assert.Contains(t, steps, "read_model bookings")
	assert.Contains(t, steps, "subscriber crm")
}

func TestRestoreNeedsTheHandlerOfErasures(t *testing.T) {
	t.Parallel()
	live := startWithContact(t, "rolled-back")
	dir, keyFile := newPaths(t)
	live.program = "earlier-crm" // Kafka has recorded that the subscriber stores personal data
	live.run("backup", dir, "--key-file", keyFile)

	s := newSystem(t, "earlier-crm")
	s.assertFails(t, "the subscriber crm has stored personal data", "restore", dir, "--key-file", keyFile)
	s.assertNothingWritten(t)
}

func TestBackupWarnsOfErasedDataThatConsumersNeed(t *testing.T) {
	t.Parallel()
	s := startWithContact(t, "not-erased")
	dir, keyFile := newPaths(t)
	s.pause("crm")
	s.pause("contacts")
	s.book("also-not-erased", "Zenobia", "Xanthippe")
	assert.NotContains(t, s.run("backup", dir, "--key-file", keyFile), "Warning", "a backlog without erasures")

	s.book("closed", "Quirinal", "Xanthippe")
	bookings, err := cqrsflow.Client(s.app, hotel.Bookings)
	require.NoError(t, err)
	_, err = bookings.Do(t.Context(), "closed", &hotelv1.Anonymize{})
	require.NoError(t, err)
	poll.Until(t, "the key is erased", func() bool {
		return slices.Contains(states(s.rows()), "booking/closed quirinal erased")
	})

	const warning = " had not finished 1 events of deleted or erased streams, such as booking/closed."
	t.Run("the backup names each consumer", func(t *testing.T) {
		output := s.run("backup", dir, "--key-file", keyFile)
		assert.Contains(t, output, "Warning: crm"+warning)
		assert.Contains(t, output, "Warning: contacts"+warning)
	})

	t.Run("the restore repeats the warning", func(t *testing.T) {
		assert.Contains(t, newCRMSystem(t).run("restore", dir, "--key-file", keyFile), "Warning: crm"+warning)
	})

	s.stop()
	s.awaitIdle()
	t.Run("a final backup fails", func(t *testing.T) {
		s.assertFails(t, "do not migrate with this increment", "backup", dir, "--key-file", keyFile, "--final")
	})

	t.Run("the warning ends when the consumers have finished", func(t *testing.T) {
		s.run("topology", "apply", "--reopen")
		s.start()
		s.resume("crm")
		s.resume("contacts")
		poll.Until(t, "a backup has no warning", func() bool {
			return !strings.Contains(s.run("backup", dir, "--key-file", keyFile), "Warning")
		})
	})
}
