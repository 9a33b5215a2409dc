package server

import (
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"

	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
)

// identifyingFlags returns the flags on which the key of a row can depend, in a spelling that ignores their order and
// the letter case of columns. They are stored forever, so they contain no values of --set. columns and zone may be nil.
func (s *Source) identifyingFlags(columns *plan.Columns, zone *time.Location) []string {
	flags := []string{}
	add := func(name string, values ...string) {
		if value := strings.Join(values, ","); value != "" {
			flags = append(flags, "--"+name+"="+value)
		}
	}
	names := func(columns ...string) (keys []string) {
		for _, column := range columns {
			keys = append(keys, table.Key(column))
		}

		return keys
	}

	key := slices.Sorted(slices.Values(names(s.Key...)))
	add("key", key...)

	// A column of the key is read as a stream ID, a time, the value of a field, or text.
	addIfInKey := func(name, column, suffix string) {
		if slices.Contains(key, table.Key(column)) {
			add(name, table.Key(column)+suffix)
		}
	}
	if columns != nil {
		addIfInKey("stream", columns.Stream, "")
		addIfInKey("time", columns.Time, "")
		for _, column := range slices.SortedFunc(maps.Keys(s.Column), table.CompareNames) {
			addIfInKey("column", column, "="+s.Column[column])
		}

		for _, column := range slices.SortedFunc(slices.Values(s.Ignore), table.CompareNames) {
			addIfInKey("ignore", column, "")
		}
	}

	add("ids", s.IDs)
	add("header", names(s.Header...)...)
	add("decimal", s.Decimal)
	add("date-order", s.DateOrder)
	add("date-layout", s.DateLayout)
	add("null", slices.Sorted(slices.Values(s.Null))...)
	if zone != nil && zone != time.UTC {
		add("time-zone", zone.String())
	}
	if encoding, err := htmlindex.Get(s.Encoding); err == nil && encoding != unicode.UTF8 {
		name, _ := htmlindex.Name(encoding) // It knows all results of Get.
		add("encoding", name)
	}

	return flags
}
