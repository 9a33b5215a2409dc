//go:build integration || full

package keybackup_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// refusedStreams contains the streams whose records the portal dead-letters.
var refusedStreams sync.Map

// portal books for the contact in a record's value, with the companion Xanthippe. The record's key is the stream.
var portal = inbound.Part(inbound.Spec{
	Name:    "portal",
	Topic:   "portal",
	BeginAt: consumers.Start,
	On: inbound.Raw(func(_ context.Context, record *kgo.Record) (inbound.Command[*hotelv1.Book], error) {
		if _, isRefused := refusedStreams.Load(string(record.Key)); isRefused {
			return inbound.Command[*hotelv1.Book]{}, consumers.DeadLetter(assert.AnError)
		}

		return inbound.Command[*hotelv1.Book]{Stream: event.StreamID(record.Key), Body: &hotelv1.Book{
			GuestId:    strings.ToLower(string(record.Value)),
			Contact:    &hotelv1.Contact{Name: string(record.Value)},
			Companions: []*hotelv1.Companion{{GuestId: "xanthippe", Name: "Xanthippe"}},
			PriceCents: 100,
		}}, nil
	}),
})

// bookAtPortal writes a record for the inbound topic.
func (s *system) bookAtPortal(stream, contact string, at time.Time) {
	s.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.broker))
	require.NoError(s.t, err)
	defer client.Close()
	record := &kgo.Record{Topic: "portal", Key: []byte(stream), Value: []byte(contact), Timestamp: at}
	require.NoError(s.t, client.ProduceSync(s.t.Context(), record).FirstErr())
}

func TestInboundRecordDoesNotUndoALaterErasure(t *testing.T) {
	t.Parallel()
	live := newSystem(t, "portal")
	dir, keyFile := newPaths(t)
	_, err := live.admin.CreateTopic(t.Context(), 1, 1, nil, "portal")
	require.NoError(t, err)
	live.run("topology", "apply")
	live.start()
	live.book("b-0", "Zenobia", "Xanthippe")
	live.run("backup", dir, "--key-file", keyFile)

	live.bookAtPortal("b-1", "Quirinal", time.Now().Add(time.Minute)) // the producer's clock is ahead
	live.awaitBooking("b-1", 1)
	live.erase(t.Context(), "quirinal")
	live.run("backup", dir, "--key-file", keyFile)

	s := newSystem(t, "portal")
	s.broker = live.broker
	s.client = live.client
	s.admin = live.admin
	s.prefix = "restored"
	output := s.run("restore", dir, "--key-file", keyFile, "--increment", "1")
	assert.Contains(t, output, "1 streams have erasures that the log may lack")

	s.start()
	s.resume("portal")
	booking := s.awaitBooking("b-1", 2)
	assert.Nil(t, booking.Contact, "the erased contact")
	assert.Equal(t, "Xanthippe", booking.Companions[0].Name)
	assert.EqualValues(t, 100, booking.PriceCents)
	assert.Equal(t, []string{"Xanthippe", "Zenobia"}, s.readable(s.events(), s.rows()))

	s.bookAtPortal("b-1", "Quirinal", time.Now().Add(time.Hour))
	assert.Equal(t, "Quirinal", s.awaitBooking("b-1", 3).Contact.GetName(), "a record from after the erasure")

	s.bookAtPortal("b-1", "Quirinal", time.Now().Add(-time.Hour))
	assert.Contains(t, s.awaitPortalDeadLetter().Error, "would also erase the subject's newer data")
	assert.Contains(t, s.readable(s.events(), s.rows()), "Quirinal", "an old record must not erase newer data")
}

func TestLostErasureFreesAUniqueValueInABoundary(t *testing.T) {
	t.Parallel()
	live := newSystem(t, "hotel")
	dir, keyFile := newPaths(t)
	register := func(ctx context.Context, s *system, id event.StreamID) {
		guests, err := cqrsflow.Client(s.app, hotel.Guests)
		require.NoError(t, err)
		_, err = guests.Do(ctx, id, &hotelv1.Register{Name: "Quirinal", Email: "q@example.org", Country: "IT"})
		require.NoError(t, err)
	}
	live.run("topology", "apply")
	live.start()
	live.book("b-0", "Zenobia", "Xanthippe")
	live.run("backup", dir, "--key-file", keyFile)
	register(t.Context(), live, "q")
	live.erase(t.Context(), "q")
	live.run("backup", dir, "--key-file", keyFile)

	s := newSystem(t, "hotel")
	s.run("restore", dir, "--key-file", keyFile, "--increment", "1")
	s.start()
	// A subscriber gets such a context.
	register(personal.WithSourceTime(t.Context(), s.events()[0].RecordedTime), s, "q")
	poll.Until(t, "the guest has only the data that is not personal", func() bool {
		row, err := cqrsflow.Read(s.app, hotel.Guests).State(t.Context(), "q")
		return err == nil && row.Version == 2 && row.State.Name == ""
	})
	register(t.Context(), s, "other")
}

func TestLaterErasureCoversEventsThatWereClearText(t *testing.T) {
	t.Parallel()
	source := newSystem(t, "hotel")
	earlier := source.forBackup()
	earlier.Program.Feature("personaldata").Vault.KeyBackup = nil
	restorer := backup.NewRestorer(earlier, backup.Options{Path: clearLines(t)})
	defer restorer.Close()
	_, err := restorer.Run(asOperator(t.Context()))
	require.NoError(t, err)

	dir, keyFile := newPaths(t)
	source.run("backup", dir, "--key-file", keyFile)
	source.start()
	_, err = personaldata.Erase(t.Context(), source.app, "x") // the receipt stays pending, because of the clear text
	require.NoError(t, err)
	source.run("backup", dir, "--key-file", keyFile)

	s := newSystem(t, "hotel")
	s.run("restore", dir, "--key-file", keyFile, "--increment", "1")
	assert.Equal(t, []string{"Zenobia"}, s.readable(s.events(), s.rows()))
}
