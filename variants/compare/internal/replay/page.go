package replay

import (
	"embed"
	"encoding/json"
	"html/template"
	"io"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/svgchart"
)

//go:embed *.html
var templates embed.FS

// pages contains the templates of the HTML reports.
var pages = template.Must(template.New("").Funcs(template.FuncMap{
	"style":   svgchart.Style,
	"count":   formatCount,
	"percent": formatPercent,
	"short":   trimPackages,
	"clock":   formatTime,
	"reason":  explainSkip,
	"ignored": (*Ignored).summary,
	"ns":      formatNanoseconds,
	"times":   formatRatioInterval,
	"kind":    func(k string) string { return kindLabels[k] },
	"example": func(example Example, controlLabel, candidateLabel string) exampleView {
		return exampleView{Example: &example, ControlLabel: controlLabel, CandidateLabel: candidateLabel}
	},
	"pretty": func(raw json.RawMessage) string {
		var v any
		if json.Unmarshal(raw, &v) != nil {
			return string(raw)
		}

		b, _ := json.MarshalIndent(v, "", "  ") // a value that was just decoded can always be encoded
		return string(b)
	},
}).ParseFS(templates, "*.html"))

// HTML writes the report as a self-contained page, without scripts or other files.
func (r *Report) HTML(w io.Writer) error {
	data := view{
		Report:             r,
		DeterminismSummary: r.determinismSummary(),
		Warnings:           r.warnings(),
		AgreeShare:         formatPercent(share(r.Agree, r.Commands)),
		DifferShare:        formatPercent(share(r.Differ, r.Commands)),
		Decisions:          r.decisionsChart(),
	}

	if r.Consequences != nil {
		data.Incomplete = r.Consequences.summary(r.Aggregate)
	}

	var estimates []svgchart.Estimate
	for i := range r.Metrics {
		metric := &r.Metrics[i]
		data.Effects = append(data.Effects, effectView{
			Title:      metric.Title,
			Control:    metric.formatAmount(metric.Control),
			Candidate:  metric.formatAmount(metric.Candidate),
			Change:     metric.formatChange(metric.Difference.Value),
			Relative:   metric.formatRelative(),
			Interval:   metric.formatInterval(),
			WithBefore: metric.formatWithBefore(r.Control, r.Candidate),
		})
		if metric.variesByMonth() {
			data.Effects[i].addMonths(metric, r.Control, r.Candidate)
		}

		if metric.Relative != nil {
			estimates = append(estimates, svgchart.Estimate{
				Label: metric.Title,
				Low:   metric.Relative.Low,
				Value: metric.Relative.Value,
				High:  metric.Relative.High,
				Text:  formatSignedPercent(metric.Relative.Value),
			})
		}
	}

	if r.Whole != nil {
		return pages.ExecuteTemplate(w, "whole.html", data)
	}

	const estimatesTitle = "The difference between the candidate and the control in each metric, with 95 % intervals"
	formatTick := func(tick float64) string { return strings.Replace(formatSignedPercent(tick), ".00", "", 1) }
	data.HasEstimates = len(estimates) > 0
	data.Relative = svgchart.Estimates(estimatesTitle, 0, estimates, formatTick)

	if r.Speed != nil && r.Speed.Note == "" {
		const title = "Distribution of the candidate's time for a decision, relative to the control's"
		const equalSpeed = 1
		data.Ratios = svgchart.Histogram(title, r.Speed.Ratios, equalSpeed, formatRatio)
	}

	return pages.ExecuteTemplate(w, "page.html", data)
}

// decisionsChart draws one bar for the equal decisions, and one bar for each kind of difference.
func (r *Report) decisionsChart() template.HTML {
	newBar := func(label string, commands int64) svgchart.Bar {
		text := formatCount(commands) + "  (" + formatPercent(share(commands, r.Commands)) + ")"
		return svgchart.Bar{Label: label, Value: float64(commands), Text: text}
	}

	byKind := map[string]int64{}
	for _, difference := range r.Differences {
		byKind[difference.Kind] += difference.Count
	}

	same := newBar("same decision", r.Agree)
	same.Class = "same"
	bars := []svgchart.Bar{same}
	for _, kind := range []string{KindEvents, KindRejects, KindAccepts, KindCode, KindPanic, KindStuck} {
		if byKind[kind] > 0 {
			bars = append(bars, newBar(kindLabels[kind], byKind[kind]))
		}
	}

	return svgchart.Bars("How many commands both variants decide in the same way, and how the others differ", bars)
}

// view is the data of the page.
type view struct {
	*Report
	Incomplete              string
	DeterminismSummary      string
	Warnings                []string
	AgreeShare, DifferShare string
	// These are the charts of the decisions, of the relative differences in the metrics, and of the speed ratios.
	Decisions, Relative, Ratios template.HTML
	HasEstimates                bool
	Effects                     []effectView
}

// exampleView is an example with the labels of its two decisions.
type exampleView struct {
	Example                      *Example
	ControlLabel, CandidateLabel string
}

// effectView is a row of the table of metrics, with its numbers already formatted.
type effectView struct {
	Title, Control, Candidate, Change, Relative, Interval, WithBefore string
	// Months has a row for each month, and Chart draws them.
	Months []effectView
	Chart  template.HTML
}

func (v *effectView) addMonths(metric *Effect, controlName, candidateName string) {
	var columns []svgchart.Bar
	for _, month := range metric.Months {
		row := effectView{
			Title:     month.Month,
			Control:   metric.formatAmount(month.Control),
			Candidate: metric.formatAmount(month.Candidate),
			Change:    metric.formatChange(month.Candidate - month.Control),
		}
		v.Months = append(v.Months, row)
		columns = append(columns,
			svgchart.Bar{Label: row.Title, Value: month.Control, Text: controlName + " " + row.Control, Class: "same"},
			svgchart.Bar{Label: row.Title, Value: month.Candidate, Text: candidateName + " " + row.Candidate})
	}

	v.Chart = svgchart.Columns(metric.Title+" in each month, under both variants", columns, metric.formatAmount)
}

// Scope says what a comparison of the whole application has replayed.
func (v view) Scope() string { return v.Whole.scope() }

// StreamsDiffer counts the streams whose final states differ.
func (v view) StreamsDiffer() (count int64) {
	for _, final := range v.Whole.Streams {
		count += final.Differ
	}

	return count
}

// SkipReasons returns the reasons why commands were not compared.
func (v view) SkipReasons() []string { return v.skipReasons() }
