package httpapi

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/tidwall/pretty"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// itemOverhead is the most that appendItem adds to the ID and the state of a row, in bytes.
const itemOverhead = 128

// encodePage returns a page with the rows as its items. Package json would parse each state again, which takes longer
// than reading it from PostgreSQL.
func encodePage(list service.List, page api.StateList, rows []readstore.State) ([]byte, error) {
	page.Items = []json.RawMessage{}
	withoutItems, err := api.Encode(page)
	if err != nil {
		return nil, err
	}

	size := len(withoutItems)
	for _, row := range rows {
		size += len(row.ID) + len(row.JSON) + itemOverhead
	}

	const beforeItems = `{"items":[`
	encoded := append(make([]byte, 0, size), beforeItems...)
	for i, row := range rows {
		if i > 0 {
			encoded = append(encoded, ',')
		}

		encoded = appendItem(encoded, list, row)
	}

	return append(encoded, withoutItems[len(beforeItems):]...), nil
}

// appendItem appends a row in the same format as any other state. It adds the times of the stream's first and latest
// event, unless the state has fields with the same names.
func appendItem(dst []byte, list service.List, row readstore.State) []byte {
	dst = slices.Grow(dst, len(row.ID)+len(row.JSON)+itemOverhead)
	dst = append(dst, `{"id":"`...)
	dst = append(dst, row.ID...) // nothing in a stream ID needs escaping
	dst = append(dst, `","version":`...)
	dst = strconv.AppendInt(dst, int64(row.Version), 10)
	if !list.HasField(listing.CreatedAt) {
		dst = appendTime(dst, listing.CreatedAt, row.Created)
	}
	if !list.HasField(listing.UpdatedAt) {
		dst = appendTime(dst, listing.UpdatedAt, row.Updated)
	}

	fields := bytes.TrimPrefix(row.JSON, []byte("{"))
	if len(fields) > len("}") {
		dst = append(dst, ',')
	}

	start := len(dst)
	dst = append(dst, fields...)
	withoutSpaces := pretty.UglyInPlace(dst[start:])
	return dst[:start+len(withoutSpaces)]
}

func appendTime(dst []byte, name string, value time.Time) []byte {
	dst = append(dst, `,"`+name+`":"`...)
	dst = append(dst, api.FormatTime(value)...)
	return append(dst, '"')
}
