package report

import (
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// sums compares the rate of a table with those of the other programs that compute the same sums.
func (f figures) sums() string {
	f = f.part(results.PartSums)
	table := markdown{{"Rows", "Program", "Events per second", "Range", "Rounds", "The table is faster by"}}
	for _, rows := range f.cases() {
		ours := f.rounds(results.Cqrsflow, rows)
		others := []string{results.KafkaStreams, results.PresummedStreams, results.Projection}
		for _, program := range slices.Insert(others, 0, results.Cqrsflow) {
			rounds := f.rounds(program, rows)
			if len(rounds) == 0 || len(ours) == 0 {
				continue
			}

			title, ratio := titles[program], fmt.Sprintf("**%.2f**", ours.meanRate()/rounds.meanRate())
			if program == results.Cqrsflow {
				title, ratio = "A table", ""
			}

			table.add(number(rateOf(rows)), title, roundedRate(rounds.meanRate()), rounds.rateRange(),
				fmt.Sprint(len(rounds)), ratio)
		}
	}

	return table.text()
}

// rateRange shows the lowest and the highest rate of some rounds.
func (f figures) rateRange() string {
	rates := distinct(f, func(r results.Result) float64 { return r.Rate })
	return roundedRate(slices.Min(rates)) + " to " + roundedRate(slices.Max(rates))
}
