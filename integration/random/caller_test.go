//go:build integration || full

package random_test

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"path"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// attemptTimeout is how long a caller waits for a process that may be frozen.
const attemptTimeout = 6 * time.Second

// request is a request of a tenant's user.
type request struct {
	tenant, method, path, body string
	headers                    []string
	// user is empty for the tenant's admin.
	user string
	// timeout replaces attemptTimeout, unless it is zero.
	timeout time.Duration
}

// attempt sends a request once, and checks that the response has nothing of another tenant.
func (r *run) attempt(p *process, req request) (harness.Response, error) {
	ctx, cancel := context.WithTimeout(r.ctx, cmp.Or(req.timeout, attemptTimeout))
	defer cancel()
	headers := append([]string{"Authorization: Bearer " + path.Join(req.tenant, req.user)}, req.headers...)
	resp, err := harness.Request(ctx, req.method, p.api+req.path, req.body, headers...)
	if violation := checkIsolation(req, resp); violation != nil {
		r.abort(violation)
	}

	return resp, err
}

// insist repeats a request until it gets a definite response, or the run ends. It uses the processes in turn, like a
// load balancer without health checks. It returns the number of attempts, or 0 if there is no response.
func (r *run) insist(firstProcess int, req request) (resp harness.Response, attempts int) {
	for attempts = 1; ; attempts++ {
		resp, err := r.attempt(r.processes[(firstProcess+attempts-1)%processCount], req)
		if err == nil && (isDefinite(resp) || r.outlastsCaller(resp, attempts)) {
			return resp, attempts
		}
		if !r.backOff(attempts) {
			return harness.Response{}, 0
		}
	}
}

// outlastsCaller reports whether a caller gives up on a command for which the processor's release is too old. After a
// rollback, that lasts until the operator rolls forward, which can be at the end of the run.
func (r *run) outlastsCaller(resp harness.Response, attempts int) bool {
	const patience = 4
	isFromProcessor := bytes.Contains(resp.Body, []byte(`"outcome":"invalid"`))
	isMismatch := resp.Status == http.StatusServiceUnavailable && isFromProcessor
	return isMismatch && attempts >= patience && hasRolledBack(r.journal.read())
}

// backOff pauses after a failed attempt, and reports whether the run continues.
func (r *run) backOff(attempts int) bool {
	return backoff.Wait(r.ctx, 200*time.Millisecond, 5*time.Second, attempts) == nil
}

func isDefinite(resp harness.Response) bool {
	switch resp.Status {
	case http.StatusAccepted, http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return false
	default:
		return true
	}
}
