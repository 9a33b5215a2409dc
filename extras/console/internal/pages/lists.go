package pages

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// listData is the data of a list's page.
type listData struct {
	Title     string
	Aggregate *aggregate
	Problem   *api.Problem // set if the value of a filter is invalid
	table
	selection
	// Download is the address of a file with all selected rows.
	Download string
	Pager    pager
	Delay    *delay
	listResponse
}

// listResponse is the API's response. Only the first page contains a total and facets.
type listResponse struct {
	Items                        []json.RawMessage
	Total                        *int64
	More                         bool
	Bounded, Filling, Incomplete bool
	Facets                       map[string][]api.Facet
	Cursor                       string
}

// money is an amount as the API writes it.
type money struct{ Amount, Currency string }

func (m money) String() string { return groupDigits(m.Amount) + " " + m.Currency }

// table is an HTML table: the names of its columns, and its rows.
type table struct {
	Columns []string
	Rows    []tableRow
}

// tableRow is a row of a table. ID is the ID of the row's stream, or empty if the row is not a stream.
type tableRow struct {
	ID    string
	Cells []cell
}

// Number reports whether the column with index i contains a number.
func (t *table) Number(i int) bool {
	return slices.ContainsFunc(t.Rows, func(r tableRow) bool { return r.Cells[i].Number })
}

// cell is a value in a table.
type cell struct {
	Text string
	// At is set if the value is a time.
	At time.Time
	// Number is set for numbers and amounts of money, which are aligned to the right.
	Number bool
	// Status is true for the value of a field named "status".
	Status bool
	// Tree is set for an object or an array in the result of a query.
	Tree []line
}

// With returns the address of the list with another value for one of its filters. An empty value removes the filter.
func (d *listData) With(name, value string) string {
	q := maps.Clone(d.Values)
	q.Set(name, value)
	if value == "" || d.Values.Get(name) == value { // the same value again removes it, too
		q.Del(name)
	}

	return pageAddress(d.path(), q)
}

func (d *listData) path() string { return "/lists/" + url.PathEscape(d.Aggregate.Name) }

// HasSearch reports whether the list has a full-text search.
func (a *aggregate) HasSearch() bool {
	return slices.ContainsFunc(a.Filters, func(f filter) bool { return f.Name == "q" })
}

func newList(a *aggregate) *listData {
	return &listData{Title: capitalize(a.Plural), Aggregate: a, selection: selection{Values: url.Values{}}}
}

// capitalize converts the first letter of a name to upper case.
func capitalize(name string) string { return strings.ToUpper(name[:1]) + name[1:] }

// buildRows converts the items of the response to table rows.
func (d *listData) buildRows() {
	items := make([]map[string]json.RawMessage, len(d.Items))
	for i, item := range d.Items {
		_ = json.Unmarshal(d.Aggregate.stateWithZeros(item), &items[i]) // an item is always an object
	}

	d.Columns = d.Aggregate.columns(items)
	for _, item := range items {
		row := tableRow{ID: cellOf("id", item["id"]).Text}
		for _, name := range d.Columns {
			row.Cells = append(row.Cells, cellOf(name, item[name]))
		}

		d.Rows = append(d.Rows, row)
	}
}

// list shows the streams of an aggregate. The filters come from the OpenAPI document.
func (c *call) list() error {
	known, err := c.loadCatalog()
	if err != nil {
		return err
	}

	agg := known.findAggregate(c.r.PathValue("aggregate"))
	if agg == nil || !agg.HasList {
		return notFound("This list does not exist.")
	}

	data := newList(agg)
	data.selection = c.selectionOf(agg.Filters)
	data.Delay = c.delayOf(agg.Plural)
	query := c.pageQuery(data.Values)
	if c.cursor() == "" && len(agg.Facets) > 0 {
		query.Set("facets", strings.Join(agg.Facets, ","))
	}

	if err = data.convertTimeFilters(query, c.zone); err == nil {
		data.Download = downloadAddress("/v1/"+agg.Plural, query)
		err = c.get("/v1/"+agg.Plural+"?"+query.Encode(), &data.listResponse)
	}

	result := page{Title: data.Title, Active: agg.Plural, Data: data}
	if errors.As(err, &data.Problem) && data.Problem.Status == http.StatusBadRequest {
		result.Status, err = data.Problem.Status, nil
	}
	if err != nil {
		return err
	}

	data.buildRows()
	data.Pager = c.pagerOf(data.path(), data.Values, data.Cursor)
	return c.render("list", result)
}

// amountOf returns a value as money, if it is an amount with a currency.
func amountOf(value json.RawMessage) (m money, ok bool) {
	if len(value) == 0 || value[0] != '{' || json.Unmarshal(value, &m) != nil {
		return m, false
	}

	return m, m.Amount != "" && m.Currency != ""
}

// cellOf formats the value of a field.
func cellOf(name string, value json.RawMessage) cell {
	if m, ok := amountOf(value); ok {
		return cell{Text: m.String(), Number: true}
	}

	if typed, ok := dateOrDecimalCell(gjson.ParseBytes(value)); ok {
		return typed
	}

	var text string
	switch {
	case len(value) == 0 || string(value) == "null":
		return cell{}
	case json.Unmarshal(value, &text) == nil:
		return cell{Text: text, At: timeOf(text), Status: name == "status" && text != ""}
	case value[0] == '-' || (value[0] >= '0' && value[0] <= '9'): // a JSON number
		return cell{Text: groupDigits(plainNumber(string(value))), Number: true}
	}

	return cell{Text: string(value)}
}

// dateOrDecimalCell formats a value that has the form of a google.type.Date or a google.type.Decimal.
func dateOrDecimalCell(value gjson.Result) (formatted cell, ok bool) {
	if !value.IsObject() {
		return cell{}, false
	}

	members := value.Map()
	if number := members["value"].Str; len(members) == 1 && listing.IsDecimal(number) {
		return cell{Text: groupDigits(number), Number: true}, true
	}

	year := members["year"].Int()
	month := members["month"].Int()
	day := members["day"].Int()
	if len(members) == 3 && min(year, month, day) > 0 {
		return cell{Text: fmt.Sprintf("%04d-%02d-%02d", year, month, day)}, true
	}

	return cell{}, false
}
