package backup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/klauspost/compress/zstd"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// These limits, in bytes, prevent a small compressed file from expanding to a large amount of memory. The limits of a
// line and of the merge grow with processor.event_bytes.
const (
	// minLineLimit lets --verify read the events of almost any system without that system's settings.
	minLineLimit = 16 << 20
	// maxWindow is the largest zstd window. The zstd tool does not exceed it with its default options.
	maxWindow = 8 << 20
	// minWindow is the smallest window that is assumed, because every decoder needs some memory.
	minWindow = 64 << 10
	// While a restore merges the partitions, it keeps one command of each partition in memory. The limit for these
	// commands is minMergeLimit, plus mergeBytesPerFileByte for each byte of the backup.
	minMergeLimit         = 256 << 20
	mergeBytesPerFileByte = 8
	// The limit is also at least mergeLimitInEvents times processor.event_bytes.
	mergeLimitInEvents = 32
	// eventOverhead is the approximate memory that an event takes besides its line.
	eventOverhead = 1 << 10
)

// verifier checks the lines of a backup. It keeps only one line in memory at a time.
type verifier struct {
	types      map[string]*aggregates.Type
	eventBytes int
	// partitions contains the number of partitions of each log.
	partitions map[string]int32
	// logs maps each aggregate type to the log in which it was found.
	logs map[string]string
	// mergeLimit is the memory that a restore may need for all partitions, and mergeBytes is the memory that the
	// partitions checked so far need.
	mergeLimit, mergeBytes int64
}

// verify checks the checksums of all files, and then that their lines form a log that a processor could have written.
// If the application does not define the type of an event, only the event's envelope is checked.
func verify(ctx context.Context, s System, manifests []*manifest) error {
	checker := &verifier{
		types:      aggregates.ByName(s.Program.Types),
		eventBytes: int(s.Settings.Processor.EventBytes),
		logs:       map[string]string{},
		mergeLimit: max(minMergeLimit, mergeLimitInEvents*int64(s.Settings.Processor.EventBytes)),
	}

	history := map[event.Position][]partitionInIncrement{}
	for i, increment := range manifests {
		for _, f := range increment.files() {
			if err := ctx.Err(); err != nil {
				return err
			}

			if err := f.check(increment.dir); err != nil {
				return damagedError(i+1, err)
			}

			checker.mergeLimit += mergeBytesPerFileByte * f.Bytes
		}

		if err := increment.eachOperation(func(jobs.Operation) error { return nil }); err != nil {
			return damagedError(i+1, err)
		}

		for _, p := range increment.Partitions {
			history[p.at(0)] = append(history[p.at(0)], partitionInIncrement{
				partitionState: p,
				dir:            increment.dir,
				number:         i + 1,
			})
		}

		s.Progress("verifying increments", int64(i+1), int64(len(manifests)))
	}

	last := manifests[len(manifests)-1]
	checker.partitions = last.partitionCounts()
	for i, p := range last.Partitions {
		if err := checker.checkPartition(ctx, history[p.at(0)]); err != nil {
			return err
		}

		s.Progress("verifying partitions", int64(i+1), int64(len(last.Partitions)))
	}

	return nil
}

// partitionInIncrement is the state of a partition in one increment.
type partitionInIncrement struct {
	*partitionState
	dir    string
	number int
}

// checkPartition checks the lines of one partition through all increments.
func (v *verifier) checkPartition(ctx context.Context, increments []partitionInIncrement) error {
	seq := &sequence{verifier: v, at: increments[0].at(0), isKeyed: increments[0].Keyed}
	defer seq.versions.Close()
	for _, partition := range increments {
		for _, f := range partition.Files {
			err := seq.checkFile(ctx, filepath.Join(partition.dir, f.Name), f)
			if err := cmp.Or(ctx.Err(), seq.versions.Err()); err != nil { // The backup may be intact.
				return err
			}
			if err != nil {
				return damagedError(partition.number, err)
			}
		}

		if seq.nextOffset != partition.NextEvent {
			return damagedError(partition.number,
				fmt.Errorf("the events of %s end before offset %d, but the manifest says %d",
					partition.partitionState, seq.nextOffset, partition.NextEvent))
		}
	}

	v.mergeBytes += seq.mergeMemory()
	return nil
}

// checkFile checks the lines of a file, and compares their numbers with the manifest.
func (s *sequence) checkFile(ctx context.Context, path string, listed file) error {
	in, _, err := openRegular(path)
	if err != nil {
		return err
	}
	defer in.Close()
	windowBytes, err := windowOf(in)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}

	s.largestWindow = max(s.largestWindow, int64(windowBytes))
	text, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes))
	if err != nil {
		return err
	}
	defer text.Close()

	base64Bytes := s.eventBytes / 3 * 4 // Base64 encodes 3 bytes as 4 characters.
	lineLimit := max(minLineLimit, base64Bytes+2*maxAttributeBytes)
	scanner := bufio.NewScanner(text)
	scanner.Buffer(nil, lineLimit)
	var lines int64
	eventsBefore := s.events
	for scanner.Scan() {
		lines++
		if err := errors.Join(ctx.Err(), s.add(scanner.Bytes())); err != nil {
			// Do not wrap err: the error for a damaged backup must match no sentinel other than event.ErrCorrupt.
			return fmt.Errorf("%s, line %d: %s", path, lines, err.Error())
		}
	}

	switch err := scanner.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return fmt.Errorf("%s, line %d: it has more than %d bytes%s", path, lines+1, lineLimit, largeEventsHint)
	case err != nil:
		return fmt.Errorf("%s, line %d: %w", path, lines+1, err)
	case s.continued != nil:
		return fmt.Errorf("%s ends within a command", path)
	case s.events-eventsBefore != listed.Events:
		return fmt.Errorf("%s has %d events, but the manifest says %d", path, s.events-eventsBefore, listed.Events)
	case lines != listed.Lines:
		return fmt.Errorf("%s has %d lines, but the manifest says %d", path, lines, listed.Lines)
	}

	return nil
}

// largeEventsHint is appended to the errors about size limits.
const largeEventsHint = " (if the system has such large events, raise processor.event_bytes)"

// windowOf returns the memory that the first zstd frame of a file requires. No later frame may require more.
func windowOf(in io.ReaderAt) (uint64, error) {
	start := make([]byte, zstd.HeaderMaxSize)
	n, err := in.ReadAt(start, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	if n == 0 {
		return minWindow, nil
	}

	var header zstd.Header
	if err := header.Decode(start[:n]); err != nil {
		return 0, fmt.Errorf("it is not compressed with zstd: %w", err)
	}

	size := header.WindowSize
	if header.SingleSegment {
		size = header.FrameContentSize
	}
	if size > maxWindow {
		return 0, fmt.Errorf("its zstd window has %d bytes; at most %d are allowed", size, maxWindow)
	}

	return max(size, minWindow), nil
}
