package httpapi

import (
	"slices"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// getRow is GET /v1/{aggregates}/{id}.
func (h *Handler) getRow(call *api.Call, list service.List) error {
	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	row, err := h.service.Row(call.Request.Context(), req, list, call.Stream)
	if err != nil {
		return err
	}

	call.NoStore = list.Type.Tenanted
	return call.WriteEncoded(api.VersionTag(row.Version), append(appendItem(nil, list, row), '\n'))
}

// listRows is GET /v1/{aggregates}. filters is the result of filtersOf for the list.
func (h *Handler) listRows(call *api.Call, list service.List, filters []filterParam) error {
	listQuery := reads.ListQuery{
		Where:  readConditions(filters, call.Params),
		Sort:   call.Params.Text("sort"),
		Limit:  call.Params.Limit(),
		Cursor: call.Params.Cursor(),
		Facets: call.Params.ManyOf("facets", list.FacetNames()...),
		Search: call.Params.Text("q"),
		Count:  true,
	}

	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	if isDownload(call) {
		return h.downloadList(call, req, list, listQuery)
	}

	rows, err := h.service.Rows(call.Request.Context(), req, list, listQuery)
	if err != nil {
		return err
	}

	page := api.StateList{
		Cursor: rows.Cursor, Bounded: rows.Bounded, Incomplete: rows.Incomplete, Filling: rows.Filling,
	}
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

// downloadList responds with all rows as CSV. The columns are the members of an item in JSON.
func (h *Handler) downloadList(call *api.Call, req reads.Request, list service.List, listQuery reads.ListQuery) error {
	columns := listing.ColumnsOf(list.View())
	times := slices.DeleteFunc([]string{listing.CreatedAt, listing.UpdatedAt}, list.HasField)
	return h.downloadPages(call, list.Type.Plural, func(file *csvFile) error {
		if err := file.add(slices.Concat([]string{"id", "version"}, columnNames(columns), times)); err != nil {
			return err
		}

		return h.service.EachRow(call.Request.Context(), req, list, listQuery, func(row readstore.State) error {
			cells := []string{row.ID, strconv.FormatInt(int64(row.Version), 10)}
			cells = appendCells(cells, columns, gjson.ParseBytes(row.JSON))
			if slices.Contains(times, listing.CreatedAt) {
				cells = append(cells, timeCell(api.FormatTime(row.Created)))
			}
			if slices.Contains(times, listing.UpdatedAt) {
				cells = append(cells, timeCell(api.FormatTime(row.Updated)))
			}

			return file.add(cells)
		})
	})
}

// facetsOf converts the facets of a query result into the form of the API. It returns nil if there are none.
func facetsOf(found map[string][]readstore.Facet) map[string][]api.Facet {
	if len(found) == 0 {
		return nil
	}

	out := map[string][]api.Facet{}
	for name, counts := range found {
		out[name] = make([]api.Facet, 0, len(counts))
		for _, f := range counts {
			out[name] = append(out[name], api.Facet{Value: f.Value, Count: f.Count})
		}
	}

	return out
}
