package pages

import (
	"encoding/json"
	"html/template"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/svgchart"
)

// chart is a picture with its title.
type chart struct {
	Title string
	Image template.HTML
}

// maxBars is the maximum number of columns or bars in a chart.
const maxBars = 62

// addCharts adds one chart for each numeric column. A column of amounts gets one chart for each currency. The labels
// come from the first column that contains only dates or only unique names. Without such a column, there are no charts.
func (d *queryResult) addCharts(items []map[string]json.RawMessage) {
	for column := range d.Columns {
		days := make([]time.Time, len(items))
		names := map[string]bool{}
		allDates := len(items) > 0
		for row := range items {
			label := d.Rows[row].Cells[column]
			days[row] = label.At
			if label.At.IsZero() {
				var err error
				days[row], err = time.Parse(time.DateOnly, label.Text)
				allDates = allDates && err == nil
			}

			if !label.Number && label.Text != "" {
				names[label.Text] = true
			}
		}

		allUniqueNames := len(items) >= 2 && len(items) <= maxBars && len(names) >= len(items)
		if !allDates && !allUniqueNames {
			continue
		}

		d.eachSeries(items, column, func(title string, values []float64) {
			if allDates {
				d.Charts = append(d.Charts, chart{
					title,
					svgchart.Columns(title, sumByPeriod(days, values), formatAxisNumber),
				})
				return
			}

			var bars []svgchart.Bar
			for row, v := range values {
				bars = append(bars, svgchart.Bar{
					Label: d.Rows[row].Cells[column].Text,
					Value: v,
					Text:  formatNumber(v),
				})
			}

			d.Charts = append(d.Charts, chart{title, svgchart.Bars(title, bars)})
		})
		return
	}
}

// eachSeries calls visit with the numbers of each column, except for the column with the index labelColumn.
func (d *queryResult) eachSeries(
	items []map[string]json.RawMessage,
	labelColumn int,
	visit func(title string, values []float64),
) {
	for column, name := range d.Columns {
		var titles []string
		values := map[string][]float64{}
		for row, item := range items {
			title, text := name, string(item[name])
			if m, ok := amountOf(item[name]); ok {
				title, text = name+", "+m.Currency, m.Amount
			}

			// Protobuf's JSON quotes 64-bit integers, but a quoted number can also be an ID, so it gets no chart.
			number, err := strconv.ParseFloat(text, 64)
			if column == labelColumn || err != nil {
				continue
			}

			if values[title] == nil {
				titles = append(titles, title)
				values[title] = make([]float64, len(items))
			}

			values[title][row] = number
		}

		for _, title := range titles {
			visit(title, values[title])
		}
	}
}

// sumByPeriod sums values by day, month or year. It uses the shortest period that needs at most maxBars bars. Periods
// without a value also get a bar, so that June 1998 does not appear next to December 2026.
func sumByPeriod(days []time.Time, values []float64) []svgchart.Bar {
	first := slices.MinFunc(days, time.Time.Compare)
	last := slices.MaxFunc(days, time.Time.Compare)
	units := []struct {
		layout           string
		year, month, day int
	}{
		{layout: time.DateOnly, day: 1},
		{layout: "2006-01", month: 1},
		{layout: "2006", year: 1},
	}
	for _, unit := range units {
		begin, _ := time.Parse(unit.layout, first.Format(unit.layout)) // it was just formatted
		var bars []svgchart.Bar
		barIndex := map[string]int{}
		next := func(t time.Time) time.Time { return t.AddDate(unit.year, unit.month, unit.day) }
		// Years are the longest period, so their number is not limited.
		for t := begin; !t.After(last) && (len(bars) < maxBars || unit.year > 0); t = next(t) {
			label := t.Format(unit.layout)
			barIndex[label] = len(bars)
			bars = append(bars, svgchart.Bar{Label: label})
		}

		if _, fits := barIndex[last.Format(unit.layout)]; !fits {
			continue
		}

		for i, day := range days {
			bars[barIndex[day.Format(unit.layout)]].Value += values[i]
		}

		for i := range bars {
			bars[i].Text = formatNumber(bars[i].Value)
		}

		return bars
	}

	return nil
}

// formatNumber formats a number with at most two decimals.
func formatNumber(v float64) string {
	return groupDigits(strings.TrimSuffix(strconv.FormatFloat(v, 'f', 2, 64), ".00"))
}

// formatAxisNumber formats a number of an axis, such as 1.5M.
func formatAxisNumber(v float64) string {
	for _, unit := range []struct {
		name string
		size float64
	}{{"G", 1e9}, {"M", 1e6}, {"k", 1e3}} {
		if math.Abs(v) >= unit.size {
			return strconv.FormatFloat(v/unit.size, 'f', -1, 64) + unit.name
		}
	}

	return strconv.FormatFloat(v, 'f', -1, 64)
}
