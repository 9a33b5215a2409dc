//go:build integration || full

package soak_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// The names of the resources.
const (
	liveHeap            = "live heap, MiB"
	residentMemory      = "resident memory, MiB"
	goroutines          = "goroutines"
	openFiles           = "open files"
	kafkaConnections    = "connections to Kafka"
	postgresConnections = "connections to PostgreSQL"
)

// resources has the growth that each resource is allowed between the early and the late window. The allowances are not
// zero, because buffers and pools grow on demand, and because some work moves between the processes with each fault.
var resources = []struct {
	name      string
	allowance float64
}{
	{liveHeap, 12},
	{residentMemory, 64},
	{goroutines, 60},
	{openFiles, 40},
	{kafkaConnections, 25},
	{postgresConnections, 10},
}

// The calm samples are divided into windows of equal size. The first window is the warm-up.
const (
	windowCount = 5
	earlyWindow = 1
	lateWindow  = windowCount - 1
)

func calmWindows(samples []sample) (windows [windowCount][]sample) {
	calm := slices.DeleteFunc(slices.Clone(samples), func(s sample) bool { return !s.calm })
	for i := range windows {
		windows[i] = calm[i*len(calm)/windowCount : (i+1)*len(calm)/windowCount]
	}

	return windows
}

// sortedValues returns the values of a resource in ascending order.
func sortedValues(samples []sample, resource string) []float64 {
	var values []float64
	for _, s := range samples {
		values = append(values, s.values[resource])
	}

	slices.Sort(values)
	return values
}

func median(samples []sample, resource string) float64 {
	return sortedValues(samples, resource)[len(samples)/2]
}

// checkFlat compares the lowest value of the late window with the median of the early window. A leak raises even the
// lowest value, whereas the idle connections that a fault leaves behind for a minute do not.
func checkFlat(samples []sample) error {
	windows := calmWindows(samples)
	if len(windows[earlyWindow]) < calmSamples {
		return fmt.Errorf("the early window has only %d samples", len(windows[earlyWindow]))
	}

	var errs []error
	for _, resource := range resources {
		early := median(windows[earlyWindow], resource.name)
		late := sortedValues(windows[lateWindow], resource.name)[0]
		switch {
		case early == 0 || late == 0:
			errs = append(errs, fmt.Errorf("%s: not measured", resource.name))
		case late > early+resource.allowance:
			errs = append(errs, fmt.Errorf("%s: grew from %.0f to %.0f, want at most %.0f",
				resource.name, early, late, early+resource.allowance))
		}
	}

	return errors.Join(errs...)
}

// formatUsage returns a table with the median of each window, and the peak of all samples, including those of faults.
func formatUsage(samples []sample) string {
	windows := calmWindows(samples)
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(table, "median between faults, until\t")
	for _, window := range windows {
		fmt.Fprintf(table, "%v\t", window[len(window)-1].elapsed.Round(time.Second))
	}

	fmt.Fprintf(table, "peak of %d samples\t\n", len(samples))
	for _, resource := range resources {
		fmt.Fprintf(table, "%s\t", resource.name)
		for _, window := range windows {
			fmt.Fprintf(table, "%.0f\t", median(window, resource.name))
		}

		fmt.Fprintf(table, "%.0f\t\n", slices.Max(sortedValues(samples, resource.name)))
	}

	_ = table.Flush() // a strings.Builder never fails
	return text.String()
}
