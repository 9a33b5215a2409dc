// Package seek defines an operator's request to move a consumer, and the plan that describes its effect. Each engine
// moves its own positions (ADR 65).
package seek

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/timetext"
)

// Request asks to move a consumer. If some of its partitions wait for an operator, only these are moved, unless All is
// set. Otherwise all partitions are moved.
type Request struct {
	To  Target
	All bool
	// Limits keeps the seek from going further than an earlier plan, although the log has grown since. It can be nil.
	Limits Limits
	// Execute is false if only the plan is wanted. If it is true, the consumer has been paused.
	Execute bool
}

// Partition identifies a partition of a topic.
type Partition struct {
	Topic  string
	Number int32
}

// Limits contains the highest offset to which a seek moves each partition.
type Limits map[Partition]int64

// Apply returns the offset to which a partition is moved, given its first offset and the offset of the target.
func (l Limits) Apply(partition Partition, start, target int64) int64 {
	if limit, isLimited := l[partition]; isLimited {
		return max(start, min(target, limit))
	}

	return target
}

// Target is where a consumer continues. Exactly one field is set.
type Target struct {
	// Name is Start, End or Committed.
	Name string
	// Time selects the first record of each partition that is not older.
	Time time.Time
	// Offsets contains the offsets of some partitions of an inbound topic.
	Offsets map[int32]int64
}

// The values of Target.Name.
const (
	Start = "start"
	End   = "end"
	// Committed is the first record of an inbound topic that has not been read.
	Committed = "committed"
)

// ParseTarget parses a name, a time, a date, or offsets such as "0=17,2=40". Errors wrap event.ErrInvalid.
func ParseTarget(text string, now time.Time) (Target, error) {
	switch {
	case text == Start, text == End, text == Committed:
		return Target{Name: text}, nil
	case strings.Contains(text, "="):
		offsets, err := parseOffsets(text)
		return Target{Offsets: offsets}, err
	}

	at, err := timetext.Start(text)
	if err != nil || at.UnixMilli() < 0 {
		return Target{}, fmt.Errorf("%w: --to is %q; it must be start, end, a date, or a time with its zone, such "+
			"as 2026-01-31T09:00:00Z; an inbound topic also accepts committed, and offsets such as 0=17,1=40",
			event.ErrInvalid, text)
	}

	// Kafka would return the end, so a mistyped date or time zone would skip all records.
	if at.After(now) {
		return Target{}, fmt.Errorf("%w: --to %s is in the future (it is now %s); to skip all records, use --to end",
			event.ErrInvalid, text, now.UTC().Format(time.RFC3339))
	}

	return Target{Time: at}, nil
}

func parseOffsets(list string) (map[int32]int64, error) {
	offsets := map[int32]int64{}
	for pair := range strings.SplitSeq(list, ",") {
		partitionText, offsetText, _ := strings.Cut(pair, "=")
		partition, partitionErr := strconv.ParseInt(partitionText, 10, 32)
		offset, offsetErr := strconv.ParseInt(offsetText, 10, 64)
		if partitionErr != nil || offsetErr != nil {
			return nil, fmt.Errorf("%w: --to contains %q; it must be PARTITION=OFFSET", event.ErrInvalid, pair)
		}

		if _, isRepeated := offsets[int32(partition)]; isRepeated {
			return nil, fmt.Errorf("%w: --to names partition %d twice", event.ErrInvalid, partition)
		}

		offsets[int32(partition)] = offset
	}

	return offsets, nil
}
