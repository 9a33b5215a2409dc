package pages

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// listData is the data of a list's page.
type listData struct {
	Title     string
	Aggregate *aggregate
	Problem   *problem // with the value of a filter
	table
	Values url.Values
	Next   string
	listAnswer
}

// listAnswer is the API's answer. Only the first page has a total and facets.
type listAnswer struct {
	Items  []map[string]json.RawMessage
	Total  *int64
	More   bool
	Facets map[string][]count
	Cursor string
}

type count struct {
	Value string
	Count int64
}

// money is an amount as the API writes it.
type money struct{ Amount, Currency string }

func (m money) String() string { return grouped(m.Amount) + " " + m.Currency }

// table has columns with their names, and rows.
type table struct {
	Columns []string
	Rows    []tableRow
}

// tableRow is a row. ID is that of the stream that it shows, if it shows one.
type tableRow struct {
	ID    string
	Cells []cell
}

// Number reports whether a column has numbers.
func (t *table) Number(i int) bool {
	return slices.ContainsFunc(t.Rows, func(r tableRow) bool { return r.Cells[i].Number })
}

// cell is a value in a table.
type cell struct {
	Text string
	// At is set if it is a time.
	At time.Time
	// Number is set for numbers and amounts of money, which stand below each other by their last digit.
	Number bool
	// Status is set if it is the value of the field with that name.
	Status bool
}

// maxColumns is how many fields of a state fit side by side.
const maxColumns = 6

// With returns the address of the list with another value for one of its filters. An empty value removes the filter.
func (d *listData) With(name, value string) string {
	q := maps.Clone(d.Values)
	q.Set(name, value)
	if value == "" || d.Values.Get(name) == value { // the same value again removes it, too
		q.Del(name)
	}

	return strings.TrimSuffix(Root+"/lists/"+url.PathEscape(d.Aggregate.Name)+"?"+q.Encode(), "?")
}

// Controls returns the value of each control of a filter. If it takes several values, there is an empty one for one
// more.
func (d *listData) Controls(f filter) []string {
	if values := d.Values[f.Name]; len(values) > 0 && f.value() == f.Schema {
		return values
	}

	return append(slices.Clip(d.Values[f.Name]), "")
}

// Narrowed reports whether the list is filtered or sorted by more than words.
func (d *listData) Narrowed() bool {
	return len(d.Values) > 1 || len(d.Values) == 1 && !d.Values.Has("q")
}

func newList(a *aggregate) *listData {
	return &listData{Title: title(a.Plural), Aggregate: a, Values: url.Values{}}
}

// title begins a name with a capital letter.
func title(name string) string { return strings.ToUpper(name[:1]) + name[1:] }

// fill makes rows of the answer.
func (d *listData) fill() {
	d.columns()
	for _, item := range d.Items {
		row := tableRow{ID: cellOf("id", item["id"]).Text}
		for _, name := range d.Columns {
			row.Cells = append(row.Cells, cellOf(name, item[name]))
		}

		d.Rows = append(d.Rows, row)
	}
}

// list shows the streams of an aggregate. It is built from the API's document.
func (c *Console) list(p *call) error {
	known, err := p.known()
	if err != nil {
		return err
	}

	a := known.of(p.r.PathValue("aggregate"))
	if a == nil || !a.Listed {
		return notFound("This list does not exist.")
	}

	d := newList(a)
	for _, f := range a.Filters {
		for _, v := range p.r.URL.Query()[f.Name] {
			v = strings.TrimSpace(v)
			if v != "" {
				d.Values.Add(f.Name, v)
			}
		}
	}

	ask := maps.Clone(d.Values)
	ask.Set("limit", "50")
	if cursor := p.r.URL.Query().Get("cursor"); cursor != "" {
		ask.Set("cursor", cursor)
	} else if len(a.Facets) > 0 {
		ask.Set("facets", strings.Join(a.Facets, ","))
	}

	err = p.get("/v1/"+a.Plural+"?"+ask.Encode(), &d.listAnswer)
	shown := page{Title: d.Title, Active: a.Plural, Data: d}
	if errors.As(err, &d.Problem) && d.Problem.Status == http.StatusBadRequest {
		shown.Status, err = d.Problem.Status, nil
	}
	if err != nil {
		return err
	}

	d.fill()
	if d.Cursor != "" {
		d.Next = d.With("cursor", d.Cursor)
	}

	return p.render("list", shown)
}

// columns chooses the fields to show: those that the list can be filtered by, then other short ones, and updatedAt.
func (d *listData) columns() {
	short := map[string]bool{}
	for _, item := range d.Items {
		for name, value := range item {
			_, isMoney := amountOf(value)
			short[name] = isMoney || len(value) > 0 && value[0] != '{' && value[0] != '['
		}
	}

	for _, name := range []string{"id", "version", "createdAt", "updatedAt"} {
		delete(short, name)
	}

	add := func(name string) {
		if short[name] {
			d.Columns = append(d.Columns, name)
			delete(short, name)
		}
	}
	for _, f := range d.Aggregate.Filters {
		add(f.Name)
		if stem, ok := strings.CutSuffix(f.Name, "From"); ok { // placedFrom filters by placedAt
			add(stem + "At")
		}
	}

	for _, name := range slices.Sorted(maps.Keys(short)) {
		add(name)
	}

	d.Columns = append(d.Columns[:min(len(d.Columns), maxColumns)], "updatedAt")
}

// amountOf returns a value as money, if it is an amount with a currency.
func amountOf(value json.RawMessage) (m money, ok bool) {
	return m, len(value) > 0 && value[0] == '{' && json.Unmarshal(value, &m) == nil && m.Amount != "" &&
		m.Currency != ""
}

// cellOf formats the value of a field.
func cellOf(name string, value json.RawMessage) cell {
	if m, ok := amountOf(value); ok {
		return cell{Text: m.String(), Number: true}
	}

	var text string
	switch {
	case len(value) == 0 || string(value) == "null":
		return cell{}
	case json.Unmarshal(value, &text) == nil:
		return cell{Text: text, At: timeOf(text), Status: name == "status" && text != ""}
	case value[0] == '-' || value[0] >= '0' && value[0] <= '9':
		return cell{Text: grouped(plainNumber(string(value))), Number: true}
	}

	return cell{Text: string(value)}
}
