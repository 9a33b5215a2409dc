package report

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// figures are results, from which the methods select and combine.
type figures []results.Result

// programs are in the order in which they are shown.
var programs = []string{results.Cqrsflow, results.KafkaStreams, results.Watermill, results.Sarama}

var titles = map[string]string{
	results.Cqrsflow:     "cqrsflow",
	results.KafkaStreams: "Kafka Streams",
	results.Watermill:    "Watermill",
	results.Sarama:       "By hand on sarama",

	results.WithoutGateway:   "cqrsflow",
	results.Projection:       "A projection in SQL",
	results.PresummedStreams: "Kafka Streams, summing before it repartitions",
}

var backlogTitles = map[string]string{
	results.PromptPayments:          "Prompt payments",
	results.LatePayments:            "Late payments, so that each row is written twice",
	results.PromptPaymentsWithUUIDs: "Prompt payments, with random UUIDs",
	results.LatePaymentsWithUUIDs:   "Late payments, with random UUIDs",
}

func (f figures) where(keep func(results.Result) bool) figures {
	return slices.DeleteFunc(slices.Clone(f), func(r results.Result) bool { return !keep(r) })
}

func (f figures) part(name string) figures {
	return f.where(func(r results.Result) bool { return r.Part == name })
}

func (f figures) brokers(count int) figures {
	return f.where(func(r results.Result) bool { return r.Brokers == count })
}

// rounds returns the results of one program in one case.
func (f figures) rounds(program, name string) figures {
	return f.where(func(r results.Result) bool { return r.Program == program && r.Case == name })
}

// distinct returns the different values of a property, in the order of their first appearance.
func distinct[T comparable](f figures, property func(results.Result) T) []T {
	var values []T
	for _, r := range f {
		if value := property(r); !slices.Contains(values, value) {
			values = append(values, value)
		}
	}

	return values
}

func (f figures) cases() []string {
	return distinct(f, func(r results.Result) string { return r.Case })
}

// rates returns the cases of the latencies, in ascending order.
func (f figures) rates() []string {
	return slices.SortedFunc(slices.Values(f.part(results.PartLatency).cases()), func(a, b string) int {
		return cmp.Compare(rateOf(a), rateOf(b))
	})
}

func rateOf(name string) float64 {
	rate, _ := strconv.ParseFloat(name, 64) // the case of a latency is a number
	return rate
}

// meanRate returns the mean of the rounds of a backlog.
func (f figures) meanRate() float64 {
	var sum float64
	for _, r := range f {
		sum += r.Rate
	}

	return sum / float64(len(f))
}

// meanRateWithSnapshots is like meanRate, if each round lasts until its snapshots are written.
func (f figures) meanRateWithSnapshots() float64 {
	var sum float64
	for _, r := range f {
		sum += float64(r.Commands) / (float64(r.Commands)/r.Rate + r.SnapshotSeconds)
	}

	return sum / float64(len(f))
}

// latency returns the median and the p99 of the samples of all rounds together. It returns false if there is no round,
// or if the program could not keep up in one of them.
func (f figures) latency() (median, p99 float64, ok bool) {
	var samples []float64
	for _, r := range f {
		if r.IsBehind {
			return 0, 0, false
		}

		samples = append(samples, r.Latencies...)
	}
	if len(samples) == 0 {
		return 0, 0, false
	}

	return results.Percentile(samples, 50), results.Percentile(samples, 99), true
}

// number formats a value for a table: with a decimal place if it is small, and with separators if it is large.
func number(value float64) string {
	if value < 9.95 && value != float64(int(value)) {
		return strconv.FormatFloat(value, 'f', 1, 64)
	}

	digits := strconv.FormatFloat(value, 'f', 0, 64)
	for end := len(digits) - 3; end > 0; end -= 3 {
		digits = digits[:end] + "," + digits[end:]
	}

	return digits
}

// roundedRate formats a rate without the digits that differ between any two runs.
func roundedRate(rate float64) string {
	if rate >= 10_000 {
		return number(100 * results.Round(rate/100, 0))
	}

	return number(10 * results.Round(rate/10, 0))
}
