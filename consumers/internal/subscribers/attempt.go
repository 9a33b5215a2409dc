package subscribers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// loadTimeout limits the reading of an event from the log.
const loadTimeout = 30 * time.Second

// errLoaded is the result of an attempt that has only read the job's event. The call follows within the limits of the
// event's retry key.
var errLoaded = errors.New("the event has been loaded")

// attempt implements jobqueue.Config.Attempt.
func (s *Subscriber) attempt(ctx context.Context, p readmodel.Partition, job *jobs.Row) jobs.Result {
	err := s.loadOrCall(ctx, p, job)
	switch {
	case err == nil:
		return jobs.Result{Verdict: jobs.Succeeded}
	case errors.Is(err, errSkipped):
		return jobs.Result{Verdict: jobs.Needless}
	case errors.Is(err, errLoaded):
		return jobs.Result{Verdict: jobs.Loaded}
	case errors.Is(err, errContinues):
		return jobs.Result{Verdict: jobs.Continued}
	}

	result := jobs.Result{Verdict: jobs.Failed, Err: s.Aggregates[p.Aggregate].Redact(err)}
	_, hangs := errors.AsType[*usercode.HangError](err)
	switch meaning := usercode.ResultOf(err); {
	case hangs: // An endpoint that hangs is a failure like any other.
	case meaning == usercode.DeadLetter:
		result.Verdict = jobs.Permanent
	case meaning == usercode.Unavailable:
		result.Verdict = jobs.Unavailable
	case errors.Is(err, errNoProgress):
		result.Verdict = jobs.Stalled
	}

	return result
}

func (s *Subscriber) loadOrCall(ctx context.Context, p readmodel.Partition, job *jobs.Row) error {
	rec, err := s.recordOf(ctx, p, job)
	if err != nil {
		return err
	}

	recorded := &event.Recorded{}
	if rec == nil || record.ParseEvent(rec, p.Aggregate, nil, &recorded.Envelope) != nil ||
		recorded.IdempotencyKey() != job.Input {
		return consumers.DeadLetter(fmt.Errorf("the log no longer has the event at %s@%d", p, job.Offset))
	}

	if err := s.decode(ctx, p, recorded); err != nil {
		return err
	}
	if job.Record != nil {
		return s.call(ctx, recorded, job.ReadAgain)
	}

	if err := s.complete(ctx, job, rec, recorded); err != nil {
		// If RetryKey hangs, its late return must not count as a successful call.
		return consumers.DeadLetter(errors.New(err.Error()))
	}

	return errLoaded
}

// recordOf returns the copy in a job, or else the record at the job's offset, or nil.
func (s *Subscriber) recordOf(ctx context.Context, p readmodel.Partition, job *jobs.Row) (rec *kgo.Record, err error) {
	if job.Record != nil {
		if rec, _, err = jobqueue.Decode(job); err != nil {
			return nil, consumers.DeadLetter(err)
		}

		rec.Topic = p.Topic
		rec.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Transactional: true})
		return rec, nil
	}

	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	span := partitionlog.Span{Topic: p.Topic, Partition: p.Number, From: job.Offset, To: job.Offset + 1}
	_, err = partitionlog.Find(ctx, s.Client, span, func(found *kgo.Record) bool {
		rec = kafkaclient.CloneRecord(found)
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("%w: read the event: %w", event.ErrUnavailable, err)
	}

	return rec, nil
}

// decode sets the body of an event, and checks that it has a handler.
func (s *Subscriber) decode(ctx context.Context, p readmodel.Partition, recorded *event.Recorded) error {
	erased, err := personal.DecryptFor(ctx, s.Cipher, personal.ForEffects, &recorded.Envelope)
	if err != nil {
		return fmt.Errorf("%w: decrypt the event: %w", event.ErrUnavailable, err)
	}

	recorded.Erased = erased[&recorded.Envelope]
	err = usercode.Catch(func() (err error) { // An upcaster is the application's code.
		recorded.Body, err = s.Aggregates[p.Aggregate].DecodeEvent(&recorded.Envelope)
		return err
	})
	if errors.Is(err, event.ErrUnknownType) { // A newer release has stored the job.
		return fmt.Errorf("%w: %w", wire.ErrReleaseMismatch, err)
	}
	if err != nil {
		return consumers.DeadLetter(err)
	}

	body, isUsed := recorded.Body.(proto.Message)
	if !isUsed { // The application no longer uses the event's type.
		return errSkipped
	}

	if slices.ContainsFunc(s.On, func(h subscriber.Handler) bool { return h.Event == codec.Name(body) }) {
		return nil
	}

	// Another release has stored the job. An erasure must not wait unnoticed, because its receipt is pending.
	if codec.Name(body) == personal.ForgottenType {
		return consumers.DeadLetter(runner.ErrNoHandler)
	}

	return fmt.Errorf("%w: this release has no handler for the event, so the job waits for a release that has one, "+
		"unless you drop it", wire.ErrReleaseMismatch)
}

// complete gives a job its retry key, and a copy of its record, which saves a request to Kafka for each call. The
// personal fields in the copy are encrypted as in the log, so an erasure applies to them.
func (s *Subscriber) complete(ctx context.Context, job *jobs.Row, rec *kgo.Record, e *event.Recorded) (err error) {
	if job.Key, err = s.keyOf(ctx, *e); err == nil {
		job.Record = jobqueue.Encode(jobqueue.CopyOf(rec))
	}

	return err
}

// logFailure logs a dead letter, and the first failure of an event.
func (s *Subscriber) logFailure(job jobs.Row, verdict jobs.Verdict) {
	if verdict.IsDone() || verdict == jobs.Loaded {
		return
	}

	log := s.Log.With("consumer", s.Name, "job", jobs.NewID(s.Name, job.Input), "stream", job.Stream, "error",
		job.Error)
	if job.State == jobs.Dead {
		log.Error("a subscriber has failed; the event's stream is dead-lettered")
	} else if job.Attempts == 1 {
		log.Warn("a subscriber has failed; the event's stream waits for a retry", "key", job.Key)
	}
}
