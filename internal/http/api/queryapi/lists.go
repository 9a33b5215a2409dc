package queryapi

import (
	"bytes"
	"encoding/json"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// StateList is a page of streams' states.
type StateList struct {
	Items  []json.RawMessage  `json:"items" nullable:"false"`
	Total  *int               `json:"total,omitempty" doc:"Number of matches on all pages, up to 1000; only on the first page."`
	More   bool               `json:"more,omitempty" doc:"True if there are more than total."`
	Facets map[string][]Facet `json:"facets,omitempty" doc:"The most frequent values of each requested facet; only on the first page."`
	// Highlights are by the stream's ID and the name of the text.
	Highlights map[string]map[string][]string `json:"highlights,omitempty" doc:"By item and field, the passages in which words were found, as HTML: matches are in <em>, everything else is escaped."`
	Cursor     string                         `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// GetRow is GET /v1/{aggregates}/{id}.
func (h *Handler) GetRow(c *apicore.Call, l queryservice.List) error {
	req, err := apicore.QueryRequest(c)
	if err != nil {
		return err
	}

	row, err := h.service.Row(c.Request.Context(), req, l, c.Stream)
	if err != nil {
		return err
	}

	c.NoStore = l.Type.Tenanted
	return c.WriteTagged(apicore.VersionTag(row.Version), listItem(l, row))
}

// ListRows is GET /v1/{aggregates}.
func (h *Handler) ListRows(c *apicore.Call, l queryservice.List) error {
	q := queryservice.ListQuery{
		Where:  readConditions(l, c.Params),
		Sort:   c.Params.Text("sort"),
		Limit:  c.Params.Limit(),
		Cursor: c.Params.Text("cursor"),
		Facets: c.Params.ManyOf("facets", l.FacetNames()...),
		Search: c.Params.Text("q"),
		Count:  true,
	}
	if err := c.Params.Err(); err != nil {
		return err
	}

	req, err := apicore.QueryRequest(c)
	if err != nil {
		return err
	}

	rows, err := h.service.Rows(c.Request.Context(), req, l, q)
	if err != nil {
		return err
	}

	list := StateList{Items: make([]json.RawMessage, 0, len(rows.Items)), Cursor: rows.Cursor}
	if c.Params.Values.Get("cursor") == "" {
		list.Total = &rows.Total
		list.More = rows.More
		list.Facets = facetsOf(rows.Facets)
	}

	for _, s := range rows.Items {
		list.Items = append(list.Items, listItem(l, s))
		if len(s.Highlights) > 0 {
			if list.Highlights == nil {
				list.Highlights = map[string]map[string][]string{}
			}

			list.Highlights[s.ID] = s.Highlights
		}
	}

	return c.WriteTagged("", list)
}

func facetsOf(found map[string][]readstore.Facet) map[string][]Facet {
	if len(found) == 0 {
		return nil
	}

	out := map[string][]Facet{}
	for name, counts := range found {
		out[name] = make([]Facet, 0, len(counts))
		for _, f := range counts {
			out[name] = append(out[name], Facet{Value: f.Value, Count: f.Count})
		}
	}

	return out
}

// listItem renders a state as everywhere else, with the times of its first and latest event unless it has fields of the
// same names.
func listItem(l queryservice.List, s readstore.State) json.RawMessage {
	body := bytes.TrimPrefix(s.JSON, []byte("{"))
	for _, t := range []struct{ name, value string }{
		{listing.UpdatedAt, apicore.FormatTime(s.Updated)},
		{listing.CreatedAt, apicore.FormatTime(s.Created)},
	} {
		if l.Has(t.name) {
			continue
		}

		comma := ","
		if len(body) < 2 {
			comma = ""
		}

		body = append([]byte(`"`+t.name+`":"`+t.value+`"`+comma), body...)
	}

	return apicore.WithIdentity(event.StreamID(s.ID), s.Version, append([]byte("{"), body...))
}

// Facet is a value and the number of streams that have it.
type Facet struct {
	Value string `json:"value"`
	Count int64  `json:"count"`
}
