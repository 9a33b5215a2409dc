package pages

import (
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/internal/base/svgchart"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// reportTable is a table that the application has added with the package table.
type reportTable struct {
	Name string
	// Columns contains names such as "address.city". Key and Numbers are some of them.
	Columns, Key, Numbers []string
	// Zeros contains the values of the columns that a row omits if they are zero.
	Zeros map[string]string
	// IsOfEvents is true if the key only identifies an event.
	IsOfEvents bool `json:"ofEvents"`

	// Path is the table's path in the API.
	Path    string   `json:"-"`
	Filters []filter `json:"-"`
}

// tableData is the data of a table's page.
type tableData struct {
	Name    string
	Problem *api.Problem // set if the value of a filter is invalid
	table
	selection
	listResponse
	Charts   []chart
	Download string
	Pager    pager
	Delay    *delay
	// IsInOtherZone is true if the user's other pages are not in UTC, as this page is.
	IsInOtherZone bool
}

// tablePage shows a page of a table's rows, and draws their numbers.
func (c *call) tablePage() error {
	known, err := c.loadCatalog()
	if err != nil {
		return err
	}

	i := slices.IndexFunc(known.Tables, func(t reportTable) bool { return t.Name == c.r.PathValue("name") })
	if i < 0 {
		return notFound("This table does not exist.")
	}

	shown := known.Tables[i]
	data := &tableData{Name: shown.Name, selection: c.selectionOf(shown.Filters), Delay: c.delayOf(shown.Name)}

	// The filters must select the same days as the keys of other tables and the download have.
	data.IsInOtherZone = c.zone != utc
	c.zone = utc

	query := c.pageQuery(data.Values)
	if err = data.convertTimeFilters(query, c.zone); err == nil {
		data.Download = downloadAddress(shown.Path, query)
		err = c.get(shown.Path+"?"+query.Encode(), &data.listResponse)
	}

	result := page{Title: shown.Name, Active: "home", Data: data}
	if errors.As(err, &data.Problem) && data.Problem.Status == http.StatusBadRequest {
		result.Status, err = data.Problem.Status, nil
	}
	if err != nil {
		return err
	}

	data.Columns = shown.Columns
	for _, item := range data.Items {
		data.Rows = append(data.Rows, shown.rowOf(item))
	}

	data.Charts = shown.charts(data.Rows)
	data.Pager = c.pagerOf("/tables/"+shown.Name, data.Values, data.Cursor)
	return c.render("table", result)
}

func (t reportTable) rowOf(item json.RawMessage) (row tableRow) {
	for _, name := range t.Columns {
		value := gjson.GetBytes(item, name)
		text := value.String()
		switch {
		case !value.Exists():
			text = t.Zeros[name]
		case slices.Contains(t.Columns, name+".currency"):
			text = value.Get("amount").Str
		case value.IsObject() || value.IsArray():
			row.Cells = append(row.Cells, nestedCellOf(name, json.RawMessage(value.Raw)))
			continue
		}

		// An integer in the key is a year or an ID, whose digits are not grouped.
		if slices.Contains(t.Numbers, name) && !slices.Contains(t.Key, name) && text != "" {
			row.Cells = append(row.Cells, cell{Text: groupDigits(plainNumber(text)), Number: true})
		} else {
			row.Cells = append(row.Cells, cell{Text: text, At: timeOf(text)})
		}
	}

	return row
}

// period matches the labels of years, months, days and times.
var period = regexp.MustCompile(`^\d{4}(-\d\d(-\d\d( \d\d:\d\d)?)?)?$`)

// charts draws each numeric column outside the key, with a bar for each row. Amounts of money get a chart for each
// currency.
func (t reportTable) charts(rows []tableRow) (charts []chart) {
	if t.IsOfEvents || len(rows) < 2 {
		return nil
	}

	labels := t.labels(rows)
	for _, name := range t.Numbers {
		if slices.Contains(t.Key, name) {
			continue
		}

		var titles []string
		series := map[string][]svgchart.Bar{}
		for i, row := range rows {
			text := t.cell(row, name).Text
			value, err := strconv.ParseFloat(strings.ReplaceAll(text, ",", ""), 64)
			if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
				continue
			}

			title := strings.TrimSuffix(name+", "+t.cell(row, name+".currency").Text, ", ")
			if series[title] == nil {
				titles = append(titles, title)
			}

			series[title] = append(series[title], svgchart.Bar{Label: labels[i], Value: value, Text: text})
		}

		for _, title := range titles {
			bars := series[title]
			if slices.ContainsFunc(bars, func(bar svgchart.Bar) bool { return !period.MatchString(bar.Label) }) {
				charts = append(charts, chart{title, svgchart.Bars(title, bars)})
			} else {
				charts = append(charts, chart{title, svgchart.Columns(title, bars, formatAxisNumber)})
			}
		}
	}

	return charts
}

// cell returns the cell of a column, or an empty one if the table has no such column.
func (t reportTable) cell(row tableRow, column string) cell {
	if i := slices.Index(t.Columns, column); i >= 0 {
		return row.Cells[i]
	}

	return cell{}
}

// labels returns the key of each row as one text, without the parts that all rows have in common.
func (t reportTable) labels(rows []tableRow) []string {
	parts := make([][]string, len(rows))
	for _, name := range t.Key {
		differs := func(row tableRow) bool { return t.cell(row, name).Text != t.cell(rows[0], name).Text }
		if !slices.ContainsFunc(rows, differs) {
			continue
		}

		for i, row := range rows {
			part := t.cell(row, name)
			if !part.At.IsZero() {
				part.Text = utc.format(part.At, minuteLayout)
			}

			parts[i] = append(parts[i], part.Text)
		}
	}

	labels := make([]string, len(rows))
	for i := range rows {
		labels[i] = strings.Join(parts[i], ", ")
	}

	return labels
}
