package query_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestCombineFormatsValues(t *testing.T) {
	noon := time.Date(2026, 1, 31, 13, 0, 0, 0, time.FixedZone("CET", 3600))
	options, err := readoptions.Combine(query.Not(query.AllOf("tags", []string{"a", "b"}, 7, 1e21, true, noon)))
	if err != nil {
		t.Fatal(err)
	}

	filter := options.Filters[0]
	want := []string{"a", "b", "7", "1000000000000000000000", "true", "2026-01-31T12:00:00Z"}
	if !slices.Equal(filter.Values, want) {
		t.Errorf("the values are %q, want %q", filter.Values, want)
	}
	if filter.Operator != readoptions.OpAllOf || !filter.Negated {
		t.Errorf("the filter is %+v, want a negated AllOf", filter)
	}
}

func TestCombineRejectsInvalidOptions(t *testing.T) {
	for name, options := range map[string][]query.Option{
		"no values":              {query.In("tags")},
		"an empty slice":         {query.AllOf("tags", []string{})},
		"a negated empty slice":  {query.Not(query.In("tags", []string{}))},
		"Equal with two values":  {query.Equal("tags", []string{"a", "b"})},
		"an unsupported value":   {query.Equal("tags", struct{}{})},
		"nil":                    {query.Param("id", nil)},
		"version 0":              {query.AtVersion(0)},
		"the zero time":          {query.RecordedAt(time.Time{})},
		"two sort orders":        {query.Sort("id"), query.Sort("-id")},
		"a parameter set twice":  {query.Param("id", 1), query.Param("id", 2)},
		"a page without any row": {query.PageSize(0)},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := readoptions.Combine(options...); !errors.Is(err, event.ErrInvalid) {
				t.Errorf("the error is %v, want ErrInvalid", err)
			}
		})
	}
}
