package svgchart_test

import (
	"encoding/xml"
	"errors"
	"fmt"
	"html/template"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/base/svgchart"
)

func tick(v float64) string { return fmt.Sprintf("%.3g", v) }

// Charts are well-formed, have a description, and escape all text.
func TestCharts(t *testing.T) {
	const nasty = `<script>alert("x")</script>&`
	for name, chart := range map[string]template.HTML{
		"bars": svgchart.Bars(nasty, []svgchart.Bar{
			{Label: nasty, Value: 3, Text: nasty},
			{Label: "none"},
		}),
		"no bars": svgchart.Bars("t", nil),
		"columns": svgchart.Columns(nasty, []svgchart.Bar{
			{Label: nasty, Value: 3, Text: nasty},
			{Label: "none"},
		}, tick),
		"no columns": svgchart.Columns("t", nil, tick),
		"estimates": svgchart.Estimates(nasty, 0, []svgchart.Estimate{
			{Label: nasty, Low: -1, Value: 2, High: 3, Text: "2"},
		}, tick),
		"one number":       svgchart.Estimates("t", 0, []svgchart.Estimate{{Label: "same"}}, tick),
		"no estimates":     svgchart.Estimates("t", 0, nil, tick),
		"histogram":        svgchart.Histogram(nasty, []float64{0.9, 1, 1.1, 50}, 1, tick),
		"one value":        svgchart.Histogram("t", []float64{1}, 1, tick),
		"histogram of nil": svgchart.Histogram("t", nil, 1, tick),
	} {
		t.Run(name, func(t *testing.T) {
			if strings.Contains(string(chart), "<script") || strings.Contains(string(chart), "NaN") ||
				strings.Contains(string(chart), "Inf") {
				t.Errorf("the chart contains a script, NaN or Inf: %s", chart)
			}

			if !strings.Contains(string(chart), `role="img" aria-label="`) {
				t.Errorf("the chart has no label for screen readers: %s", chart)
			}

			for d := xml.NewDecoder(strings.NewReader(string(chart))); ; {
				if _, err := d.Token(); errors.Is(err, io.EOF) {
					break
				} else if err != nil {
					t.Fatalf("%v: %s", err, chart)
				}
			}
		})
	}
}

// The style has rules for all classes that charts use.
func TestStyle(t *testing.T) {
	var page strings.Builder
	text := "<style>{{style}}</style>"
	if err := template.Must(template.New("").Funcs(template.FuncMap{"style": svgchart.Style}).Parse(text)).
		Execute(&page, nil); err != nil {
		t.Fatal(err)
	}

	charts := svgchart.Bars("t", []svgchart.Bar{{Label: "a", Value: 1}}) +
		svgchart.Estimates("t", 0, []svgchart.Estimate{{Label: "a", High: 1}}, tick) +
		svgchart.Histogram("t", []float64{0.9, 1.1}, 1, tick)
	for _, m := range regexp.MustCompile(`class="(plot[a-z-]*)`).FindAllStringSubmatch(string(charts), -1) {
		if !strings.Contains(page.String(), "."+m[1]+" {") {
			t.Errorf("%s has no style", m[1])
		}
	}
}

// The length of a bar is proportional to its value, and an interval is drawn at its position. Positions are percentages
// and text has its own size, so that it can be read in a narrow chart, too.
func TestGeometry(t *testing.T) {
	bars := string(svgchart.Bars("t", []svgchart.Bar{{Label: "a", Value: 4}, {Label: "b", Value: 1}}))
	if !strings.Contains(bars, `width="100%"`) || !strings.Contains(bars, `width="25%"`) {
		t.Error(bars)
	}

	estimates := string(svgchart.Estimates("t", 0, []svgchart.Estimate{{Label: "a", Low: 0, Value: 5, High: 10}}, tick))
	if !strings.Contains(estimates, `<circle cx="50%"`) ||
		!strings.Contains(estimates, `<line x1="2%" y1="28" x2="98%" y2="28" class="plot-line"/>`) {
		t.Error(estimates)
	}

	columns := string(svgchart.Columns("t", []svgchart.Bar{{Label: "a", Value: 10}, {Label: "b", Value: 5}}, tick))
	if !strings.Contains(columns, `height="186"`) || !strings.Contains(columns, `height="93"`) ||
		!strings.Contains(columns, ">10</text>") {
		t.Error(columns)
	}

	if all := bars + estimates + columns; strings.Contains(all, "viewBox") {
		t.Errorf("text is scaled: %s", all)
	}
}

func TestTicksHaveNoRoundingErrors(t *testing.T) {
	var ticks []float64
	svgchart.Columns("share", []svgchart.Bar{{Value: 1}}, func(v float64) string {
		ticks = append(ticks, v)
		return ""
	})

	if want := []float64{0.2, 0.4, 0.6, 0.8, 1}; !slices.Equal(ticks, want) {
		t.Errorf("got the ticks %v, want %v", ticks, want)
	}
}
