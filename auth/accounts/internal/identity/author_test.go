//go:build integration || full

package identity_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// recorder writes a line for each action.
type recorder struct {
	logBuffer
	err error
}

func (r *recorder) Record(ctx context.Context, action jobs.Action) error {
	fmt.Fprintln(r, jobs.AuthorOf(ctx), action.Verb, action.Details)
	return r.err
}

func (r *recorder) Perform(ctx context.Context, action jobs.Action, change func() error) error {
	if err := r.Record(ctx, action); err != nil {
		return err
	}

	return change()
}

func TestOnlyALockTakesEffectWithoutItsRecord(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	f.recorded.err = event.ErrUnavailable
	post := func(action, body string) string {
		r := httptest.NewRequest(http.MethodPost, "/users/"+id+"/"+action, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set(jobs.AuthorHeader, "support")
		w := httptest.NewRecorder()
		f.services[0].Operator().ServeHTTP(w, r)
		assert.Equal(t, http.StatusServiceUnavailable, w.Code)
		return w.Body.String()
	}

	post("forget", "{}")
	c.get("/v1/me").expect(200, "")

	assert.Contains(t, post("lock", `{"reason":"stolen"}`), "The user is locked")
	c.get("/v1/me").expect(401, "unauthenticated")
}
