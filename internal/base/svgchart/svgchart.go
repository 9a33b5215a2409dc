// Package svgchart draws small charts as inline SVG, without scripts, fonts or colours. The page gives colours to the
// classes (plot-text, plot-faint, plot-axis, plot-bar, plot-mark, plot-line), so that charts are readable in light and
// dark mode. Every chart is an image with a label that describes what it shows.
package svgchart

import (
	"fmt"
	"html"
	"html/template"
	"math"
	"strconv"
	"strings"
)

// Charts use the full width that is available. Horizontal positions are percentages, but vertical positions and text
// sizes are in pixels, so that text stays readable on a phone.

// svg collects the elements of a chart.
type svg struct{ strings.Builder }

// begin opens the svg element. The title is the label for screen readers.
func (s *svg) begin(title string, height int) {
	fmt.Fprintf(s, `<svg class="plot" role="img" aria-label="%s" width="100%%" height="%d">`,
		html.EscapeString(title), height)
}

// end closes the svg element, and returns the chart.
func (s *svg) end() template.HTML {
	s.WriteString("</svg>")
	return template.HTML(s.String()) //nolint:gosec // every text in it has been escaped
}

// text draws a text. The anchor is the part of the text that is at x: "start", "middle" or "end".
func (s *svg) text(x, y float64, class, anchor, text string) {
	fmt.Fprintf(s, `<text x="%s%%" y="%s" class="%s" text-anchor="%s">%s</text>`,
		formatCoordinate(x), formatCoordinate(y), class, anchor, html.EscapeString(text))
}

// rect draws a rectangle with a tooltip.
func (s *svg) rect(x, y, width, height float64, class, tooltip string) {
	fmt.Fprintf(s, `<rect x="%s%%" y="%s" width="%s%%" height="%s" rx="2" class="%s"><title>%s</title></rect>`,
		formatCoordinate(x), formatCoordinate(y), formatCoordinate(max(width, 0)), formatCoordinate(height), class,
		html.EscapeString(tooltip))
}

func (s *svg) line(x1, y1, x2, y2 float64, class string) {
	fmt.Fprintf(s, `<line x1="%s%%" y1="%s" x2="%s%%" y2="%s" class="%s"/>`,
		formatCoordinate(x1), formatCoordinate(y1), formatCoordinate(x2), formatCoordinate(y2), class)
}

// formatCoordinate formats a number with at most two decimals.
func formatCoordinate(v float64) string {
	return strconv.FormatFloat(math.Round(v*100)/100, 'f', -1, 64)
}

// anchor returns the text-anchor that keeps a label at x inside the chart.
func anchor(x float64) string {
	const edge = 8 // percent; a centered label that is closer to the edge would be cut off
	switch {
	case x < edge:
		return "start"
	case x > 100-edge:
		return "end"
	}

	return "middle"
}

// The layout of the rows of Bars and Estimates, in pixels.
const (
	// rowHeight is the height of a bar or an estimate, with its text above it.
	rowHeight = 42
	// textBaseline is the distance from the top of a row to the baseline of its text.
	textBaseline = 14
)

// A vertical bar fills barShare of its slot, and leaves gapShare of the slot empty on each side.
const (
	barShare = 0.8
	gapShare = 0.1
)

// Bar is one bar. Value is its length, and Text is the formatted value.
type Bar struct {
	Label string
	Value float64
	Text  string
	// Class is an additional class, for the colour. Optional.
	Class string
}

// Bars draws horizontal bars. The bars span the whole width. Those with negative values extend to the left.
func Bars(title string, bars []Bar) template.HTML {
	const (
		barTop    = 20 // pixels from the top of the row
		barHeight = 12 // pixels
	)

	var chart svg
	chart.begin(title, len(bars)*rowHeight)
	least, most := rangeOf(bars)
	for i, bar := range bars {
		rowTop := float64(i * rowHeight)
		var left, width float64
		if most > least {
			left = (min(bar.Value, 0) - least) / (most - least) * 100
			width = math.Abs(bar.Value) / (most - least) * 100
		}

		chart.text(0, rowTop+textBaseline, "plot-text", "start", truncate(bar.Label))
		chart.text(100, rowTop+textBaseline, "plot-text", "end", bar.Text)
		chart.rect(left, rowTop+barTop, width, barHeight, strings.TrimSpace("plot-bar "+bar.Class),
			bar.Label+": "+bar.Text)
	}

	return chart.end()
}

// rangeOf returns the smallest range that contains 0 and the values of the bars.
func rangeOf(bars []Bar) (least, most float64) {
	for _, b := range bars {
		least, most = min(least, b.Value), max(most, b.Value)
	}

	return least, most
}

// Columns draws vertical columns in the given order, on an axis that includes 0. The formatTick function formats the
// labels of that axis, and should return short texts. At most four columns are labelled.
func Columns(title string, columns []Bar, formatTick func(float64) string) template.HTML {
	var chart svg
	const (
		height    = 220 // pixels
		top       = 10  // margin in pixels
		bottom    = 24  // margin in pixels
		left      = 10  // margin in percent
		maxLabels = 4   // maximum number of column labels

		minSlots    = 12 // with fewer columns, part of the chart stays empty, so that no column is too wide
		tickDrop    = 4  // pixels from a grid line down to the baseline of its label
		labelMargin = 6  // pixels from the baseline of the column labels to the lower edge
	)

	chart.begin(title, height)
	least, most := rangeOf(columns)
	if least == most {
		most = 1
	}

	ticks := ticksOf(least, most)
	low, high := ticks[0], ticks[len(ticks)-1]
	yOf := func(v float64) float64 { return height - bottom - (v-low)/(high-low)*(height-bottom-top) }
	for _, t := range ticks {
		if t == 0 { // The axis is there.
			continue
		}

		chart.line(left, yOf(t), 100, yOf(t), "plot-grid")
		chart.text(left-1, yOf(t)+tickDrop, "plot-faint", "end", formatTick(t))
	}

	width := (100 - left) / float64(max(len(columns), minSlots))
	labelStep := max(1, (len(columns)+maxLabels-1)/maxLabels)
	for i, column := range columns {
		x := left + float64(i)*width
		columnTop := yOf(max(column.Value, 0))
		class := strings.TrimSpace("plot-bar " + column.Class)
		chart.rect(x+width*gapShare, columnTop, width*barShare, yOf(min(column.Value, 0))-columnTop, class,
			column.Label+": "+column.Text)
		if i%labelStep == 0 {
			chart.text(x+width/2, height-labelMargin, "plot-faint", anchor(x+width/2), truncate(column.Label))
		}
	}

	chart.line(left, yOf(0), 100, yOf(0), "plot-axis")
	return chart.end()
}

// Estimate is a number with its confidence interval, which reaches from Low to High. Text is the formatted number.
type Estimate struct {
	Label            string
	Low, Value, High float64
	Text             string
}

// Estimates draws numbers with their intervals on one axis. A vertical line marks the baseline, which is the value that
// means "no change". The formatTick function formats the labels of the axis.
func Estimates(title string, baseline float64, estimates []Estimate, formatTick func(float64) string) template.HTML {
	const (
		margin     = 2  // percent, on the left and on the right
		axisHeight = 30 // pixels below the rows
		padding    = 4  // pixels
		tickDrop   = 18 // pixels from the end of a grid line to the baseline of its label
		lineTop    = 28 // pixels from the top of a row to its interval
		whisker    = 5  // pixels; half the height of the mark at each end of an interval
	)

	var chart svg
	chart.begin(title, len(estimates)*rowHeight+axisHeight)
	low, high := baseline, baseline
	for _, estimate := range estimates {
		low = min(low, estimate.Low, estimate.Value)
		high = max(high, estimate.High, estimate.Value)
	}

	ticks := ticksOf(low, high)
	low = min(low, ticks[0])
	high = max(high, ticks[len(ticks)-1])
	xOf := func(v float64) float64 { return margin + (v-low)/(high-low)*(100-2*margin) }
	bottom := float64(len(estimates)*rowHeight + padding)
	for _, t := range ticks {
		chart.line(xOf(t), padding, xOf(t), bottom, "plot-grid")
		chart.text(xOf(t), bottom+tickDrop, "plot-faint", anchor(xOf(t)), formatTick(t))
	}

	chart.line(xOf(baseline), 0, xOf(baseline), bottom+padding, "plot-axis")
	for i, estimate := range estimates {
		y := float64(i*rowHeight) + lineTop
		chart.text(0, y-lineTop+textBaseline, "plot-text", "start", truncate(estimate.Label))
		chart.text(100, y-lineTop+textBaseline, "plot-text", "end", estimate.Text)
		chart.line(xOf(estimate.Low), y, xOf(estimate.High), y, "plot-line")
		chart.line(xOf(estimate.Low), y-whisker, xOf(estimate.Low), y+whisker, "plot-line")
		chart.line(xOf(estimate.High), y-whisker, xOf(estimate.High), y+whisker, "plot-line")
		fmt.Fprintf(&chart, `<circle cx="%s%%" cy="%s" r="5" class="plot-mark"><title>%s</title></circle>`,
			formatCoordinate(xOf(estimate.Value)), formatCoordinate(y),
			html.EscapeString(estimate.Label+": "+estimate.Text))
	}

	return chart.end()
}

// Histogram draws the distribution of sorted values, and a vertical line at the value of the mark argument. Values
// below the 1st percentile are counted in the first bin, and values above the 99th percentile in the last bin. The
// formatTick function formats values for labels.
func Histogram(title string, sorted []float64, mark float64, formatTick func(float64) string) template.HTML {
	var chart svg
	const (
		height = 170 // pixels
		margin = 2   // percent
		bins   = 40

		// Vertical positions, in pixels from the top.
		markTop       = 4
		gridTop       = 10
		gridBottom    = height - 30
		markBottom    = height - 26
		labelBaseline = height - 12

		maxBarHeight = height - 50 // pixels
	)

	chart.begin(title, height)
	if len(sorted) == 0 {
		chart.text(50, height/2, "plot-faint", "middle", "no measurements")
		return chart.end()
	}

	quantile := func(q float64) float64 { return sorted[int(q*float64(len(sorted)-1))] }
	low := min(quantile(0.01), mark)
	high := max(quantile(0.99), mark)
	ticks := ticksOf(low, high)
	low = min(low, ticks[0])
	high = max(high, ticks[len(ticks)-1])
	xOf := func(v float64) float64 { return margin + (v-low)/(high-low)*(100-2*margin) }

	counts := make([]int, bins)
	maxCount := 0
	for _, v := range sorted {
		i := min(bins-1, max(0, int((v-low)/(high-low)*bins)))
		counts[i]++
		maxCount = max(maxCount, counts[i])
	}

	for _, t := range ticks {
		chart.line(xOf(t), gridTop, xOf(t), gridBottom, "plot-grid")
		chart.text(xOf(t), labelBaseline, "plot-faint", anchor(xOf(t)), formatTick(t))
	}

	width := float64(100-2*margin) / bins
	for i, count := range counts {
		barHeight := float64(count) / float64(maxCount) * maxBarHeight
		binStart := low + float64(i)*(high-low)/bins
		chart.rect(margin+float64(i)*width+width*gapShare, gridBottom-barHeight, width*barShare, barHeight, "plot-bar",
			fmt.Sprintf("%s to %s: %d", formatTick(withoutNoise(binStart)),
				formatTick(withoutNoise(binStart+(high-low)/bins)), count))
	}

	chart.line(xOf(mark), markTop, xOf(mark), markBottom, "plot-axis")
	return chart.end()
}

// ticksOf returns evenly spaced round numbers that cover the range from low to high.
func ticksOf(low, high float64) []float64 {
	const (
		maxSteps  = 5    // the approximate number of steps between low and high
		tolerance = 1e-9 // prevents an extra tick that only a rounding error would cause
	)

	if !(high > low) { // widen an empty range
		spread := max(math.Abs(low)*0.1, 0.01)
		low, high = low-spread, high+spread
	}

	// Round the step up to 1, 2, 5 or 10 times a power of ten.
	minStep := (high - low) / maxSteps
	unit := math.Pow(10, math.Floor(math.Log10(minStep)))
	step := 10 * unit
	for _, factor := range []float64{1, 2, 5} {
		if factor*unit >= minStep {
			step = factor * unit
			break
		}
	}

	var ticks []float64
	for multiple := math.Floor(low/step + tolerance); ; multiple++ {
		ticks = append(ticks, withoutNoise(multiple*step))
		if multiple*step >= high-step*tolerance {
			return ticks
		}
	}
}

// withoutNoise removes the rounding error of a computed number, such as 0.6000000000000001 for 3 × 0.2.
func withoutNoise(v float64) float64 {
	const digits = 14
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', digits, 64), 64) // it was just formatted
	return rounded
}

// truncate shortens a label that is too long.
func truncate(s string) string {
	const maxRunes = 32
	if r := []rune(s); len(r) > maxRunes {
		return string(r[:maxRunes-1]) + "…"
	}

	return s
}
