package httpapi

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// rowSource says where the response of a custom query has its rows.
type rowSource struct {
	// member is the index of the struct's field with the rows, or -1 if the response itself has them.
	member int
	// isMap is true if each entry of a map is a row, and isSingle if the response is the only row.
	isMap, isSingle bool
	row             reflect.Type
}

// rowSourceOf finds the rows in a response: a slice or a map, or the only slice in a struct. Any other response is one
// row. ok is false for a struct with several slices.
func rowSourceOf(response reflect.Type) (source rowSource, ok bool) {
	isSlice := func(t reflect.Type) bool { return t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8 }
	if response.Kind() == reflect.Pointer {
		response = response.Elem()
	}
	if isSlice(response) || response.Kind() == reflect.Map {
		return rowSource{member: -1, isMap: response.Kind() == reflect.Map, row: response.Elem()}, true
	}

	source = rowSource{member: -1, isSingle: true, row: response}
	if response.Kind() != reflect.Struct {
		return source, true
	}

	for field := range response.Fields() {
		if !field.IsExported() || field.Tag.Get("json") == "-" || !isSlice(field.Type) {
			continue
		}
		if !source.isSingle {
			return rowSource{}, false
		}

		source = rowSource{member: field.Index[0], row: field.Type.Elem()}
	}

	return source, true
}

// maxCustomColumns limits the columns, whose names can be the keys of a map.
const maxCustomColumns = 1000

// write writes the rows of a response. Their columns are those of an empty row, followed by those that it omits.
func (s rowSource) write(file *csvFile, response any) error {
	rows, err := s.rowsOf(response)
	if err != nil {
		return err
	}

	empty, err := s.emptyRow()
	if err != nil {
		return err
	}

	var columns []string
	place := map[string]int{}
	for _, row := range slices.Concat([]keyedRow{empty}, rows) {
		s.eachCell(row, func(name, _ string) {
			if _, isKnown := place[name]; !isKnown {
				place[name] = len(columns)
				columns = append(columns, name)
			}
		})
		if len(columns) > maxCustomColumns {
			detail := fmt.Sprintf("The rows have more than %d columns. Select less.", maxCustomColumns)
			return api.NewProblem(api.CodeQueryTooLarge, detail)
		}
	}

	if err := file.add(slices.Clone(columns)); err != nil {
		return err
	}

	for _, row := range rows {
		cells := make([]string, len(columns))
		s.eachCell(row, func(name, text string) { cells[place[name]] = text })
		if err := file.add(cells); err != nil {
			return err
		}
	}

	return nil
}

// keyedRow is the JSON of a row, and its key if it is the entry of a map.
type keyedRow struct {
	key   string
	value gjson.Result
}

func (s rowSource) rowsOf(response any) (rows []keyedRow, err error) {
	if s.member >= 0 {
		parent := reflect.Indirect(reflect.ValueOf(response))
		if !parent.IsValid() {
			return nil, nil
		}

		response = parent.Field(s.member).Interface()
	}

	encoded, err := api.Encode(response)
	all := gjson.ParseBytes(encoded)
	switch {
	case err != nil || all.Type == gjson.Null:
		return nil, err
	case s.isSingle:
		return []keyedRow{{value: all}}, nil
	}

	for key, value := range all.ForEach {
		rows = append(rows, keyedRow{key: key.Str, value: value})
	}

	return rows, nil
}

// emptyRow returns the zero value of a row, so that a download without rows has a header, too.
func (s rowSource) emptyRow() (keyedRow, error) {
	row := s.row
	if row.Kind() == reflect.Pointer {
		row = row.Elem()
	}

	encoded, err := api.Encode(reflect.New(row).Interface())
	return keyedRow{value: gjson.ParseBytes(encoded)}, err
}

// eachCell calls visit for the values of a row. The members of a nested object have names such as "total.amount", and
// an array is one cell with its JSON.
func (s rowSource) eachCell(row keyedRow, visit func(name, text string)) {
	if s.isMap {
		visit("(key)", row.key) // The parentheses distinguish it from a field of the values with the name "key".
	}

	var walk func(name string, value gjson.Result)
	walk = func(name string, value gjson.Result) {
		switch {
		case value.IsObject():
			for key, member := range value.ForEach {
				walk(strings.TrimPrefix(name+"."+key.Str, "."), member)
			}
		case name == "" && value.Type == gjson.Null:
		case name == "":
			walk("value", value)
		case value.Type == gjson.String, value.Type == gjson.Null:
			visit(name, value.Str)
		default:
			visit(name, strings.TrimSpace(value.Raw))
		}
	}
	walk("", row.value)
}
