package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// Journal keeps a copy of each schedule's progress outside PostgreSQL. If the database is lost or restored to an
// earlier time, the copy keeps occurrences from being skipped or repeated.
type Journal interface {
	// Read returns the time until which a schedule's occurrences are done, or the zero time if that is not known.
	Read(ctx context.Context, name string) (time.Time, error)
	// Write replaces that time.
	Write(ctx context.Context, name string, doneUntil time.Time) error
}

// KafkaJournal is a Journal in the metadata of consumer groups' offsets (docs/format/schedules.md). Unlike the records
// of a topic, an offset is read with one request. Kafka deletes it a week after the last write, by default.
type KafkaJournal struct {
	Admin  *kadm.Client
	Prefix string
	// Topics are existing topics, for which the offsets are committed. They are not read.
	Topics []string
}

// Group returns the ID of the consumer group for a schedule.
func (j KafkaJournal) Group(name string) string { return j.Prefix + ".schedule-" + name }

// Read implements Journal. Errors wrap event.ErrUnavailable.
func (j KafkaJournal) Read(ctx context.Context, name string) (doneUntil time.Time, err error) {
	offsets, err := kafkaclient.Complete(j.Admin.FetchOffsets(ctx, j.Group(name)))
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return time.Time{}, fmt.Errorf("%w: read the offsets of the group %s: %w",
			event.ErrUnavailable, j.Group(name), err)
	}

	for _, topic := range j.Topics {
		offset, _ := offsets.Lookup(topic, 0)
		if written, err := time.Parse(time.RFC3339, offset.Metadata); err == nil && written.After(doneUntil) {
			doneUntil = written
		}
	}

	return doneUntil, nil
}

// Write implements Journal. Errors wrap event.ErrUnavailable.
func (j KafkaJournal) Write(ctx context.Context, name string, doneUntil time.Time) error {
	var offsets kadm.Offsets
	for _, topic := range j.Topics {
		offsets.Add(kadm.Offset{Topic: topic, LeaderEpoch: -1, Metadata: doneUntil.UTC().Format(time.RFC3339)})
	}

	if err := j.Admin.CommitAllOffsets(ctx, j.Group(name), offsets); err != nil {
		return fmt.Errorf("%w: commit the offsets of the group %s: %w", event.ErrUnavailable, j.Group(name), err)
	}

	return nil
}

// firstProgress returns the progress for a schedule that has no row: that of the journal, or else the current time.
func (s store) firstProgress(ctx context.Context, name string) (time.Time, error) {
	doneUntil, err := s.journal.Read(ctx, name)
	if err != nil {
		return time.Time{}, err
	}

	if doneUntil.IsZero() {
		return s.agreedTime(ctx, name)
	}

	s.log.Warn("PostgreSQL has lost the progress of a schedule; continuing with the copy in Kafka",
		"schedule", name, "doneUntil", doneUntil)
	return doneUntil, nil
}

// errClocksDiffer postpones the beginning of a schedule. With a wrong time, it would run past occurrences or skip some.
var errClocksDiffer = fmt.Errorf("%w: the clocks of this process and of PostgreSQL differ", event.ErrUnavailable)

// agreedTime returns the current time, if the clocks of this process and of the database agree on it.
func (s store) agreedTime(ctx context.Context, name string) (time.Time, error) {
	var databaseTime time.Time
	if err := s.pool.QueryRow(ctx, "SELECT clock_timestamp()").Scan(&databaseTime); err != nil {
		return time.Time{}, readstore.StoreError(ctx, "create the schedule "+name, err)
	}

	now := s.clock.At(databaseTime)
	if now.Sub(s.clock.Now()).Abs() > wire.MaxClockSkew {
		return time.Time{}, fmt.Errorf("the schedule %s cannot begin: %w", name, errClocksDiffer)
	}

	return now, nil
}

// catchUp completes the occurrences that only the journal records as done. It reads the journal only if a run would
// begin otherwise.
func (s store) catchUp(ctx context.Context, job Job, st *state, now clocks) error {
	if st.isLeased(now) || !st.isDue(job.Calendar, now) || now.app.Before(st.retryAt) {
		return nil
	}

	doneUntil, err := s.journal.Read(ctx, job.Name)
	if err != nil || !doneUntil.After(st.doneUntil) {
		return err
	}

	s.log.Warn("the progress of a schedule in PostgreSQL is outdated; continuing with the copy in Kafka",
		"schedule", job.Name, "stored", st.doneUntil, "doneUntil", doneUntil)
	st.complete(doneUntil)
	st.lease = lease{}
	return nil
}

// writeJournal copies the progress of a schedule. A failure does not stop the schedule, because the row is intact, and
// an idle schedule writes again after idleStep.
func (s store) writeJournal(ctx context.Context, name string, doneUntil time.Time) {
	if err := s.journal.Write(ctx, name, doneUntil); err != nil {
		s.log.Warn("cannot copy the progress of a schedule to Kafka; a loss of PostgreSQL could repeat or skip runs",
			"schedule", name, "error", err)
	}
}
