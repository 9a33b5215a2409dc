package queryapi

import (
	"encoding/json"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// StateList is a page of a list.
type StateList struct {
	Items   []json.RawMessage  `json:"items" nullable:"false"`
	Total   *int               `json:"total,omitempty" doc:"Number of matches on all pages, up to 1000; only on the first page."`
	More    bool               `json:"more,omitempty" doc:"True if there are more matches than total."`
	Facets  map[string][]Facet `json:"facets,omitempty" doc:"The most frequent values of each requested facet; only on the first page."`
	Bounded bool               `json:"bounded,omitempty" doc:"True if facets and relevance cover only 10000 of the matches."`
	Filling bool               `json:"filling,omitempty" doc:"True if the list is still being filled, so that items may be missing or old."`
	// Highlights is keyed by the stream's ID, and then by the name of the text field.
	Highlights map[string]map[string][]string `json:"highlights,omitempty" doc:"The passages that contain the search words, by item and field, as HTML. Matches are in <em>, and everything else is escaped."`
	Cursor     string                         `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// GetRow is GET /v1/{aggregates}/{id}.
func (h *Handler) GetRow(call *apicore.Call, list queryservice.List) error {
	req, err := apicore.QueryRequest(call)
	if err != nil {
		return err
	}

	row, err := h.service.Row(call.Request.Context(), req, list, call.Stream)
	if err != nil {
		return err
	}

	call.NoStore = list.Type.Tenanted
	return call.WriteEncoded(apicore.VersionTag(row.Version), append(appendItem(nil, list, row), '\n'))
}

// ListRows is GET /v1/{aggregates}.
func (h *Handler) ListRows(call *apicore.Call, list queryservice.List) error {
	listQuery := queryservice.ListQuery{
		Where:  readConditions(list, call.Params),
		Sort:   call.Params.Text("sort"),
		Limit:  call.Params.Limit(),
		Cursor: call.Params.Text("cursor"),
		Facets: call.Params.ManyOf("facets", list.FacetNames()...),
		Search: call.Params.Text("q"),
		Count:  true,
	}

	req, err := apicore.QueryRequest(call)
	if err != nil {
		return err
	}

	rows, err := h.service.Rows(call.Request.Context(), req, list, listQuery)
	if err != nil {
		return err
	}

	page := StateList{Cursor: rows.Cursor, Bounded: rows.Bounded, Filling: rows.Filling}
	// Only the first page contains the total and the facets.
	if call.Params.Values.Get("cursor") == "" {
		page.Total = &rows.Total
		page.More = rows.More
		page.Facets = facetsOf(rows.Facets)
	}

	for _, row := range rows.Items {
		if len(row.Highlights) > 0 {
			if page.Highlights == nil {
				page.Highlights = map[string]map[string][]string{}
			}

			page.Highlights[row.ID] = row.Highlights
		}
	}

	encoded, err := encodePage(list, page, rows.Items)
	if err != nil {
		return err
	}

	return call.WriteEncoded("", encoded)
}

// facetsOf converts the facets of a query result into the form of the API. It returns nil if there are none.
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

// Facet is one value of a field, with the number of matching streams that have this value.
type Facet struct {
	Value string `json:"value"`
	Count int64  `json:"count"`
}
