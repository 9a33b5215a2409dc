package keystore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/topology"
)

// This file finds the data keys that events need, but that PostgreSQL lacks.
//
// It reads only committed events, and looks their keys up afterwards. The command processor stores keys before it
// writes their events. So a scan never finds the key of a transaction that is still in progress.

const (
	// parallelPartitions is the number of partitions that are read at the same time.
	parallelPartitions = 4
	// offsetsPerLookup is the number of offsets whose keys are looked up together.
	offsetsPerLookup = 5000
)

// ScanConfig describes a scan.
type ScanConfig struct {
	// Client must have no consumer group and no transactional ID, because its options are reused for readers.
	Client *kgo.Client
	Prefix string
	// Logs are the aggregate types and boundaries whose events are read. A missing topic has no events.
	Logs []*aggregates.Type
	// LastOffsets limits the scan to that many offsets at the end of each partition. 0 means all.
	LastOffsets int64
	// MaxListed limits ScanResult.Listed.
	MaxListed int64
	// FindMissing returns the references whose keys have no row. It is called concurrently.
	FindMissing func(context.Context, []Reference) ([]Reference, error)
	// Progress, if set, is called with the number of offsets that have been read, and their total.
	Progress func(done, total int64)
}

// ScanResult is the result of a scan.
type ScanResult struct {
	// Needed is the number of keys that the events refer to. Missing is the number of these keys that have no row.
	Needed  int64 `json:"needed"`
	Missing int64 `json:"missing"`
	// From and To are the earliest and the latest recorded time of an event with a missing key.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"`
	// Listed contains missing keys, in no particular order.
	Listed []Reference `json:"keys"`
}

// scan is the state of a running scan.
type scan struct {
	cfg   ScanConfig
	total int64

	// mu guards the fields below.
	mu     sync.Mutex
	done   int64
	result ScanResult
}

// logSpan is a part of a partition, with the name of its log.
type logSpan struct {
	partitionlog.Span
	log string
}

// Scan reads the events that are committed when it begins. It changes nothing.
func Scan(ctx context.Context, cfg ScanConfig) (ScanResult, error) {
	s := &scan{cfg: cfg}
	var spans []logSpan
	for _, log := range cfg.Logs {
		found, err := s.listSpans(ctx, log.Name)
		if err != nil {
			return ScanResult{}, err
		}

		spans = append(spans, found...)
	}

	for _, span := range spans {
		s.total += span.To - span.From
	}

	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(parallelPartitions)
	for _, span := range spans {
		readers.Go(func() error { return s.read(ctx, span) })
	}

	err := readers.Wait()
	return s.result, err
}

// listSpans returns the offsets to read in each partition of a log's events topic.
func (s *scan) listSpans(ctx context.Context, log string) (spans []logSpan, err error) {
	topic := topology.TopicsOf(s.cfg.Prefix, log).Events
	exists, err := topology.Exists(ctx, s.cfg.Client, topic)
	if err != nil {
		return nil, fmt.Errorf("%w: look for the topic %s: %w", event.ErrUnavailable, topic, err)
	}
	if !exists {
		return nil, nil
	}

	ends, err := kadm.NewClient(s.cfg.Client).ListCommittedOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return nil, fmt.Errorf("%w: list the offsets of %s: %w", event.ErrUnavailable, topic, err)
	}

	for partition, end := range ends[topic] {
		span := partitionlog.Span{Topic: topic, Partition: partition, To: end.Offset}
		if s.cfg.LastOffsets > 0 {
			span.From = max(0, end.Offset-s.cfg.LastOffsets)
		}

		spans = append(spans, logSpan{Span: span, log: log})
	}

	return spans, nil
}

// read looks up the keys of all events in a span.
func (s *scan) read(ctx context.Context, span logSpan) error {
	var names record.Names
	var envelope event.Envelope
	var pending []Reference
	checkedTo := span.From
	checkUpTo := func(offset int64) error {
		missing, err := s.cfg.FindMissing(ctx, pending)
		if err != nil {
			return err
		}

		s.add(len(pending), missing, offset-checkedTo)
		pending = nil
		checkedTo = offset
		return nil
	}

	err := partitionlog.Read(ctx, s.cfg.Client, span.Span, nil, func(rec *kgo.Record) error {
		if record.ParseEvent(rec, span.log, &names, &envelope) == nil { // readers skip foreign records, too
			pending = append(pending, referencesOf(&envelope)...)
		}

		if rec.Offset-checkedTo < offsetsPerLookup {
			return nil
		}

		return checkUpTo(rec.Offset)
	})
	if err != nil {
		return fmt.Errorf("check the keys of %s/%d: %w", span.Topic, span.Partition, err)
	}

	return checkUpTo(span.To)
}

// referencesOf returns the keys that an event needs. An event that cannot be parsed needs none, because readers do not
// wait for it, but report it as altered.
func referencesOf(e *event.Envelope) (references []Reference) {
	if !personal.IsEncrypted(e.Data) {
		return nil
	}

	body, _ := encryption.Parse(e.Data)
	for _, ciphertext := range body.Subjects {
		references = append(references, Reference{
			ID:           ciphertext.KeyID,
			Tenant:       e.Tenant,
			Aggregate:    e.Aggregate,
			Stream:       string(e.Stream),
			Version:      int64(e.Version),
			RecordedTime: e.RecordedTime,
			Subject:      ciphertext.Subject,
		})
	}

	return references
}

// add adds the result of one lookup, which covers a number of offsets.
func (s *scan) add(needed int, missing []Reference, offsets int64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	result := &s.result
	result.Needed += int64(needed)
	for _, reference := range missing {
		result.Missing++
		if result.Missing <= s.cfg.MaxListed {
			result.Listed = append(result.Listed, reference)
		}
		if result.From.IsZero() || reference.RecordedTime.Before(result.From) {
			result.From = reference.RecordedTime
		}
		if reference.RecordedTime.After(result.To) {
			result.To = reference.RecordedTime
		}
	}

	s.done += offsets
	if s.cfg.Progress != nil {
		s.cfg.Progress(s.done, s.total)
	}
}
