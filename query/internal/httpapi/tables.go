package httpapi

import (
	"encoding/json"
	"net/http"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// TableEndpoint returns the endpoint of a table.
func TableEndpoint(table *listing.Table) api.Endpoint {
	var params []api.Param
	for _, filter := range filtersOf(table.Fields) {
		params = append(params, filter.describe())
	}

	defaultOrder := "the key"
	if table.DefaultSort != "" {
		defaultOrder = table.DefaultSort
	}

	params = append(params, sortParam(table.Sorts(), defaultOrder), api.LimitParam, api.CursorParam)
	return api.Endpoint{
		Method: http.MethodGet, Path: table.Path(), Kind: api.Query, Live: true, Download: true,
		Permission: api.ByHandler, Params: params,
		ID: "table_" + table.Name, Tag: api.TagOfPath(table.Path()), Summary: "List the rows of " + table.Name,
		Responses: api.Returns[api.RowList](), Table: table,
	}
}

// listTableRows is GET /v1/{table}. filters is the result of filtersOf for the table.
func (h *Handler) listTableRows(call *api.Call, table service.Table, filters []filterParam) error {
	filter := readstore.TableFilter{
		Where:  readConditions(filters, call.Params),
		Sort:   call.Params.Text("sort"),
		Limit:  call.Params.Limit(),
		Cursor: call.Params.Cursor(),
		Count:  true,
	}
	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	ctx := call.Request.Context()
	if isDownload(call) {
		return h.downloadPages(call, table.Name, func(file *csvFile) error {
			if err := file.add(columnNames(table.Fields)); err != nil {
				return err
			}

			return h.service.EachTableRow(ctx, req, table, filter, func(message []byte) error {
				row, err := codec.JSONOf(table.Row, message)
				if err != nil {
					return err
				}

				return file.add(appendCells(nil, table.Fields, gjson.ParseBytes(row)))
			})
		})
	}

	found, err := h.service.TableRows(ctx, req, table, filter)
	if err != nil {
		return err
	}

	page := api.RowList{Items: make([]json.RawMessage, len(found.Items)), Cursor: found.Cursor}
	if filter.Cursor == "" {
		page.Total, page.More = &found.Total, found.More
	}

	for i, row := range found.Items {
		page.Filling = row.OtherRelease
		if page.Items[i], err = codec.JSONOf(table.Row, row.Message); err != nil {
			return err
		}
	}

	return call.WriteTagged("", page)
}
