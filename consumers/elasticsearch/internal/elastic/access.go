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

// CheckAccess verifies that the server responds and lets the client search its indexes. If needsWrite is true, the
// client must also be allowed to create and fill them. CheckAccess changes nothing. Only Elasticsearch reports the
// privileges of a user. For other servers, CheckAccess only verifies that the client can list the indexes.
func (c *Client) CheckAccess(ctx context.Context, needsWrite bool) error {
	privileges := []string{"read", "view_index_metadata"}
	if needsWrite {
		privileges = []string{"read", "write", "manage"}
	}

	needed := object{"names": []string{c.Name("*")}, "privileges": privileges}
	body, err := json.Marshal(object{"index": []object{needed}})
	if err != nil {
		return err
	}

	var response struct {
		Has *bool `json:"has_all_requested"`
	}
	privilegesErr := c.Do(ctx, esapi.SecurityHasPrivilegesRequest{Body: bytes.NewReader(body)}, &response)
	lacksPrivileges := privilegesErr == nil && response.Has != nil && !*response.Has
	// Listing the indexes also works on servers that do not report privileges.
	_, err = c.List(ctx, "")
	if lacksPrivileges || IsStatus(err, http.StatusForbidden) {
		role, _ := json.Marshal(object{"indices": []object{needed}}) // cannot fail: needed was marshaled above
		return fmt.Errorf("%w: the user at %s lacks privileges; it needs this role:\n%s",
			event.ErrConfig, c.server, role)
	}

	return err
}
