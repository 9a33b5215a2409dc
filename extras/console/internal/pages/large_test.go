package pages_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A parser that allocates for each token, or parses each nested value again, exceeds these limits several times.
func TestALargeStateTakesFewAllocationsForEachItem(t *testing.T) {
	const items = 10_000
	orderWith := func(lines int) string {
		var text strings.Builder
		for i := range lines {
			fmt.Fprintf(&text, `,{"sku":"s-%d","quantity":2,"price":{"amount":"1.50","currency":"EUR"}}`, i)
		}

		return fmt.Sprintf(`{"id":"o-1","version":2,"status":"paid","lines":[%s]}`, text.String()[1:])
	}

	b := newFixture(t)
	b.login()
	b.stream("a note")
	b.api.responses["/v1/orders/o-1/state"] = `{"version":2,"state":` + orderWith(items) + `}`
	b.api.responses["/v1/orders/o-1/state?version=1"] = `{"version":1,"state":` + orderWith(items-1) + `}`
	b.api.responses["/v1/orders"] = `{"items":[` + orderWith(items) + `]}`

	for path, limit := range map[string]float64{"/console/streams/order/o-1": 60, "/console/lists/order": 2} {
		allocations := testing.AllocsPerRun(1, func() { require.Equal(t, http.StatusOK, b.get(path).status) })
		assert.Less(t, allocations/items, limit, path)
	}
}
