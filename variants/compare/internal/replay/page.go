package replay

import (
	_ "embed"
	"encoding/json"
	"html/template"
	"io"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/svgchart"
)

//go:embed page.html
var pageText string

// page is the template of the HTML report.
var page = template.Must(template.New("page").Funcs(template.FuncMap{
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
}).Parse(pageText))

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

	var estimates []svgchart.Estimate
	for i := range r.Metrics {
		metric := &r.Metrics[i]
		data.Effects = append(data.Effects, effectView{
			Title:     metric.Title,
			Control:   metric.formatAmount(metric.Control),
			Candidate: metric.formatAmount(metric.Candidate),
			Change:    metric.formatChange(metric.Difference.Value),
			Relative:  metric.formatRelative(),
			Interval:  metric.formatInterval(),
		})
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

	const estimatesTitle = "The difference between the candidate and the control in each metric, with 95 % intervals"
	formatTick := func(tick float64) string { return strings.Replace(formatSignedPercent(tick), ".00", "", 1) }
	data.HasEstimates = len(estimates) > 0
	data.Relative = svgchart.Estimates(estimatesTitle, 0, estimates, formatTick)

	if r.Speed != nil && r.Speed.Note == "" {
		const title = "Distribution of the candidate's time for a decision, relative to the control's"
		const equalSpeed = 1
		data.Ratios = svgchart.Histogram(title, r.Speed.Ratios, equalSpeed, formatRatio)
	}

	return page.Execute(w, data)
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
type effectView struct{ Title, Control, Candidate, Change, Relative, Interval string }

// SkipReasons returns the reasons why commands were not compared.
func (v view) SkipReasons() []string { return v.skipReasons() }
