package operatorapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// loopback passes the requests of a client to a handler.
type loopback struct{ http.Handler }

func (l loopback) Exchange(ctx context.Context, method, target string, body, result any) error {
	encoded, err := json.Marshal(body)
	if err != nil {
		return err
	}

	w := httptest.NewRecorder()
	l.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, target, bytes.NewReader(encoded)))
	if w.Code != http.StatusOK {
		return errors.New(w.Body.String())
	}

	return json.Unmarshal(w.Body.Bytes(), result)
}

// withoutCache is a Service that can do nothing.
type withoutCache struct{ Service }

func (withoutCache) ClearCache() {}

// assertArrives checks that the method of a verb gets exactly the request that a client has sent.
func assertArrives[Request, Response any](t *testing.T, verb Verb[Request, Response], sent Request) {
	t.Helper()
	var received []Request
	verb.do = func(_ Service, _ context.Context, request Request) (response Response, _ error) {
		received = append(received, request)
		return response, nil
	}
	log := slog.New(slog.DiscardHandler)
	server := api.NewServer(api.Config{Logger: log}, access.NewGuard(access.Config{Logger: log}))
	serve := func(call *api.Call) error { return verb.serve(withoutCache{}, call) }
	require.NoError(t, server.Add(api.Route{Endpoint: verb.Endpoint, Handle: serve}))

	_, err := verb.Call(t.Context(), loopback{server}, sent)
	require.NoError(t, err, verb.Path)
	assert.Equal(t, []Request{sent}, received, verb.Path)
}

func TestRequestsArriveUnchanged(t *testing.T) {
	const awkward = "a/b c&d=e+ü%"
	from := time.Date(2026, 1, 31, 12, 0, 0, 123456000, time.UTC)
	before := from.Add(time.Hour)

	assertArrives(t, Status, None{})
	assertArrives(t, ListConsumers, operator.ListRequest{})
	assertArrives(t, ListConsumers, operator.ListRequest{Consumer: "c", Aggregate: "order", Stream: "acme/o-1"})
	assertArrives(t, Pause, operator.PauseRequest{Consumer: awkward, Reason: awkward})
	assertArrives(t, Resume, operator.ResumeRequest{Consumer: "c"})
	assertArrives(t, Forget, operator.ForgetRequest{Consumer: "c", Yes: true})
	assertArrives(t, Seek, operator.SeekRequest{
		Consumer: "c", To: strings.Repeat("0=17,", 500), All: true, Yes: true, RepeatRejected: "r",
		Confirm: strings.Repeat("-17", 500),
	})
	assertArrives(t, DropVersion, operator.VersionRequest{Projection: "orders", Version: 3})
	assertArrives(t, GetJob, "mails:a")
	assertArrives(t, ListJobs, jobs.ListRequest{
		IDs: []jobs.ID{"a", "b"}, Consumer: "c", States: []jobs.State{jobs.Dead, jobs.Blocked}, Tenant: "acme",
		Stream: "order/o-1", Error: awkward, From: from, Before: before, Limit: 7, Cursor: "next",
	})
	assertArrives(t, ListFinishedJobs, jobs.FinishedRequest{
		ID: "a", Consumer: "c", Tenant: "acme", Stream: "order/o-1", From: from, Before: before,
		Limit: 7, Cursor: "next",
	})
	assertArrives(t, ListActions, jobs.ActionsRequest{Consumer: "c", Stream: "order/o-1", Limit: 7, Cursor: "next"})
	assertArrives(t, DropJobs, jobs.ChangeRequest{Jobs: []jobs.Ref{{ID: "a"}}, Reason: awkward})
}

func TestEveryMethodOfAdminHasAVerb(t *testing.T) {
	const status = 1
	assert.Len(t, Endpoints(), reflect.TypeFor[operator.Admin]().NumMethod()+status)
}
