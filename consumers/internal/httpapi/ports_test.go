package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// echoAdmin puts the request and its author into each response, so that equal responses prove equal requests.
type echoAdmin struct {
	fakeJobs
	// calls counts the calls of the methods below.
	calls int
}

func (e *echoAdmin) echo(ctx context.Context, request any) (string, error) {
	e.calls++
	return fmt.Sprintf("%+v by %s", request, jobs.AuthorOf(ctx)), e.err
}

func (e *echoAdmin) changed(ctx context.Context, request any) (operator.Changed, error) {
	text, err := e.echo(ctx, request)
	return operator.Changed{Consumer: text}, err
}

func (e *echoAdmin) List(ctx context.Context, request operator.ListRequest) (operator.ConsumerList, error) {
	text, err := e.echo(ctx, request.Consumer)
	return operator.ConsumerList{Items: []operator.ConsumerStatus{{Name: text, Problem: "iban"}}}, err
}

func (e *echoAdmin) Pause(ctx context.Context, request operator.PauseRequest) (operator.Changed, error) {
	return e.changed(ctx, request)
}

func (e *echoAdmin) Resume(ctx context.Context, request operator.ResumeRequest) (operator.Changed, error) {
	return e.changed(ctx, request)
}

func (e *echoAdmin) Forget(ctx context.Context, request operator.ForgetRequest) (operator.Changed, error) {
	return e.changed(ctx, request)
}

func (e *echoAdmin) Seek(ctx context.Context, request operator.SeekRequest) (operator.SeekPlan, error) {
	text, err := e.echo(ctx, request)
	rejected := &operator.Rejected{Count: 1, Commands: []operator.RejectedCommand{{Stream: "globex/order/o-1"}}}
	return operator.SeekPlan{Moves: []operator.Move{}, Notes: []string{text}, Rejected: rejected}, err
}

func (e *echoAdmin) ListVersions(ctx context.Context) (operator.VersionList, error) {
	text, err := e.echo(ctx, nil)
	version := operator.ProjectionVersion{Projection: text, State: operator.VersionActive}
	return operator.VersionList{Items: []operator.ProjectionVersion{version}}, err
}

func (e *echoAdmin) Size(ctx context.Context, request operator.VersionRequest) (operator.Size, error) {
	text, err := e.echo(ctx, request)
	return operator.Size{Index: text}, err
}

func (e *echoAdmin) CountRows(ctx context.Context, request operator.VersionRequest) (operator.RowCountList, error) {
	text, err := e.echo(ctx, request)
	return operator.RowCountList{Items: []operator.RowCount{{Table: text}}}, err
}

func (e *echoAdmin) version(
	ctx context.Context, verb string, request operator.VersionRequest,
) (operator.VersionResult, error) {
	text, err := e.echo(ctx, request)
	return operator.VersionResult{Projection: verb + " " + text}, err
}

func (e *echoAdmin) Rebuild(ctx context.Context, request operator.VersionRequest) (operator.VersionResult, error) {
	return e.version(ctx, "rebuild", request)
}

func (e *echoAdmin) RollBack(ctx context.Context, request operator.VersionRequest) (operator.VersionResult, error) {
	return e.version(ctx, "rollback", request)
}

func (e *echoAdmin) CancelRebuild(
	ctx context.Context, request operator.VersionRequest,
) (operator.VersionResult, error) {
	return e.version(ctx, "cancel", request)
}

func (e *echoAdmin) DropVersion(ctx context.Context, request operator.VersionRequest) (operator.VersionResult, error) {
	return e.version(ctx, "drop", request)
}

// operatorRequest is a request below operatorapi.Prefix, with the least that a caller of the public port needs for it.
type operatorRequest struct {
	method, path, body string
	permission         string
	// want is a part of the response.
	want string
}

// operatorRequests has valid requests.
var operatorRequests = []operatorRequest{
	{"GET", "", "", "read", `"problem":"iban"`},
	{"GET", "/consumers?consumer=mails", "", "read", "mails by on-call"},
	{"POST", "/mails/pause?reason=spam", "", "control", "{Consumer:mails Reason:spam} by on-call"},
	{"POST", "/mails/resume?yes=true", "", "control", "{Consumer:mails Yes:true}"},
	{"POST", "/mails/forget", "", "control", "{Consumer:mails Yes:false}"},
	{"POST", "/mails/seek?to=end&all=true", "", "control", "To:end All:true Yes:false"},
	{"GET", "/versions", "", "read", `"state":"active"`},
	{"POST", "/orders/rebuild", "", "repair", "rebuild {Projection:orders"},
	{"GET", "/orders/size", "", "read", "{Projection:orders"},
	{"GET", "/orders/row-counts", "", "repair", "{Projection:orders"},
	{"POST", "/orders/rollback", "", "control", "rollback {Projection:orders"},
	{"POST", "/orders/cancel-rebuild", "", "control", "cancel {Projection:orders"},
	{"POST", "/orders/drop-version?version=3", "", "control", "drop {Projection:orders Version:3}"},
	{"GET", "/jobs?consumer=record", "", "read", `"total":1`},
	{"GET", "/jobs/show?id=" + string(jobs.NewID("shared", "")), "", "read", "fraud"},
	{"GET", "/jobs/finished?consumer=shared", "", "read", `"stream":"c-1"`},
	{"GET", "/operations", "", "read", "fraud"},
	{"POST", "/jobs/retry", "{}", "repair", `"applied":6`},
	{"POST", "/jobs/drop", "{}", "control", `"applied":6`},
	{"POST", "/jobs/plan-redo", "{}", "control", "6 events"},
	{"POST", "/jobs/redo", "{}", "control", `"applied":6`},
}

// bothPorts serves one Admin on the public port and on the operations port.
type bothPorts struct {
	admin  *echoAdmin
	cfg    consumerserver.HTTPConfig
	public *apitest.Fixture
	ops    *ops.Server
}

func newBothPorts(t *testing.T) *bothPorts {
	p := &bothPorts{admin: &echoAdmin{}, ops: ops.New(ops.Config{Token: "secret"})}
	p.public = newJobsFixture(t, p.admin, func(c *apitest.Setup) {
		p.cfg = consumerserver.HTTPConfig{Admin: c.Admin, Monitor: c.Monitor, Aggregates: c.Aggregates}
	})
	require.NoError(t, consumerserver.MountOnOperationsPort(p.ops, p.cfg, slog.New(slog.DiscardHandler)))
	return p
}

// sameTrace gives all requests the same trace, because a problem contains its ID.
const sameTrace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func (p *bothPorts) onPublicPort(r operatorRequest, caller string, headers ...string) apitest.Reply {
	headers = append(headers, "Authorization", caller, jobs.AuthorHeader, "on-call", "Traceparent", sameTrace)
	return p.public.Do(r.method, operatorapi.Prefix+r.path, r.body, headers...)
}

func (p *bothPorts) onOperationsPort(r operatorRequest, token string, headers ...string) *httptest.ResponseRecorder {
	request := httptest.NewRequest(r.method, operatorapi.Prefix+r.path, strings.NewReader(r.body))
	headers = append(headers, "Authorization", "Bearer "+token, jobs.AuthorHeader, "on-call", "Traceparent", sameTrace)
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}

	recorder := httptest.NewRecorder()
	p.ops.ServeHTTP(recorder, request)
	return recorder
}

// assertSame sends a request with the operator's token to both ports.
func (p *bothPorts) assertSame(t *testing.T, r operatorRequest, status int, headers ...string) {
	t.Helper()
	public := p.onPublicPort(r, "token", headers...).Want(status)
	private := p.onOperationsPort(r, "secret", headers...)
	assert.Equal(t, status, private.Code, "%s %s", r.method, r.path)
	assert.Equal(t, public.Body, private.Body.String(), "%s %s", r.method, r.path)
	assert.Contains(t, public.Body, r.want, "%s %s", r.method, r.path)
}

func TestBothPortsServeTheSameAPI(t *testing.T) {
	t.Run("valid requests", func(t *testing.T) {
		p := newBothPorts(t)
		for _, r := range operatorRequests {
			p.assertSame(t, r, http.StatusOK)
		}
	})
	t.Run("the header selects a tenant", func(t *testing.T) {
		retry := operatorRequest{method: "POST", path: "/jobs/retry", body: "{}", want: `"applied":3`}
		newBothPorts(t).assertSame(t, retry, http.StatusOK, access.TenantHeader, "acme")
	})
	t.Run("wrong requests", func(t *testing.T) {
		p := newBothPorts(t)
		for r, status := range map[operatorRequest]int{
			{method: "GET", path: "/jobs?sate=dead", want: "no such parameter"}:               400,
			{method: "POST", path: "/mails/resume?yes=maybe", want: "true or false"}:          400,
			{method: "POST", path: "/orders/drop-version", want: "version"}:                   400,
			{method: "POST", path: "/jobs/drop", body: `{"all":true}`, want: "unknown field"}: 400,
			{method: "GET", path: "/mails/pause", want: "only POST"}:                          405,
		} {
			p.assertSame(t, r, status)
		}

		assert.Zero(t, p.admin.calls)
	})
	t.Run("failures", func(t *testing.T) {
		p := newBothPorts(t)
		for category, status := range map[error]int{
			event.ErrInvalid: 400, event.ErrNotFound: 404, event.ErrUnavailable: 503, errors.ErrUnsupported: 500,
		} {
			p.admin.err = fmt.Errorf("%w: the reason", category)
			p.assertSame(t, operatorRequest{method: "POST", path: "/mails/pause", want: "the reason"}, status)
			p.assertSame(t, operatorRequest{method: "GET", path: "/versions", want: "the reason"}, status)
		}
	})
}

// This test covers each new verb without a change.
func TestEveryVerbIsProtectedOnBothPorts(t *testing.T) {
	p := newBothPorts(t)
	for _, endpoint := range operatorapi.Endpoints() {
		path := strings.NewReplacer(operatorapi.Prefix, "", "{consumer}", "orders").Replace(endpoint.Path)
		r := operatorRequest{method: endpoint.Method, path: path}
		assert.Equal(t, http.StatusUnauthorized, p.onOperationsPort(r, "").Code, endpoint)
		assert.Equal(t, http.StatusUnauthorized, p.onOperationsPort(r, "guessed").Code, endpoint)
		assert.Equal(t, http.StatusUnauthorized, p.onPublicPort(r, "").Status, endpoint)
		assert.Equal(t, http.StatusForbidden, p.onPublicPort(r, "acme admin").Status, endpoint)
		if endpoint.Method == http.MethodPost {
			assert.Equal(t, http.StatusForbidden, p.onPublicPort(r, "auditor").Status, endpoint)
		}
	}

	assert.Zero(t, p.admin.calls)
}

func TestPublicPortNeedsAPermissionForEachRoute(t *testing.T) {
	p := newBothPorts(t)
	for _, r := range operatorRequests {
		for caller, isPermitted := range map[string]bool{
			"admin":         true,
			"auditor":       r.permission == "read",
			"repairer":      r.permission == "repair",
			"acme admin":    false,
			"acme operator": strings.HasPrefix(r.path, "/jobs"), // A policy grants this user all three actions.
		} {
			isDenied := p.onPublicPort(r, caller).Status == http.StatusForbidden
			assert.Equal(t, isPermitted, !isDenied, "%s: %s %s", caller, r.method, r.path)
		}

		p.onPublicPort(r, "").Want(http.StatusUnauthorized)
	}
}

func TestTheSizeOfAReadModelNeedsThePermissionToRepair(t *testing.T) {
	p := newBothPorts(t)
	size := operatorRequest{method: "GET", path: "/orders/size"}

	assert.JSONEq(t, `{}`, p.onPublicPort(size, "auditor").Want(http.StatusOK).Body)
	assert.Zero(t, p.admin.calls)
	assert.Contains(t, p.onPublicPort(size, "admin").Want(http.StatusOK).Body, "{Projection:orders")
}

func TestUsersSeeLessThanTheOperatorsToken(t *testing.T) {
	p := newBothPorts(t)
	assertHidden := func(r operatorRequest, status int) {
		assert.Contains(t, p.onPublicPort(r, "token").Want(status).Body, r.want)
		assert.NotContains(t, p.onPublicPort(r, "admin").Want(status).Body, r.want)
	}
	assertHidden(operatorRequest{method: "POST", path: "/mails/seek?to=start", want: "globex"}, http.StatusOK)

	p.admin.err = fmt.Errorf("%w: db.internal", event.ErrUnavailable)
	assertHidden(operatorRequest{method: "POST", path: "/mails/pause", want: "db.internal"}, 503)
	assertHidden(operatorRequest{method: "GET", path: "/versions", want: "db.internal"}, 503)
}
