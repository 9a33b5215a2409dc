package pages

import (
	"bytes"
	"encoding/json"
	"errors"
	"html/template"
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
	Results []*queryResult
}

// queryResult is a table that shows a query's response, or a part of it.
type queryResult struct {
	// Title is the name of the member that the table shows. It is empty if the page needs no heading for the table.
	Title string
	table
	// Charts show the numeric columns. There are charts only if each row has a date or a unique name.
	Charts []chart
}

// chart is a picture with its title.
type chart struct {
	Title string
	Image template.HTML
}

// query runs a custom query, and shows its response as tables and charts.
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

	var response []byte
	err = c.get(strings.TrimSuffix("/v1/"+data.Name+"?"+data.Values.Encode(), "?"), &response)
	result := page{Title: data.Name, Active: "home", Data: data}
	if errors.As(err, &data.Problem) && data.Problem.Status == http.StatusBadRequest {
		result.Status, err = data.Problem.Status, nil
	}
	if err != nil {
		return err
	}

	data.Results = resultsOf(bytes.TrimSpace(response), data.ReturnsMap)
	return c.render("query", result)
}

// resultsOf converts any JSON value into tables. It returns none for null and for an empty value.
func resultsOf(response json.RawMessage, isMap bool) []*queryResult {
	items, isArray := itemsOf(response)
	members, isObject := membersOf(response)
	_, isMoney := amountOf(response)
	switch {
	case len(response) == 0, string(response) == "null", isObject && len(members) == 0:
		return nil
	case isArray:
		return []*queryResult{resultOfItems(items)}
	case isObject && isMap:
		return []*queryResult{resultOfMap(members)}
	case isObject && !isMoney:
		return resultsOfStruct(members)
	}

	return []*queryResult{resultOfItems([]json.RawMessage{response})}
}

// resultOfItems returns a table with one row for each item.
func resultOfItems(items []json.RawMessage) *queryResult {
	rows := make([][]member, len(items))
	for i, item := range items {
		rows[i] = columnsOf(item)
	}

	return newQueryResult(rows)
}

// resultOfMap returns a table with one row for each entry. The first column has the keys.
func resultOfMap(entries []member) *queryResult {
	const keyColumn = "(key)" // The parentheses distinguish it from a field of the values with the name "key".
	rows := make([][]member, len(entries))
	for i, entry := range entries {
		key, _ := json.Marshal(entry.Name) // a string can always be encoded
		rows[i] = append([]member{{Name: keyColumn, Value: key}}, columnsOf(entry.Value)...)
	}

	return newQueryResult(rows)
}

// resultsOfStruct returns a table for each field that is an array. They follow a table whose only row has the other
// fields.
func resultsOfStruct(fields []member) (results []*queryResult) {
	var others []member
	for _, field := range fields {
		items, isArray := itemsOf(field.Value)
		if !isArray {
			others = append(others, field)
			continue
		}

		result := resultOfItems(items)
		if len(fields) > 1 {
			result.Title = field.Name
		}

		results = append(results, result)
	}

	if len(others) == 0 {
		return results
	}

	return slices.Insert(results, 0, newQueryResult([][]member{others}))
}

// columnsOf returns the members of an object. Any other value, and an amount of money, is the single column "value".
func columnsOf(value json.RawMessage) []member {
	members, isObject := membersOf(value)
	if _, isMoney := amountOf(value); isMoney || !isObject {
		return []member{{Name: "value", Value: value}}
	}

	return members
}

// newQueryResult builds a table and its charts. The rows need not have the same columns.
func newQueryResult(rows [][]member) *queryResult {
	result := &queryResult{}
	items := make([]map[string]json.RawMessage, len(rows))
	for i, row := range rows {
		items[i] = map[string]json.RawMessage{}
		for _, column := range row {
			items[i][column.Name] = column.Value
			if !slices.Contains(result.Columns, column.Name) {
				result.Columns = append(result.Columns, column.Name)
			}
		}
	}

	for _, item := range items {
		var row tableRow
		for _, name := range result.Columns {
			row.Cells = append(row.Cells, cellOf(name, item[name]))
		}

		result.Rows = append(result.Rows, row)
	}

	result.addCharts(items)
	return result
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
		if v >= unit.size {
			return strconv.FormatFloat(v/unit.size, 'f', -1, 64) + unit.name
		}
	}

	return strconv.FormatFloat(v, 'f', -1, 64)
}
