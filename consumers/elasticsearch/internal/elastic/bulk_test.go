package elastic

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyDocumentsPassThroughTheDefaultPipeline(t *testing.T) {
	for _, c := range []struct {
		status           int
		errorType, cause string
		mayBeInvalid     bool
	}{
		{400, "illegal_argument_exception", "field [name] not present as part of path [name]", true},
		{500, "fail_processor_exception", "no name", true},
		{400, "illegal_argument_exception", "pipeline with id [names] does not exist", false},
	} {
		client := clientOf(t, func(w http.ResponseWriter, r *http.Request) {
			var items []string
			for lines := bufio.NewScanner(r.Body); lines.Scan(); lines.Scan() {
				item := `{"index":{"status":201}}`
				if !strings.Contains(lines.Text(), `"pipeline":"_none"`) {
					item = fmt.Sprintf(`{"index":{"status":%d,"error":{"type":%q,"reason":%q}}}`,
						c.status, c.errorType, c.cause)
				}

				items = append(items, item)
			}

			fmt.Fprintf(w, `{"errors":true,"items":[%s]}`, strings.Join(items, ","))
		})

		var bulk Bulk
		bulk.Add("deleted", 1, []byte(Tombstone))
		bulk.Add("document", 1, []byte(`{}`))
		bulk.Add("rejected", 1, []byte(Rejected))
		failures, err := bulk.Send(t.Context(), client, "orders")
		require.NoError(t, err)
		require.Len(t, failures, 1)
		assert.Equal(t, "document", failures[0].ID)
		assert.Equal(t, c.mayBeInvalid, failures[0].MayBeInvalid(), c.cause)
	}
}
