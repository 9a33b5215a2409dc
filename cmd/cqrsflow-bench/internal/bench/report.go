// Package bench measures cqrsflow on the configured servers. Each benchmark also measures a bare loop: minimal code
// that does the same I/O. cqrsflow and the bare loop are the two sides of a benchmark. Their ratio can be compared
// between machines, whereas absolute figures cannot.
package bench

import (
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
	"time"
)

// Report is the result of one benchmark.
type Report struct {
	Bench  string         `json:"bench"`
	Inputs map[string]any `json:"inputs"`
	// Ours contains the figures of cqrsflow, and Bare those of the bare loop.
	Ours Figures `json:"ours"`
	Bare Figures `json:"bare"`
	// Ratio is Ours divided by Bare. It compares the rates if they were measured, and otherwise the median latencies.
	Ratio float64 `json:"ratio"`
}

// Figures are the measurements of one side. Rate is in records per second, and the percentiles are in milliseconds.
// Fields that do not apply are 0.
type Figures struct {
	Rate  float64 `json:"rate,omitempty"`
	P50Ms float64 `json:"p50Ms,omitempty"`
	P99Ms float64 `json:"p99Ms,omitempty"`
	P999  float64 `json:"p999Ms,omitempty"`
	// CPU is this process's CPU time per record in µs. Unlike the rate, it hardly depends on other load on the machine.
	CPU float64 `json:"cpuUs,omitempty"`
}

// finish computes the ratio and returns r.
func (r *Report) finish() *Report {
	switch {
	case r.Bare.Rate > 0:
		r.Ratio = r.Ours.Rate / r.Bare.Rate
	case r.Bare.P50Ms > 0:
		r.Ratio = r.Ours.P50Ms / r.Bare.P50Ms
	}

	r.Ratio = math.Round(r.Ratio*1000) / 1000
	return r
}

// Table writes the report as a table.
func (r *Report) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintf(tw, "%s\trate/s\tCPU µs\tp50 ms\tp99 ms\tp99.9 ms\n", r.Bench)
	for _, side := range []struct {
		name string
		f    Figures
	}{{"cqrsflow", r.Ours}, {"bare loop", r.Bare}} {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", side.name, formatCell(side.f.Rate, 0), formatCell(side.f.CPU, 1),
			formatCell(side.f.P50Ms, 2), formatCell(side.f.P99Ms, 2), formatCell(side.f.P999, 2))
	}

	fmt.Fprintf(tw, "ratio\t%.2f\n", r.Ratio)
	return tw.Flush()
}

// formatCell formats a figure for a table. A figure of 0 is shown as a dash.
func formatCell(v float64, digits int) string {
	if v == 0 {
		return "–"
	}

	return fmt.Sprintf("%.*f", digits, v)
}

// percentiles sorts the latencies and returns their percentiles in milliseconds, rounded to two decimals.
func percentiles(latencies []time.Duration) Figures {
	if len(latencies) == 0 {
		return Figures{}
	}

	slices.Sort(latencies)
	at := func(p float64) float64 {
		i := min(len(latencies)-1, int(p*float64(len(latencies))))
		return math.Round(float64(latencies[i])/1e4) / 100
	}
	return Figures{P50Ms: at(0.5), P99Ms: at(0.99), P999: at(0.999)}
}

// rate returns the number of records per second, rounded to a whole number.
func rate(n int, took time.Duration) float64 {
	return math.Round(float64(n) / took.Seconds())
}

// perRecord returns the CPU time per record in µs.
func perRecord(took time.Duration, n int) float64 {
	return math.Round(float64(took)/float64(max(1, n))/100) / 10
}
