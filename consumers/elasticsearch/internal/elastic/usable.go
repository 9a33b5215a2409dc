package elastic

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"github.com/cqrsflow/cqrsflow/event"
)

// CheckAccess returns an error unless the server answers and lets the client search its indexes, and with writes also
// create and fill them. It changes nothing. Only Elasticsearch tells a user their privileges; of others, it is only
// known whether they list the indexes.
func (c *Client) CheckAccess(ctx context.Context, writes bool) error {
	privileges := []string{"read", "view_index_metadata"}
	if writes {
		privileges = []string{"read", "write", "manage"}
	}

	needed := object{"names": []string{c.Name("*")}, "privileges": privileges}
	body, err := json.Marshal(object{"index": []object{needed}})
	if err != nil {
		return err
	}

	var answer struct {
		Has *bool `json:"has_all_requested"`
	}
	asked := c.Do(ctx, esapi.SecurityHasPrivilegesRequest{Body: bytes.NewReader(body)}, &answer)
	if _, err = c.List(ctx, ""); asked == nil && answer.Has != nil && !*answer.Has ||
		IsStatus(err, http.StatusForbidden) {
		role, _ := json.Marshal(object{"indices": []object{needed}}) // as above
		return fmt.Errorf("%w: the user at %s lacks privileges; ask for the role:\n%s", event.ErrConfig, c.server, role)
	}

	return err
}
