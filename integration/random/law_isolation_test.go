//go:build integration || full

package random_test

import (
	"bytes"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// checkIsolation searches a response for the refs and the names of other tenants, which contain the tenant. Accounts
// and people have the same IDs in all tenants.
func checkIsolation(req request, resp harness.Response) error {
	for _, other := range bank.Tenants {
		hasData := bytes.Contains(resp.Body, []byte(other+"-")) || bytes.Contains(resp.Body, []byte(namePrefix+other))
		if other != req.tenant && hasData {
			return lawIsolation.violated("the request %+v got data of %s: %v", req, other, resp)
		}
	}

	return nil
}
