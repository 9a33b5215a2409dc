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

// Charts are as wide as the page lets them: horizontal positions are percentages, vertical ones and text are in pixels.
// So text stays readable on a phone.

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
		num(x), num(y), class, anchor, html.EscapeString(text))
}

func (s *svg) rect(x, y, w, h float64, class, tip string) {
	fmt.Fprintf(s, `<rect x="%s%%" y="%s" width="%s%%" height="%s" rx="2" class="%s"><title>%s</title></rect>`,
		num(x), num(y), num(max(w, 0)), num(h), class, html.EscapeString(tip))
}

func (s *svg) line(x1, y1, x2, y2 float64, class string) {
	fmt.Fprintf(s, `<line x1="%s%%" y1="%s" x2="%s%%" y2="%s" class="%s"/>`, num(x1), num(y1), num(x2), num(y2), class)
}

func num(v float64) string { return strconv.FormatFloat(math.Round(v*100)/100, 'f', -1, 64) }

// anchor keeps a label at x inside the chart.
func anchor(x float64) string {
	switch {
	case x < 8:
		return "start"
	case x > 92:
		return "end"
	}

	return "middle"
}

// row is the height of a bar or an estimate, with its text above it.
const row = 42

// Bar is one bar. Value is its length, and Text says it in words.
type Bar struct {
	Label string
	Value float64
	Text  string
	// Class is an additional class, for the colour. Optional.
	Class string
}

// Bars draws horizontal bars; the longest takes the whole width. Bars with negative values are empty.
func Bars(title string, bars []Bar) template.HTML {
	var s svg
	s.begin(title, len(bars)*row)
	longest := highest(bars)
	for i, b := range bars {
		y, w := float64(i*row), 0.0
		if longest > 0 {
			w = b.Value / longest * 100
		}

		s.text(0, y+14, "plot-text", "start", short(b.Label))
		s.text(100, y+14, "plot-text", "end", b.Text)
		s.rect(0, y+20, w, 12, strings.TrimSpace("plot-bar "+b.Class), b.Label+": "+b.Text)
	}

	return s.end()
}

func highest(bars []Bar) (most float64) {
	for _, b := range bars {
		most = max(most, b.Value)
	}

	return most
}

// Columns draws vertical columns in the given order, on an axis that begins at 0. tick formats the numbers of that
// axis, for which there is little room. Not every column has its label below. Columns with negative values are empty.
func Columns(title string, columns []Bar, tick func(float64) string) template.HTML {
	var s svg
	const height, bottom, top, labels, left = 220, 24, 10, 4, 10
	s.begin(title, height)
	ticks := ticksOf(0, highest(columns))
	y := func(v float64) float64 { return height - bottom - v/ticks[len(ticks)-1]*(height-bottom-top) }
	for _, t := range ticks[1:] {
		s.line(left, y(t), 100, y(t), "plot-grid")
		s.text(left-1, y(t)+4, "plot-faint", "end", tick(t))
	}

	w := (100 - left) / float64(max(len(columns), 12)) // a few columns should not be too wide
	step := max(1, (len(columns)+labels-1)/labels)
	for i, c := range columns {
		x := left + float64(i)*w
		s.rect(x+w*0.1, y(max(c.Value, 0)), w*0.8, height-bottom-y(max(c.Value, 0)),
			strings.TrimSpace("plot-bar "+c.Class), c.Label+": "+c.Text)
		if i%step == 0 {
			s.text(x+w/2, height-6, "plot-faint", anchor(x+w/2), short(c.Label))
		}
	}

	s.line(left, height-bottom, 100, height-bottom, "plot-axis")
	return s.end()
}

// Estimate is a number with its interval. Text says it in words.
type Estimate struct {
	Label            string
	Low, Value, High float64
	Text             string
}

// Estimates draws numbers with their intervals on one axis, and a line at the value unchanged. tick formats the labels
// of the axis.
func Estimates(title string, unchanged float64, all []Estimate, tick func(float64) string) template.HTML {
	var s svg
	s.begin(title, len(all)*row+30)
	low, high := unchanged, unchanged
	for _, e := range all {
		low = min(low, e.Low, e.Value)
		high = max(high, e.High, e.Value)
	}

	ticks := ticksOf(low, high)
	low = min(low, ticks[0])
	high = max(high, ticks[len(ticks)-1])
	x := func(v float64) float64 { return 2 + (v-low)/(high-low)*96 }
	bottom := float64(len(all)*row + 4)
	for _, t := range ticks {
		s.line(x(t), 4, x(t), bottom, "plot-grid")
		s.text(x(t), bottom+18, "plot-faint", anchor(x(t)), tick(t))
	}

	s.line(x(unchanged), 0, x(unchanged), bottom+4, "plot-axis")
	for i, e := range all {
		y := float64(i*row) + 28
		s.text(0, y-14, "plot-text", "start", short(e.Label))
		s.text(100, y-14, "plot-text", "end", e.Text)
		s.line(x(e.Low), y, x(e.High), y, "plot-line")
		s.line(x(e.Low), y-5, x(e.Low), y+5, "plot-line")
		s.line(x(e.High), y-5, x(e.High), y+5, "plot-line")
		fmt.Fprintf(&s, `<circle cx="%s%%" cy="%s" r="5" class="plot-mark"><title>%s</title></circle>`,
			num(x(e.Value)), num(y), html.EscapeString(e.Label+": "+e.Text))
	}

	return s.end()
}

// Histogram draws the distribution of sorted values, and a line at mark. Values beyond the 1st and the 99th percentile
// are counted in the first and the last bin.
func Histogram(title string, sorted []float64, mark float64, tick func(float64) string) template.HTML {
	var s svg
	const height, bins, margin = 170, 40, 2
	s.begin(title, height)
	if len(sorted) == 0 {
		s.text(50, height/2, "plot-faint", "middle", "no measurements")
		return s.end()
	}

	at := func(q float64) float64 { return sorted[int(q*float64(len(sorted)-1))] }
	low := min(at(0.01), mark)
	high := max(at(0.99), mark)
	if ticks := ticksOf(low, high); true {
		low = min(low, ticks[0])
		high = max(high, ticks[len(ticks)-1])
		x := func(v float64) float64 { return margin + (v-low)/(high-low)*(100-2*margin) }
		counts, most := make([]int, bins), 0
		for _, v := range sorted {
			i := min(bins-1, max(0, int((v-low)/(high-low)*bins)))
			counts[i]++
			most = max(most, counts[i])
		}

		for _, t := range ticks {
			s.line(x(t), 10, x(t), height-30, "plot-grid")
			s.text(x(t), height-12, "plot-faint", anchor(x(t)), tick(t))
		}

		w := float64(100-2*margin) / bins
		for i, n := range counts {
			h := float64(n) / float64(most) * (height - 50)
			from := low + float64(i)*(high-low)/bins
			s.rect(margin+float64(i)*w+w*0.1, height-30-h, w*0.8, h, "plot-bar",
				fmt.Sprintf("%s to %s: %d", tick(from), tick(from+(high-low)/bins), n))
		}

		s.line(x(mark), 4, x(mark), height-26, "plot-axis")
	}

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

// short truncates a label that is too long.
func short(s string) string {
	const most = 32
	if r := []rune(s); len(r) > most {
		return string(r[:most-1]) + "…"
	}

	return s
}
