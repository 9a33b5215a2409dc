package replay

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The defaults and limits of Config.
const (
	defaultExamples        = 3
	defaultSamples         = 1_000
	defaultStateBytes      = 48 << 20
	defaultWholeStateBytes = 256 << 20
	defaultEventBytes      = 900 << 10
	defaultWorkers         = 2

	examplesLimit = 100
	minStateBytes = 1 << 20
	maxWorkers    = 64
)

// Config configures a comparison. Kafka and Type are required.
type Config struct {
	// Kafka are the options of the Kafka client.
	Kafka []kgo.Opt
	// Prefix is the prefix of the topics. The default is "cqrsflow".
	Prefix string
	// Type is the aggregate type to compare. Log is the boundary that contains Type, and defaults to Type. All
	// transactions of the boundary are compared as well, because any of them may have a step of Type.
	Type, Log *aggregates.Type
	// Cipher decrypts the personal fields of events. It is nil in a program without personal data.
	Cipher personal.Cipher
	// Control and Candidate are the names of the variants to compare. Control defaults to the variant that is live
	// (see liveVariant), and Candidate to the first other variant.
	Control, Candidate string
	// Served is the variant that was the default for those commands whose outcomes do not record it. If it is empty,
	// the control is not checked against their live decisions.
	Served string
	// From (inclusive) and To (exclusive) limit the time at which commands were decided (the recorded time). Zero
	// means no limit.
	From, To time.Time
	// EffectiveFrom and EffectiveTo limit the effective time of commands in the same way.
	EffectiveFrom, EffectiveTo time.Time
	// Streams is the number of streams to compare, selected by a hash of their IDs, so every run selects the same
	// streams. 0 means all.
	Streams int
	// Diverge makes each variant continue from the state that results from its own decisions. By default, every command
	// is decided on the state that the stream had when the command was originally decided.
	Diverge bool
	// App is the application of Type. With Whole, its reactors and deadlines run, and each variant continues from its
	// own decisions. Streams, Diverge, Ignore, Samples and Workers then have no effect.
	App   Application
	Whole bool
	// Ignore names the fields of events whose differences do not count. A name is a path of protobuf or JSON names,
	// such as "lines.unit_price". It applies to all event types of Log that have the path, unless it begins with the
	// short or full name of an event type, as in "OrderPaid.shipping". States and metrics use the complete events.
	Ignore []string
	// Metrics are the metrics to compare.
	Metrics []Metric
	// Budget is the time that one decision may take before its variant is excluded (default 1 s, at least 1 ms).
	Budget time.Duration
	// Examples is the number of examples to keep for each difference, 1 to 100 (default 3).
	Examples int
	// Samples is the number of decisions to measure the speed with (default 1,000, at least 1).
	Samples int
	// StateBytes is the approximate memory for states (default 48 MiB, or 256 MiB with Whole; at least 1 MiB). Other
	// states are kept in a temporary folder.
	StateBytes int64
	// EventBytes is the maximum size of an event's body. The default is 900 KiB, like the processor's.
	EventBytes int
	// Workers is the number of partitions to replay at the same time, 1 to 64 (default 2).
	Workers int
	// allowSmallStateBytes allows any StateBytes, for tests.
	allowSmallStateBytes bool
	// Progress, if set, is called regularly with the number of records that have been read, and their total.
	Progress func(done, total int64)
}

// withDefaults fills in zero values, except for the variants, and checks the rest. Errors wrap event.ErrConfig.
func (c Config) withDefaults() (Config, error) {
	invalid := func(format string, args ...any) (Config, error) {
		return c, fmt.Errorf("%w: compare: "+format, append([]any{event.ErrConfig}, args...)...)
	}
	if len(c.Kafka) == 0 || c.Type == nil {
		return invalid("Kafka and Type are required")
	}

	c.Log = cmp.Or(c.Log, c.Type)
	names := c.Type.Variants()
	c.Prefix = cmp.Or(c.Prefix, topology.DefaultPrefix)
	c.Budget = cmp.Or(c.Budget, time.Second)
	c.Examples = cmp.Or(c.Examples, defaultExamples)
	c.Samples = cmp.Or(c.Samples, defaultSamples)
	if c.Whole {
		c.StateBytes = cmp.Or(c.StateBytes, defaultWholeStateBytes)
	}

	c.StateBytes = cmp.Or(c.StateBytes, defaultStateBytes)
	c.EventBytes = cmp.Or(c.EventBytes, defaultEventBytes)
	c.Workers = cmp.Or(c.Workers, defaultWorkers)
	if c.Candidate == "" && len(names) == 1 {
		return invalid("%s has only one variant, %s; add another with decider.Variant", c.Type.Name, names[0])
	}

	for _, name := range []string{c.Served, c.Control, c.Candidate} {
		if name != "" && !slices.Contains(names, name) {
			return invalid("%s has no variant %q; it has %s", c.Type.Name, name, strings.Join(names, ", "))
		}
	}

	switch {
	case isEmpty(c.From, c.To):
		return invalid("the range from %s to %s is empty: From must be before To",
			c.From.Format(time.RFC3339), c.To.Format(time.RFC3339))
	case isEmpty(c.EffectiveFrom, c.EffectiveTo):
		return invalid("the range of effective times from %s to %s is empty: its start must be before its end",
			c.EffectiveFrom.Format(time.RFC3339), c.EffectiveTo.Format(time.RFC3339))
	case c.Streams < 0:
		return invalid("Streams is %d; it must be at least 1, or 0 for all", c.Streams)
	case c.Budget < time.Millisecond:
		return invalid("Budget is %v; it must be at least 1ms", c.Budget)
	case c.Examples < 1 || c.Examples > examplesLimit:
		return invalid("Examples is %d; it must be 1 to 100", c.Examples)
	case c.Samples < 1:
		return invalid("Samples is %d; it must be at least 1", c.Samples)
	case c.StateBytes < minStateBytes && !c.allowSmallStateBytes:
		return invalid("StateBytes is %d; it must be at least 1 MiB", c.StateBytes)
	case c.Workers < 1 || c.Workers > maxWorkers:
		return invalid("Workers is %d; it must be 1 to 64", c.Workers)
	}

	if c.Progress == nil {
		c.Progress = func(int64, int64) {}
	}

	return c, nil
}

// inRange reports whether the times of a command are within the limits.
func (c *Config) inRange(at commandTimes) bool {
	return isWithin(at.decided, c.From, c.To) && isWithin(at.effective, c.EffectiveFrom, c.EffectiveTo)
}

// isWithin reports whether t is in the range [from, to), in which zero means no limit. A time that is zero is not
// known, and may therefore be in the range.
func isWithin(t, from, to time.Time) bool {
	return t.IsZero() || (!t.Before(from) && (to.IsZero() || t.Before(to)))
}

func isEmpty(from, to time.Time) bool { return !to.IsZero() && !from.Before(to) }
