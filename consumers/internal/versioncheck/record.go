package versioncheck

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

const (
	// maxSampleVersion is the highest version of an event in a recorded sample.
	maxSampleVersion = 2000
	// A recorder looks for new event types at most every pollInterval. After a scan, it pauses for scanPauseFactor
	// times as long as the scan has taken, so that a large history is rarely scanned.
	pollInterval    = time.Second
	scanTimeout     = 5 * time.Second
	scanPauseFactor = 200
	// renewalInterval is the time after which a recorder takes a new sample.
	renewalInterval = time.Hour
	// takeoverInterval is the minimum time before a recorder records again because another executable has done so.
	takeoverInterval = time.Minute
	maxRetryPause    = 10 * time.Minute
	// recordTimeout limits a recording, and stopTimeout the last one of a process.
	recordTimeout = time.Minute
	stopTimeout   = 3 * time.Second
)

// Recorder records the digests with which the next release is compared. It is not safe for concurrent use.
type Recorder struct {
	Program
	DB  pg.DB
	Log *slog.Logger

	sample                *sample
	sampledAt, recordedAt time.Time
	// progress is the sum of the history's checkpoints before the last scan, and scanTime the duration of that scan.
	progress int64
	scanTime time.Duration
	// versions names the versions of read models that are in use. A new one needs digests, too.
	versions string
	// isOutdated is true if the sample or the versions have changed since the last recording.
	isOutdated bool
	// isPartial is true if a read model had not reached all streams of the sample at the last recording.
	isPartial bool
	// hasFailed is true if the last update has failed. isStuck is true if a function of the application has never
	// returned, because each further attempt would leave another goroutine behind.
	hasFailed, isStuck bool
	// retryPause is the time from attemptedAt until a failed or partial recording is repeated.
	attemptedAt time.Time
	retryPause  time.Duration
}

// Run keeps the recording up to date until ctx ends.
func (r *Recorder) Run(ctx context.Context) error {
	for {
		r.Update(ctx)
		if backoff.Sleep(ctx, max(pollInterval, scanPauseFactor*r.scanTime)) != nil {
			break
		}
	}

	// The next release may start at once, so the latest events count, too, unless that would delay the stop.
	if r.scanTime < pollInterval && !r.hasFailed {
		r.retryPause = 0
		_ = r.update(context.WithoutCancel(ctx), stopTimeout) // The earlier recording remains.
	}

	return nil
}

// Update records the digests, unless the last recording is still good. It only logs an error, because the next release
// can be deployed without them.
func (r *Recorder) Update(ctx context.Context) {
	if r.isStuck || (r.hasFailed && time.Since(r.attemptedAt) < r.retryPause) {
		return
	}

	err := r.update(ctx, recordTimeout)
	r.hasFailed = err != nil && ctx.Err() == nil
	if r.hasFailed {
		_, r.isStuck = errors.AsType[*usercode.HangError](err)
		r.postponeRetry()
		r.Log.Info("the digests for the check of version numbers cannot be recorded now", "error", err)
	}
}

func (r *Recorder) postponeRetry() {
	r.attemptedAt = time.Now()
	r.retryPause = min(max(2*r.retryPause, pollInterval/2), maxRetryPause)
}

func (r *Recorder) update(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var progress int64
	var latest, versions string
	err := r.DB.QueryRow(ctx, `SELECT
		(SELECT coalesce(sum(next_offset), 0) FROM {meta}.checkpoints WHERE consumer = $1 AND source = 'events'),
		coalesce((SELECT executable FROM {meta}.digests ORDER BY recorded_at DESC LIMIT 1), ''),
		(SELECT coalesce(string_agg(consumer || version, ' ' ORDER BY consumer, version), '') FROM {meta}.versions
			WHERE state IN ('active', 'building'))`,
		readstore.HistoryModel.Name).Scan(&progress, &latest, &versions)
	if err != nil {
		return err
	}

	if r.sample == nil || time.Since(r.sampledAt) > renewalInterval {
		r.sample, r.sampledAt = newSample(r.Types, maxSampleVersion), time.Now()
		r.progress, r.isOutdated = 0, true
	}

	if versions != r.versions {
		r.versions = versions
		r.isOutdated = true
	}

	r.scanTime = 0
	if progress != r.progress {
		began := time.Now()
		hasGrown, err := r.sample.scan(ctx, r.DB, scanTimeout)
		r.scanTime, r.isOutdated = time.Since(began), r.isOutdated || hasGrown
		if err != nil {
			return err
		}

		r.progress = progress
	}

	// After a rolling update, the recording of the release that remains must be the latest one.
	isOvertaken := latest != r.Executable && time.Since(r.recordedAt) > takeoverInterval
	isRetryDue := r.isPartial && time.Since(r.attemptedAt) >= r.retryPause
	if !r.isOutdated && !isOvertaken && !isRetryDue {
		return nil
	}

	selected, err := r.sample.withLatest(ctx, r.DB, scanTimeout)
	if err != nil {
		return err
	}

	recorded, err := usercode.Call(ctx, timeout, func(ctx context.Context) (*recording, error) {
		return r.record(ctx, r.DB, selected.prefixes())
	})
	if err != nil {
		return usercode.RedactError(err)
	}

	if err := recorded.write(ctx, r.DB); err != nil {
		return err
	}

	isAhead := func(prefix readstore.StreamPrefix) bool { return recorded.ahead[prefix.Address] }
	r.isPartial = slices.ContainsFunc(r.sample.prefixes(), isAhead)
	if r.isOutdated || !r.isPartial {
		r.retryPause = 0
	}

	r.postponeRetry()
	r.recordedAt = time.Now()
	r.isOutdated = false
	return nil
}

// record computes the digests of all subjects.
func (p Program) record(ctx context.Context, db pg.DB, prefixes []readstore.StreamPrefix) (*recording, error) {
	recorded := &recording{
		Format:     recordingFormat,
		Executable: p.Executable,
		StandIns:   personalFields(p.Types),
		Results:    map[string]recordedResult{},
		ahead:      map[event.Address]bool{},
	}
	streams, err := loadStreams(ctx, db, p.Types, prefixes, recorded.StandIns)
	if err != nil || len(streams) == 0 {
		return recorded, err
	}

	for _, s := range streams {
		last := s.events[len(s.events)-1]
		recorded.Streams = append(recorded.Streams,
			recordedStream{Log: s.address.Log(), Key: s.address.Key(), Version: last.Version, Checksum: s.checksum})
	}

	subjects, err := p.subjects(ctx, db)
	if err != nil {
		return nil, err
	}

	for _, s := range subjects {
		result, err := s.record(ctx, db, streams, recorded.ahead)
		if ctx.Err() != nil || pg.IsUnreachable(err) {
			return nil, errors.Join(ctx.Err(), err)
		}

		if err != nil {
			result = recordedResult{Problem: usercode.RedactError(err).Error()}
		}

		for _, key := range s.keys {
			recorded.Results[key] = result
		}
	}

	for _, s := range streams {
		for _, e := range s.events {
			if !recorded.ahead[s.address] {
				recorded.Types = append(recorded.Types, eventType{e.Aggregate, e.Type}.String())
			}
		}
	}

	recorded.Types = slices.Compact(slices.Sorted(slices.Values(recorded.Types)))
	return recorded, nil
}

// record computes the digests of a subject, without the streams at which it fails. It adds the streams that the subject
// has not reached to ahead.
func (s subject) record(
	ctx context.Context, db pg.DB, streams []*stream, ahead map[event.Address]bool,
) (result recordedResult, err error) {
	if s.model != nil {
		result.Migrations = readmodel.MigrationNames(s.model)
	}

	streams = slices.DeleteFunc(slices.Clone(streams), func(other *stream) bool { return !s.reads(other.address) })
	skip := func(address event.Address) {
		result.Skipped = append(result.Skipped, address.String())
		streams = slices.DeleteFunc(streams, func(other *stream) bool { return other.address == address })
	}

	if len(s.versions) > 0 {
		applied, err := readProgress(ctx, db, s.versions)
		if err != nil {
			return result, err
		}

		for _, candidate := range slices.Clone(streams) {
			isAhead := !applied.hasPassed(candidate)
			ahead[candidate.address] = ahead[candidate.address] || isAhead
			if isAhead || applied.failed[candidate.address] {
				skip(candidate.address)
			}
		}
	}

	for {
		out, err := s.compute(ctx, streams)
		failure, isOfStream := errors.AsType[*streamError](err)
		if !isOfStream {
			result.Digests = out.digests()
			return result, err
		}

		skip(failure.address)
	}
}
