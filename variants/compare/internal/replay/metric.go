package replay

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/stats"
)

// Metric is a number that is added up over decisions. Sums are kept per stream, because the confidence interval assumes
// that streams are independent of each other. Commands of the same stream need not be independent.
type Metric struct {
	// Name is lower case, such as "revenue". Title is shown in reports.
	Name  string
	Title string
	// Aggregate is the type whose decisions count with Config.Whole. If it is empty, all commands from outside count.
	Aggregate string
	// Unit is shown in reports, such as "USD". It is empty for plain numbers.
	Unit string
	// Rate means that the metric is the sum of values divided by the sum of units. Otherwise it is the sum of values.
	Rate bool
	// Of returns the amounts that a decision adds to the sums. It must be pure and safe for concurrent use.
	Of func(d *Decision) (value, units float64)
}

// Decision is a variant's decision on a command.
type Decision struct {
	Command *wire.Command
	Body    any
	// Rejected reports whether the command was rejected, with Code. Otherwise it has Events, which may be empty.
	Rejected bool
	Code     string
	Events   []any
}

// RejectionRate is the share of commands that are rejected. It works for every aggregate.
var RejectionRate = Metric{
	Name:  "rejection_rate",
	Title: "Rejection rate",
	Rate:  true,
	Of: func(d *Decision) (value, units float64) {
		if d.Rejected {
			return 1, 1
		}

		return 0, 1
	},
}

// sums are the sums of a metric for one stream: the control's value and units, then the candidate's, as in stats.Sums.
type sums [4]float64

// updateSums updates the sums over all streams after the sums of one stream have changed. It does not count the
// streams.
func updateSums(all *stats.Sums, before, after *sums) {
	product := 0
	for i := range after {
		all.Negative = all.Negative || after[i] < 0
		all.Sum[i] += after[i] - before[i]
		for j := i; j < len(after); j++ {
			all.Products[product] += after[i]*after[j] - before[i]*before[j]
			product++
		}
	}
}

// mergeSums adds the sums of another partition. It does not count the streams.
func mergeSums(into *stats.Sums, other *stats.Sums) {
	into.Negative = into.Negative || other.Negative
	for i := range other.Sum {
		into.Sum[i] += other.Sum[i]
	}

	for i := range other.Products {
		into.Products[i] += other.Products[i]
	}
}

// Sum returns a metric that adds up valueOf over the events of each decision.
func Sum(name, title string, valueOf func(events []proto.Message) float64) Metric {
	return Metric{Name: name, Title: title, Of: func(d *Decision) (value, units float64) {
		var events []proto.Message
		for _, e := range d.Events {
			if m, ok := e.(proto.Message); ok {
				events = append(events, m)
			}
		}

		return valueOf(events), 0
	}}
}
