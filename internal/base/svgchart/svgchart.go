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

func (s *svg) begin(title string, height int) {
	fmt.Fprintf(s, `<svg class="plot" role="img" aria-label="%s" width="100%%" height="%d">`,
		html.EscapeString(title), height)
}

func (s *svg) end() template.HTML {
	s.WriteString("</svg>")
	return template.HTML(s.String()) //nolint:gosec // every text in it has been escaped
}

func (s *svg) text(x, y float64, class, anchor, text string) {
	fmt.Fprintf(s, `<text x="%s%%" y="%s" class="%s" text-anchor="%s">%s</text>`,
		formatCoordinate(x), formatCoordinate(y), class, anchor, html.EscapeString(text))
}

func (s *svg) rect(x, y, w, h float64, class, tip string) {
	fmt.Fprintf(s, `<rect x="%s%%" y="%s" width="%s%%" height="%s" rx="2" class="%s"><title>%s</title></rect>`,
		formatCoordinate(x), formatCoordinate(y), formatCoordinate(max(w, 0)), formatCoordinate(h), class,
		html.EscapeString(tip))
}

func (s *svg) line(x1, y1, x2, y2 float64, class string) {
	fmt.Fprintf(s, `<line x1="%s%%" y1="%s" x2="%s%%" y2="%s" class="%s"/>`,
		formatCoordinate(x1), formatCoordinate(y1), formatCoordinate(x2), formatCoordinate(y2), class)
}

func formatCoordinate(v float64) string {
	return strconv.FormatFloat(math.Round(v*100)/100, 'f', -1, 64)
}

// anchor returns the text-anchor that keeps a label at x inside the chart.
func anchor(x float64) string {
	switch {
	case x < 8:
		return "start"
	case x > 92:
		return "end"
	}

	return "middle"
}

// rowHeight is the height of a bar or an estimate, with its text above it.
const rowHeight = 42

// Bar is one bar. Value is its length, and Text is the formatted value.
type Bar struct {
	Label string
	Value float64
	Text  string
	// Class is an additional class, for the colour. Optional.
	Class string
}

// Bars draws horizontal bars. The longest bar takes the whole width. Bars with negative values are empty.
func Bars(title string, bars []Bar) template.HTML {
	var s svg
	s.begin(title, len(bars)*rowHeight)
	longest := maxValue(bars)
	for i, bar := range bars {
		y := float64(i * rowHeight)
		width := 0.0
		if longest > 0 {
			width = bar.Value / longest * 100
		}

		s.text(0, y+14, "plot-text", "start", truncate(bar.Label))
		s.text(100, y+14, "plot-text", "end", bar.Text)
		s.rect(0, y+20, width, 12, strings.TrimSpace("plot-bar "+bar.Class), bar.Label+": "+bar.Text)
	}

	return s.end()
}

func maxValue(bars []Bar) (most float64) {
	for _, b := range bars {
		most = max(most, b.Value)
	}

	return most
}

// Columns draws vertical columns in the given order, on an axis that begins at 0. tick formats the labels of that axis,
// and should return short texts. At most four columns are labelled. Columns with negative values are empty.
func Columns(title string, columns []Bar, tick func(float64) string) template.HTML {
	var s svg
	const (
		height = 220 // pixels
		top    = 10  // margin in pixels
		bottom = 24  // margin in pixels
		left   = 10  // margin in percent
		labels = 4   // maximum number of column labels
	)

	s.begin(title, height)
	ticks := ticksOf(0, maxValue(columns))
	y := func(v float64) float64 { return height - bottom - v/ticks[len(ticks)-1]*(height-bottom-top) }
	for _, t := range ticks[1:] {
		s.line(left, y(t), 100, y(t), "plot-grid")
		s.text(left-1, y(t)+4, "plot-faint", "end", tick(t))
	}

	width := (100 - left) / float64(max(len(columns), 12)) // a few columns should not be too wide
	labelStep := max(1, (len(columns)+labels-1)/labels)
	for i, column := range columns {
		x := left + float64(i)*width
		columnTop := y(max(column.Value, 0))
		class := strings.TrimSpace("plot-bar " + column.Class)
		s.rect(x+width*0.1, columnTop, width*0.8, height-bottom-columnTop, class, column.Label+": "+column.Text)
		if i%labelStep == 0 {
			s.text(x+width/2, height-6, "plot-faint", anchor(x+width/2), truncate(column.Label))
		}
	}

	s.line(left, height-bottom, 100, height-bottom, "plot-axis")
	return s.end()
}

// Estimate is a number with its interval. Text is the formatted number.
type Estimate struct {
	Label            string
	Low, Value, High float64
	Text             string
}

// Estimates draws numbers with their intervals on one axis, and a line at the value unchanged. tick formats the labels
// of the axis.
func Estimates(title string, unchanged float64, all []Estimate, tick func(float64) string) template.HTML {
	var s svg
	s.begin(title, len(all)*rowHeight+30)
	low, high := unchanged, unchanged
	for _, e := range all {
		low = min(low, e.Low, e.Value)
		high = max(high, e.High, e.Value)
	}

	ticks := ticksOf(low, high)
	low = min(low, ticks[0])
	high = max(high, ticks[len(ticks)-1])
	x := func(v float64) float64 { return 2 + (v-low)/(high-low)*96 }
	bottom := float64(len(all)*rowHeight + 4)
	for _, t := range ticks {
		s.line(x(t), 4, x(t), bottom, "plot-grid")
		s.text(x(t), bottom+18, "plot-faint", anchor(x(t)), tick(t))
	}

	s.line(x(unchanged), 0, x(unchanged), bottom+4, "plot-axis")
	for i, e := range all {
		y := float64(i*rowHeight) + 28
		s.text(0, y-14, "plot-text", "start", truncate(e.Label))
		s.text(100, y-14, "plot-text", "end", e.Text)
		s.line(x(e.Low), y, x(e.High), y, "plot-line")
		s.line(x(e.Low), y-5, x(e.Low), y+5, "plot-line")
		s.line(x(e.High), y-5, x(e.High), y+5, "plot-line")
		fmt.Fprintf(&s, `<circle cx="%s%%" cy="%s" r="5" class="plot-mark"><title>%s</title></circle>`,
			formatCoordinate(x(e.Value)), formatCoordinate(y), html.EscapeString(e.Label+": "+e.Text))
	}

	return s.end()
}

// Histogram draws the distribution of sorted values, and a line at mark. Values beyond the 1st and the 99th percentile
// are counted in the first and the last bin.
func Histogram(title string, sorted []float64, mark float64, tick func(float64) string) template.HTML {
	var s svg
	const (
		height = 170 // pixels
		margin = 2   // percent
		bins   = 40
	)

	s.begin(title, height)
	if len(sorted) == 0 {
		s.text(50, height/2, "plot-faint", "middle", "no measurements")
		return s.end()
	}

	quantile := func(q float64) float64 { return sorted[int(q*float64(len(sorted)-1))] }
	low := min(quantile(0.01), mark)
	high := max(quantile(0.99), mark)
	ticks := ticksOf(low, high)
	low = min(low, ticks[0])
	high = max(high, ticks[len(ticks)-1])
	x := func(v float64) float64 { return margin + (v-low)/(high-low)*(100-2*margin) }

	counts := make([]int, bins)
	maxCount := 0
	for _, v := range sorted {
		i := min(bins-1, max(0, int((v-low)/(high-low)*bins)))
		counts[i]++
		maxCount = max(maxCount, counts[i])
	}

	for _, t := range ticks {
		s.line(x(t), 10, x(t), height-30, "plot-grid")
		s.text(x(t), height-12, "plot-faint", anchor(x(t)), tick(t))
	}

	width := float64(100-2*margin) / bins
	for i, count := range counts {
		barHeight := float64(count) / float64(maxCount) * (height - 50)
		from := low + float64(i)*(high-low)/bins
		s.rect(margin+float64(i)*width+width*0.1, height-30-barHeight, width*0.8, barHeight, "plot-bar",
			fmt.Sprintf("%s to %s: %d", tick(from), tick(from+(high-low)/bins), count))
	}

	s.line(x(mark), 4, x(mark), height-26, "plot-axis")
	return s.end()
}

// ticksOf returns evenly spaced round numbers that cover the range from low to high.
func ticksOf(low, high float64) []float64 {
	if !(high > low) {
		spread := max(math.Abs(low)*0.1, 0.01)
		low, high = low-spread, high+spread
	}

	rough := (high - low) / 5
	unit := math.Pow(10, math.Floor(math.Log10(rough)))
	step := 10 * unit
	for _, s := range []float64{1, 2, 5} {
		if s*unit >= rough {
			step = s * unit
			break
		}
	}

	var out []float64
	for k := math.Floor(low/step + 1e-9); ; k++ {
		out = append(out, k*step)
		if k*step >= high-step*1e-9 {
			return out
		}
	}
}

// truncate shortens a label that is too long.
func truncate(s string) string {
	const maxRunes = 32
	if r := []rune(s); len(r) > maxRunes {
		return string(r[:maxRunes-1]) + "…"
	}

	return s
}
