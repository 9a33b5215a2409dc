package pages

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// queryData is the data of the page of a custom query.
type queryData struct {
	customQuery
	Problem *api.Problem // set if the value of a parameter is invalid
	Values  url.Values
	Results []*queryResult
	// IsInOtherZone is true if the user's other pages are not in UTC, as this page is.
	IsInOtherZone bool
	// Download is the address of the result as a file, if the query has one.
	Download string
}

// queryResult is a table that shows a query's response, or a part of it.
type queryResult struct {
	// Title is the name of the member that the table shows. It is empty if the page needs no heading for the table.
	Title string
	table
	// Charts show the numeric columns. There are charts only if each row has a date or a unique name.
	Charts []chart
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

	// The parameters are texts that only the query understands, and it has already grouped its rows by its own days.
	// Neither can be converted to the browser's zone.
	data.IsInOtherZone = c.zone != utc
	c.zone = utc

	var response []byte
	err = c.get(strings.TrimSuffix("/v1/"+data.Name+"?"+data.Values.Encode(), "?"), &response)
	result := page{Title: data.Name, Active: "home", Data: data}
	if errors.As(err, &data.Problem) && data.Problem.Status == http.StatusBadRequest {
		result.Status, err = data.Problem.Status, nil
		data.placeError()
	}
	if err != nil {
		return err
	}

	if data.HasDownload && data.Problem == nil {
		data.Download = downloadAddress("/v1/"+data.Name, data.Values)
	}

	data.Results = resultsOf(bytes.TrimSpace(response), data.ReturnsMap)
	return c.render("query", result)
}

// placeError removes the prefixes that wrapping has added to the error of a query's handler. If the rest begins with
// the name of a parameter, it becomes the error of that input.
func (d *queryData) placeError() {
	message := strings.TrimPrefix(d.Problem.Detail, "run the query /v1/"+d.Name+": ")
	for _, category := range []error{event.ErrMalformed, event.ErrInvalid} {
		message = strings.TrimPrefix(message, category.Error()+": ")
	}

	d.Problem.Detail = message
	name, reason, hasName := strings.Cut(message, ": ")
	if hasName && slices.ContainsFunc(d.Params, func(f filter) bool { return f.Name == name }) {
		d.Problem.Errors = append(d.Problem.Errors, event.FieldError{Field: name, Message: reason})
	}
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
			row.Cells = append(row.Cells, nestedCellOf(name, item[name]))
		}

		result.Rows = append(result.Rows, row)
	}

	result.shortenDates()
	result.addCharts(items)
	return result
}

// nestedCellOf is like cellOf, but shows an object or an array as a tree.
func nestedCellOf(name string, value json.RawMessage) cell {
	if typed, ok := dateOrDecimalCell(gjson.ParseBytes(value)); ok {
		return typed
	}

	if tree := parseTree(value); tree != nil && tree.Text == "" {
		return cell{Tree: plainLines(tree)}
	}

	return cellOf(name, value)
}

// shortenDates shows a column as dates if all its times are at midnight, as they are for groups of days or months.
func (d *queryResult) shortenDates() {
	for column := range d.Columns {
		hasTimeOfDay := func(row tableRow) bool {
			at := row.Cells[column].At
			return !at.Equal(at.Truncate(24 * time.Hour))
		}
		if slices.ContainsFunc(d.Rows, hasTimeOfDay) {
			continue
		}

		for _, row := range d.Rows {
			if at := row.Cells[column].At; !at.IsZero() {
				row.Cells[column] = cell{Text: at.Format(time.DateOnly)}
			}
		}
	}
}
