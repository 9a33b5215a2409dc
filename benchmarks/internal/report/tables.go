package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

const (
	// notMeasured takes the place of a table without results.
	notMeasured = "Not measured.\n"
	// noFigure takes the place of a single figure.
	noFigure     = "–"
	cannotKeepUp = "cannot keep up"
)

// markdown is a table. Its first row is the header.
type markdown [][]string

func (m *markdown) add(cells ...string) { *m = append(*m, cells) }

// addPerProgram adds a row with one cell for each program, unless none of them has a result for the case.
func (m *markdown) addPerProgram(title string, f figures, name string, shown []string, cell func(figures) string) {
	if !slices.Contains(f.cases(), name) {
		return
	}

	row := []string{title}
	for _, program := range shown {
		if rounds := f.rounds(program, name); len(rounds) > 0 {
			row = append(row, cell(rounds))
		} else {
			row = append(row, noFigure)
		}
	}

	m.add(row...)
}

func (m *markdown) text() string {
	if len(*m) < 2 {
		return notMeasured
	}

	var text strings.Builder
	for i, row := range *m {
		text.WriteString("| " + strings.Join(row, " | ") + " |\n")
		if i == 0 {
			text.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}

	return text.String()
}

// comparison is the main table, with all programs on one broker.
func (f figures) comparison() string {
	return f.brokers(1).comparisonTable()
}

// headlines has only one row of the main table for each part: the prompt payments, the highest rate, and the kills.
func (f figures) headlines() string {
	f = f.brokers(1)
	rates := f.rates()
	return f.where(func(r results.Result) bool {
		switch r.Part {
		case results.PartBacklog:
			return r.Case == results.PromptPayments
		case results.PartLatency:
			return r.Case == rates[len(rates)-1]
		default:
			return true
		}
	}).comparisonTable()
}

func (f figures) comparisonTable() string {
	table := markdown{{"From the topic to the row, on one broker"}}
	for _, program := range programs {
		table[0] = append(table[0], titles[program])
	}

	if backlogs := f.part(results.PartBacklog); len(backlogs) > 0 {
		rate := func(rounds figures) string { return roundedRate(rounds.meanRate()) }
		title := "Commands per second, from a backlog of " + number(float64(backlogs[0].Commands))
		table.addPerProgram(title, backlogs, results.PromptPayments, programs, rate)
		table.addPerProgram("The same, if each row is written twice", backlogs, results.LatePayments, programs, rate)
	}

	for _, rate := range f.rates() {
		title := "Median and p99 at " + number(rateOf(rate)) + " per second, ms"
		table.addPerProgram(title, f.part(results.PartLatency), rate, programs, figures.latencyCell)
	}

	if kills := f.part(results.PartKills); len(kills) > 0 {
		title := "Repeated and lost events after three `kill -9`, of " + number(float64(kills[0].Events.Expected))
		table.addPerProgram(title, kills, "", programs, figures.killsCell)
	}

	return table.text()
}

func (f figures) latencyCell() string {
	median, p99, ok := f.latency()
	if !ok {
		return cannotKeepUp
	}

	return number(median) + " / " + number(p99)
}

func (f figures) killsCell() string {
	events := f[0].Events
	cell := number(float64(events.Repeated)) + " / " + number(float64(events.Lost))
	if events.Wrong > 0 {
		cell += ", and " + number(float64(events.Wrong)) + " wrong"
	}

	return cell
}

func (f figures) threeBrokers() string {
	f = f.brokers(3).part(results.PartLatency)
	table := markdown{{"Median and p99 on three brokers, ms", titles[results.Cqrsflow], titles[results.KafkaStreams]}}
	for _, rate := range f.rates() {
		table.addPerProgram(number(rateOf(rate))+" commands per second", f, rate, programs[:2], figures.latencyCell)
	}

	return table.text()
}

var queryTitles = map[string]string{
	"row":      "One order by its ID",
	"customer": "The orders of a customer",
	"page":     "A page of 50 orders",
}

func (f figures) queries() string {
	table := markdown{{"Query", "Responses per second", "Ratio to a handler written by hand"}}
	for _, r := range f.part(results.PartQueries).brokers(1) {
		route := ", through the gateway"
		if r.Program == results.WithoutGateway {
			route = ", without the gateway"
		}

		table.add(cmp.Or(queryTitles[r.Case], r.Case)+route, roundedRate(r.Rate), fmt.Sprintf("%.2f", r.Ratio))
	}

	return table.text()
}

func (f figures) tableOfEvents() string {
	f = f.part(results.PartTable)
	table := markdown{{"Median from an HTTP command to its row, ms", "cqrsflow", "A table of events in PostgreSQL"}}
	median := func(rounds figures) string { return number(rounds[0].Median) }
	for _, count := range distinct(f, func(r results.Result) int { return r.Brokers }) {
		for _, load := range f.cases() {
			title := load + ", " + brokersTitle(count)
			table.addPerProgram(title, f.brokers(count), load, []string{results.Cqrsflow, results.Table}, median)
		}
	}

	return table.text()
}

func brokersTitle(count int) string {
	if count == 1 {
		return "one broker"
	}

	return fmt.Sprint(count, " brokers")
}

// backlogRounds shows each round of the backlogs, and the ratios of the means.
func (f figures) backlogRounds() string {
	f = f.part(results.PartBacklog).brokers(1)
	table := markdown{{
		"Payments", "Program", "Commands per second", "CPU time of the program, µs",
		"Of PostgreSQL", "Of Kafka", "Warm-up", "Snapshots after the last row",
	}}
	for _, kind := range results.Backlogs() {
		for _, r := range f.where(func(r results.Result) bool { return r.Case == kind }) {
			snapshots := noFigure
			if r.SnapshotSeconds > 0 {
				snapshots = number(r.SnapshotSeconds) + " s"
			}

			table.add(kind, titles[r.Program], number(r.Rate), figures{r}.ownCPUCell(),
				number(r.CPU["postgres"]), number(r.CPU["kafka"]), warmUpCell(r.WarmUp), snapshots)
		}

		ours, theirs := f.rounds(results.Cqrsflow, kind), f.rounds(results.KafkaStreams, kind)
		if len(ours) > 0 && len(theirs) > 0 {
			var withSnapshots string
			if slices.ContainsFunc(ours, func(r results.Result) bool { return r.SnapshotSeconds > 0 }) {
				withSnapshots = fmt.Sprintf("**%.2f** with them", ours.meanRateWithSnapshots()/theirs.meanRate())
			}

			ratio := fmt.Sprintf("**%.2f**", ours.meanRate()/theirs.meanRate())
			table.add(kind, "**Ratio**", ratio, "", "", "", "", withSnapshots)
		}
	}

	return table.text()
}

// ownCPUCell shows the mean CPU time of each process of a program, in the order of their names.
func (f figures) ownCPUCell() string {
	var own []string
	for _, name := range slices.Sorted(maps.Keys(f[0].CPU)) {
		var sum float64
		for _, r := range f {
			sum += r.CPU[name]
		}

		if name != "postgres" && name != "kafka" {
			own = append(own, number(sum/float64(len(f))))
		}
	}

	return strings.Join(own, " + ")
}

// everydayCPU shows the CPU time of the programs at the rates of the latencies.
func (f figures) everydayCPU() string {
	f = f.part(results.PartLatency).brokers(1).where(func(r results.Result) bool { return len(r.CPU) > 0 })
	table := markdown{{"CPU time of the program for each command, µs"}}
	for _, program := range programs {
		table[0] = append(table[0], titles[program])
	}

	for _, rate := range f.rates() {
		table.addPerProgram(number(rateOf(rate))+" commands per second", f, rate, programs, figures.ownCPUCell)
	}

	return table.text()
}

// latencyRounds shows the rounds of each latency, and cqrsflow's latency divided by that of Kafka Streams.
func (f figures) latencyRounds() string {
	f = f.part(results.PartLatency)
	table := markdown{{
		"Brokers", "Per second", "Program", "Median and p99, ms", "In each round", "Warm-up in each round",
	}}
	for _, count := range distinct(f, func(r results.Result) int { return r.Brokers }) {
		on := f.brokers(count)
		for _, rate := range on.rates() {
			heading := []string{fmt.Sprint(count), number(rateOf(rate))}
			add := func(cells ...string) { table.add(slices.Concat(heading, cells)...) }
			for _, program := range programs {
				rounds := on.rounds(program, rate)
				var each, warmUps []string
				for _, r := range rounds {
					each = append(each, figures{r}.latencyCell())
					warmUps = append(warmUps, warmUpCell(r.WarmUp))
				}
				if len(rounds) > 0 {
					add(titles[program], rounds.latencyCell(), strings.Join(each, "; "), strings.Join(warmUps, "; "))
				}
			}

			ourMedian, ourP99, hasOurs := on.rounds(results.Cqrsflow, rate).latency()
			theirMedian, theirP99, hasTheirs := on.rounds(results.KafkaStreams, rate).latency()
			if hasOurs && hasTheirs {
				ratios := fmt.Sprintf("**%.2f / %.2f**", ourMedian/theirMedian, ourP99/theirP99)
				add("**Ratio to Kafka Streams**", ratios, "", "")
			}
		}
	}

	return table.text()
}

func warmUpCell(w results.WarmUp) string {
	switch {
	case w.Seconds == 0:
		return "none"
	case w.HitLimit:
		return fmt.Sprintf("%.0f s, not quiet (%.0f%% of a core)", w.Seconds, 100*w.Compilers)
	default:
		return fmt.Sprintf("%.0f s", w.Seconds)
	}
}

// environments shows on what the parts were measured, and any settings that were added to a program. Only the file of
// results has the time and the commit of a run.
func (f figures) environments() string {
	describe := func(r results.Result) string {
		environment := r.Environment
		if len(r.Flags) > 0 {
			environment += "; " + titles[r.Program] + " with `" + strings.Join(r.Flags, " ") + "`"
		}
		if r.WarmUp.HitLimit {
			environment += "; the warm-up of " + titles[r.Program] + " hit its limit"
		}

		return environment
	}

	table := markdown{{"Parts", "Environment"}}
	for _, description := range distinct(f, describe) {
		same := f.where(func(r results.Result) bool { return describe(r) == description })
		parts := distinct(same, func(r results.Result) string { return r.Part })
		table.add(strings.Join(parts, ", "), description)
	}

	return table.text()
}
