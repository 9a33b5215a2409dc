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

// queryData is the data of the page of a query that the program adds.
type queryData struct {
	question
	Problem *problem // with the value of a parameter
	Values  url.Values
	table
	// Charts show the numbers of rows that have a date or a name.
	Charts []chart
}

// chart is a picture with its title.
type chart struct {
	Title string
	Image template.HTML
}

// query shows the rows of an answer that has a list, as a table and, if each row has a date or a name, as charts. It
// shows any other answer as it is.
func (c *Console) query(p *call) error {
	known, err := p.known()
	if err != nil {
		return err
	}

	i := slices.IndexFunc(known.Queries, func(q question) bool { return q.Name == p.r.PathValue("query") })
	if i < 0 {
		return notFound("This query does not exist.")
	}

	d := &queryData{question: known.Queries[i], Values: url.Values{}}
	for _, f := range d.Params {
		if v := strings.TrimSpace(p.r.URL.Query().Get(f.Name)); v != "" {
			d.Values.Set(f.Name, v)
		}
	}

	var answer map[string]json.RawMessage
	err = p.get(strings.TrimSuffix("/v1/"+d.Name+"?"+d.Values.Encode(), "?"), &answer)
	shown := page{Title: d.Name, Active: "home", Data: d}
	if errors.As(err, &d.Problem) && d.Problem.Status == http.StatusBadRequest {
		shown.Status, err = d.Problem.Status, nil
	}
	if err != nil {
		return err
	}

	d.show(answer)
	return p.render("query", shown)
}

func (d *queryData) show(answer map[string]json.RawMessage) {
	items := []map[string]json.RawMessage{answer}
	var raw []json.RawMessage
	for _, value := range answer {
		var list []map[string]json.RawMessage
		if json.Unmarshal(value, &list) == nil {
			items, raw = list, nil
			_ = json.Unmarshal(value, &raw) // it is a list
		}
	}

	for _, text := range raw { // which keeps the order of the members
		if n := parseTree(text); n != nil {
			for _, member := range n.Items {
				if !slices.Contains(d.Columns, member.Key) {
					d.Columns = append(d.Columns, member.Key)
				}
			}
		}
	}

	if raw == nil {
		d.Columns = slices.Sorted(maps.Keys(answer))
	}

	for _, item := range items {
		var row []cell
		for _, name := range d.Columns {
			row = append(row, cellOf(name, item[name]))
		}

		d.Rows = append(d.Rows, tableRow{Cells: row})
	}

	d.draw(items)
}

// most is how many columns or bars a chart has at most.
const most = 62

// draw makes one chart for each number, and for each currency of an amount, if the rows have a date or a name.
func (d *queryData) draw(items []map[string]json.RawMessage) {
	for i := range d.Columns {
		days := make([]time.Time, len(items))
		names := map[string]bool{}
		dated := len(items) > 0
		for j := range items {
			c := d.Rows[j].Cells[i]
			days[j] = c.At
			if c.At.IsZero() {
				var err error
				days[j], err = time.Parse(time.DateOnly, c.Text)
				dated = dated && err == nil
			}

			if !c.Number && c.Text != "" {
				names[c.Text] = true
			}
		}

		if !dated && (len(items) < 2 || len(names) < len(items) || len(items) > most) {
			continue
		}

		d.each(items, i, func(title string, values []float64) {
			if dated {
				d.Charts = append(d.Charts, chart{title, svgchart.Columns(title, overTime(days, values), short)})
				return
			}

			var bars []svgchart.Bar
			for j, v := range values {
				bars = append(bars, svgchart.Bar{Label: d.Rows[j].Cells[i].Text, Value: v, Text: figure(v)})
			}

			d.Charts = append(d.Charts, chart{title, svgchart.Bars(title, bars)})
		})
		return
	}
}

// each calls f with the numbers in the columns other than the one at not.
func (d *queryData) each(items []map[string]json.RawMessage, not int, f func(title string, values []float64)) {
	for i, name := range d.Columns {
		var titles []string
		values := map[string][]float64{}
		for j, item := range items {
			title, text := name, string(item[name])
			if m, ok := amountOf(item[name]); ok {
				title, text = name+", "+m.Currency, m.Amount
			}

			v, err := strconv.ParseFloat(text, 64)
			if i == not || err != nil {
				continue
			}

			if values[title] == nil {
				titles = append(titles, title)
				values[title] = make([]float64, len(items))
			}

			values[title][j] = v
		}

		for _, title := range titles {
			f(title, values[title])
		}
	}
}

// overTime sums values by day, month or year, whatever is the shortest that fits. Times without a value have a place,
// too, so that June 1998 does not stand next to December 2026.
func overTime(days []time.Time, values []float64) []svgchart.Bar {
	first := slices.MinFunc(days, time.Time.Compare)
	last := slices.MaxFunc(days, time.Time.Compare)
	for _, unit := range []struct {
		layout      string
		year, month int
		day         int
	}{{time.DateOnly, 0, 0, 1}, {"2006-01", 0, 1, 0}, {"2006", 1, 0, 0}} {
		begin, _ := time.Parse(unit.layout, first.Format(unit.layout)) // it was just formatted
		var bars []svgchart.Bar
		at := map[string]int{}
		for t := begin; !t.After(last) && (len(bars) < most || unit.year > 0); t = t.AddDate(unit.year, unit.month,
			unit.day) {
			label := t.Format(unit.layout)
			at[label] = len(bars)
			bars = append(bars, svgchart.Bar{Label: label})
		}

		if _, all := at[last.Format(unit.layout)]; !all {
			continue
		}

		for i, day := range days {
			bars[at[day.Format(unit.layout)]].Value += values[i]
		}

		for i := range bars {
			bars[i].Text = figure(bars[i].Value)
		}

		return bars
	}

	return nil
}

// figure formats a number with at most two decimals.
func figure(v float64) string {
	return grouped(strings.TrimSuffix(strconv.FormatFloat(v, 'f', 2, 64), ".00"))
}

// short formats a number of an axis, such as 1.5M.
func short(v float64) string {
	for _, unit := range []struct {
		name string
		of   float64
	}{{"G", 1e9}, {"M", 1e6}, {"k", 1e3}} {
		if v >= unit.of {
			return strconv.FormatFloat(v/unit.of, 'f', -1, 64) + unit.name
		}
	}

	return strconv.FormatFloat(v, 'f', -1, 64)
}
