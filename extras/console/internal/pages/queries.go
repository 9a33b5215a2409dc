package pages

import (
	"encoding/json"
	"errors"
	"html/template"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/svgchart"
)

// queryData is the data of the page of a custom query.
type queryData struct {
	customQuery
	Problem *problem // set if the value of a parameter is invalid
	Values  url.Values
	table
	// Charts show the numeric columns. There are charts only if each row has a date or a unique name.
	Charts []chart
}

// chart is a picture with its title.
type chart struct {
	Title string
	Image template.HTML
}

// query runs a custom query. If the response contains a list, the page shows the list as a table, and also as charts if
// each row has a date or a name. Any other response is shown as a single row.
func (c *call) query() error {
	known, err := c.loadCatalog()
	if err != nil {
		return err
	}

	i := slices.IndexFunc(known.Queries, func(q customQuery) bool { return q.Name == c.r.PathValue("query") })
	if i < 0 {
		return notFound("This query does not exist.")
	}

	data := &queryData{customQuery: known.Queries[i], Values: url.Values{}}
	for _, f := range data.Params {
		if v := strings.TrimSpace(c.r.URL.Query().Get(f.Name)); v != "" {
			data.Values.Set(f.Name, v)
		}
	}

	var response map[string]json.RawMessage
	err = c.get(strings.TrimSuffix("/v1/"+data.Name+"?"+data.Values.Encode(), "?"), &response)
	result := page{Title: data.Name, Active: "home", Data: data}
	if errors.As(err, &data.Problem) && data.Problem.Status == http.StatusBadRequest {
		result.Status, err = data.Problem.Status, nil
	}
	if err != nil {
		return err
	}

	data.setResponse(response)
	return c.render("query", result)
}

// setResponse builds the table and the charts from the query's response.
func (d *queryData) setResponse(response map[string]json.RawMessage) {
	items := []map[string]json.RawMessage{response}
	var raw []json.RawMessage
	for _, value := range response {
		var list []map[string]json.RawMessage
		if json.Unmarshal(value, &list) == nil {
			items, raw = list, nil
			_ = json.Unmarshal(value, &raw) // cannot fail, because the value is a list
		}
	}

	for _, text := range raw { // unlike a map, the raw JSON keeps the order of the members
		if n := parseTree(text); n != nil {
			for _, member := range n.Items {
				if !slices.Contains(d.Columns, member.Key) {
					d.Columns = append(d.Columns, member.Key)
				}
			}
		}
	}

	if raw == nil {
		d.Columns = slices.Sorted(maps.Keys(response))
	}

	for _, item := range items {
		var row []cell
		for _, name := range d.Columns {
			row = append(row, cellOf(name, item[name]))
		}

		d.Rows = append(d.Rows, tableRow{Cells: row})
	}

	d.addCharts(items)
}

// maxBars is the maximum number of columns or bars in a chart.
const maxBars = 62

// addCharts adds one chart for each numeric column. A column of amounts gets one chart for each currency. The labels
// come from the first column that contains only dates or only unique names. Without such a column, there are no charts.
func (d *queryData) addCharts(items []map[string]json.RawMessage) {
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
func (d *queryData) eachSeries(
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
		if v >= unit.size {
			return strconv.FormatFloat(v/unit.size, 'f', -1, 64) + unit.name
		}
	}

	return strconv.FormatFloat(v, 'f', -1, 64)
}
