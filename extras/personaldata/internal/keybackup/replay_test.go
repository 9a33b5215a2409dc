//go:build integration || full

package keybackup_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// startWithPausedPortal starts a new system whose inbound topic has begun to read, and is paused.
func startWithPausedPortal(t *testing.T) *system {
	t.Helper()
	s := newSystem(t, "portal")
	_, err := s.admin.CreateTopic(t.Context(), 1, 1, nil, "portal")
	require.NoError(t, err)
	s.run("topology", "apply")
	s.start()
	s.bookAtPortal("b-0", "Zenobia", time.Now())
	s.awaitBooking("b-0", 1)
	s.pause("portal")
	return s
}

// seekPortal moves the paused inbound topic.
func (s *system) seekPortal(to string) {
	s.t.Helper()
	request := operator.SeekRequest{Consumer: "portal", To: to, Yes: true}
	_, err := s.consumers().Seek(asOperator(s.t.Context()), request)
	require.NoError(s.t, err)
}

// replayPortal makes the paused inbound topic read all its records again.
func (s *system) replayPortal() {
	s.t.Helper()
	s.seekPortal("start")
	s.resume("portal")
}

func (s *system) awaitPortalDeadLetter() (dead jobs.Job) {
	s.t.Helper()
	filter := jobs.Filter{Consumer: "portal", States: []jobs.State{jobs.Dead}}
	poll.Until(s.t, "the inbound topic has a dead letter", func() bool {
		err := s.consumers().EachJob(s.t.Context(), filter, func(job jobs.Job) { dead = job })
		return err == nil && dead.ID != ""
	})
	return dead
}

// descriptionAt returns the description of a place in a receipt, or "" if the receipt does not list the place.
func descriptionAt(receipt personaldata.Receipt, place string) string {
	for _, remainder := range receipt.Remains {
		if remainder.Place == place {
			return remainder.Description
		}
	}

	return ""
}

func TestReplayDoesNotEraseNewerData(t *testing.T) {
	t.Parallel()
	s := startWithPausedPortal(t)
	s.book("b-1", "Quirinal", "Xanthippe")
	s.bookAtPortal("b-1", "Quirinal", time.Now())
	s.seekPortal("end")
	s.erase(t.Context(), "quirinal")
	s.book("b-1", "QUIRINAL", "Xanthippe")

	s.replayPortal()
	assert.Contains(t, s.awaitPortalDeadLetter().Error, "would also erase the subject's newer data in booking/b-1")
	assert.Equal(t, "QUIRINAL", s.awaitBooking("b-1", 3).Contact.GetName())
}

func TestReplayDoesNotTrustAForeignTimestamp(t *testing.T) {
	t.Parallel()
	s := startWithPausedPortal(t)
	s.book("b-1", "Quirinal", "Xanthippe")
	erasedAt := s.erase(t.Context(), "quirinal").ErasedAt

	// Hours later, a record from before the erasure looks like this one if its producer's clock was far ahead.
	s.bookAtPortal("b-1", "Quirinal", time.Now().Add(time.Hour))
	s.seekPortal("end")

	s.replayPortal()
	booking := s.awaitBooking("b-1", 4)
	assert.Nil(t, booking.Contact, "the erased contact")
	assert.Equal(t, "Xanthippe", booking.Companions[0].Name)
	assert.Equal(t, erasedAt, s.erase(t.Context(), "quirinal").ErasedAt, "the repetition is not a new erasure")
}

func TestReplayRespectsAnErasureThatFoundNoData(t *testing.T) {
	t.Parallel()
	s := startWithPausedPortal(t)
	s.bookAtPortal("b-1", "Quirinal", time.Now())
	s.seekPortal("end")

	receipt := s.erase(t.Context(), "quirinal")
	require.Equal(t, personaldata.StatusNoData, receipt.Status)
	assert.Contains(t, descriptionAt(receipt, "inbound-topics"), "(portal)")

	s.replayPortal()
	assert.Nil(t, s.awaitBooking("b-1", 2).Contact, "the erased contact")

	s.bookAtPortal("b-1", "Quirinal", time.Now())
	assert.Equal(t, "Quirinal", s.awaitBooking("b-1", 3).Contact.GetName(), "a record outside the replay")
}

func TestRetryRespectsOnlyTheErasuresSinceTheJobWasStored(t *testing.T) {
	t.Parallel()
	s := startWithPausedPortal(t)
	s.resume("portal")
	s.book("b-1", "Quirinal", "Xanthippe")
	s.erase(t.Context(), "xanthippe")

	refusedStreams.Store("retried", true)
	s.bookAtPortal("retried", "Quirinal", time.Now())
	dead := s.awaitPortalDeadLetter()
	s.erase(t.Context(), "quirinal")

	refusedStreams.Delete("retried")
	_, err := s.consumers().RetryJobs(asOperator(t.Context()), jobs.ChangeRequest{Jobs: []jobs.Ref{dead.Ref}})
	require.NoError(t, err)

	booking := s.awaitBooking("retried", 2)
	assert.Nil(t, booking.Contact, "the erased contact")
	assert.Equal(t, "Xanthippe", booking.Companions[0].Name, "the companion who has returned after an erasure")
}
