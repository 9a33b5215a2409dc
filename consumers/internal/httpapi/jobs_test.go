package httpapi_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// fakeJobs has one dropped job for each kind of visibility. The name of its consumer identifies it.
type fakeJobs struct {
	operator.Admin // nil, for the methods that these tests do not call
	author         jobs.Author
	err            error
}

var (
	jobSubjects = map[string]jobs.Subject{
		"acme":       {Log: "order", Stream: "acme/o-1"},
		"acmerecord": {Log: "order", Stream: "acme/o-2", Source: jobs.SourceRecords},
		"globex":     {Log: "order", Stream: "globex/o-1"},
		"shared":     {Log: "customer", Stream: "c-1"},
		"unserved":   {Log: "user", Stream: "u-1"},
		"record":     {Source: jobs.SourceRecords},
	}
	dropOfAll = jobs.Action{Verb: jobs.Drop, Author: jobs.Author{Principal: "user:ops"}, Reason: "fraud", Applied: 6}
)

func fakeJob(name string) jobs.Job {
	job := jobs.Job{Subject: jobSubjects[name], Consumer: name, State: jobs.Dropped, Key: "iban", Drop: &dropOfAll}
	job.ID = jobs.NewID(name, "")
	job.Source = cmp.Or(job.Source, jobs.SourceEvents)
	return job
}

func (*fakeJobs) Jobs(_ context.Context, request jobs.ListRequest) (jobs.Page, error) {
	page := jobs.Page{Items: []jobs.Job{}}
	for name := range jobSubjects {
		if job := fakeJob(name); request.Matcher()(job) {
			page.Items = append(page.Items, job)
			page.Total++
		}
	}

	return page, request.Check()
}

func (*fakeJobs) Job(_ context.Context, id jobs.ID) (jobs.Details, error) {
	details := jobs.Details{Operations: []jobs.Action{dropOfAll}}
	if name, isFinished := strings.CutPrefix(id.Consumer(), "finished"); isFinished {
		details.Finished = []jobs.Finished{fakeFinished(name)}
	} else if id.Consumer() != "done" {
		details.Job = new(fakeJob(id.Consumer()))
		details.Record = &jobs.Record{Topic: "bank", Key: []byte("k"), Value: []byte("v")}
	}

	return details, nil
}

func fakeFinished(name string) jobs.Finished {
	job := fakeJob(name)
	return jobs.Finished{ID: job.ID, Subject: job.Subject, Consumer: name, Attempts: 1}
}

// subscriberJobs are the keys of jobSubjects that can have been finished.
var subscriberJobs = []string{"acme", "globex", "shared", "unserved"}

func (*fakeJobs) FinishedJobs(_ context.Context, request jobs.FinishedRequest) (jobs.FinishedPage, error) {
	page := jobs.FinishedPage{Items: []jobs.Finished{}}
	visible := request.Visible
	for _, name := range subscriberJobs {
		address := jobSubjects[name].Address()
		hasType := visible.AllAggregates || slices.Contains(visible.Aggregates, address.Aggregate)
		hasTenant := visible.AllTenants || slices.Contains(visible.Tenants, address.Tenant)
		if hasType && hasTenant && cmp.Or(request.Consumer, name) == name {
			page.Items = append(page.Items, fakeFinished(name))
		}
	}

	return page, nil
}

func (*fakeJobs) Actions(context.Context, jobs.ActionsRequest) (jobs.ActionPage, error) {
	listed := dropOfAll
	listed.Streams = []string{"globex/order/o-1"}
	return jobs.ActionPage{Items: []jobs.Action{listed}}, nil
}

// change applies to all visible jobs.
func (f *fakeJobs) change(ctx context.Context, isVisible func(jobs.Subject) bool) (jobs.ChangeResult, error) {
	f.author = jobs.AuthorOf(ctx)
	page, err := f.Jobs(ctx, jobs.ListRequest{Filter: jobs.Filter{IsVisible: isVisible}})
	err = cmp.Or(err, f.err, jobs.Action{Author: f.author}.Check())
	return jobs.ChangeResult{Applied: page.Total, Skipped: []jobs.Skipped{}}, err
}

func (f *fakeJobs) RetryJobs(ctx context.Context, request jobs.ChangeRequest) (jobs.ChangeResult, error) {
	return f.change(ctx, request.IsVisible)
}

func (f *fakeJobs) DropJobs(ctx context.Context, request jobs.ChangeRequest) (jobs.ChangeResult, error) {
	return f.change(ctx, request.IsVisible)
}

func (f *fakeJobs) Redo(ctx context.Context, request jobs.RedoRequest) (jobs.ChangeResult, error) {
	return f.change(ctx, request.IsVisible)
}

func (f *fakeJobs) PlanRedo(ctx context.Context, selection jobs.RedoSelection) (jobs.RedoPlan, error) {
	result, err := f.change(ctx, selection.IsVisible)
	notes := []string{fmt.Sprint(result.Applied, " events")}
	return jobs.RedoPlan{Events: []jobs.Target{}, Skipped: []jobs.SkippedEvent{}, Notes: notes}, err
}

// newJobsFixture serves orders that belong to tenants. The header Authorization names one of the callers.
func newJobsFixture(t *testing.T, admin operator.Admin, changes ...func(*apitest.Setup)) *apitest.Fixture {
	user := func(tenant string, roles ...string) principal.Principal {
		return principal.Principal{Kind: principal.User, ID: "u", Tenant: tenant, Roles: roles}
	}
	callers := map[string]principal.Principal{
		"token":         {Kind: principal.Service, ID: "cli"},
		"admin":         user("", "admin"),
		"auditor":       user("", "auditor"),
		"repairer":      user("", "repairer"),
		"acme admin":    user("acme", "admin"),
		"acme operator": user("acme", "admin", "operator"),
		"no history":    user("acme", "operator"),
	}
	withTenants := func(c *apitest.Setup) {
		c.Aggregates = slices.Clone(c.Aggregates)
		c.Aggregates[0] = new(*c.Aggregates[0])
		c.Aggregates[0].Tenanted = true
		c.Admin = admin
		c.Monitor = &fakePipeline{}
		c.Access = apitest.Policies(t, `
			@id("operators") permit (principal in Role::"tenant:operator",
				action in [Action::"pipeline.read", Action::"pipeline.repair", Action::"pipeline.control"], resource);
			@id("repairers") permit (principal in Role::"repairer", action == Action::"pipeline.repair", resource);`)
		c.Authenticate = func(r *http.Request) (context.Context, error) {
			return principal.NewContext(r.Context(), callers[r.Header.Get("Authorization")]), nil
		}
	}
	return apitest.New(t, append([]func(*apitest.Setup){withTenants}, changes...)...)
}

func TestJobsAreVisibleWithTheirStreams(t *testing.T) {
	for caller, want := range map[string][]string{
		"token":         slices.Collect(maps.Keys(jobSubjects)),
		"admin":         {"shared"},
		"acme operator": {"acme", "acmerecord"},
		"no history":    nil,
	} {
		t.Run(caller, func(t *testing.T) {
			f := newJobsFixture(t, &fakeJobs{})
			headers := []string{"Authorization", caller, jobs.AuthorHeader, "on-call"}
			page := apitest.Decode[jobs.Page](t, f.Do("GET", "/v1/pipeline/jobs", "", headers...).Want(200).Body)
			assert.Equal(t, len(want), page.Total)
			for _, job := range page.Items {
				assert.Contains(t, want, job.Consumer)
			}

			for name := range jobSubjects {
				status := http.StatusNotFound
				if slices.Contains(want, name) {
					status = http.StatusOK
				}

				f.Do("GET", showPath(name), "", headers...).Want(status)
			}

			for _, verb := range []string{"retry", "drop", "redo"} {
				body := f.Do("POST", "/v1/pipeline/jobs/"+verb, "{}", headers...).Want(200).Body
				assert.Equal(t, len(want), apitest.Decode[jobs.ChangeResult](t, body).Applied, verb)
			}

			plan := f.Do("POST", "/v1/pipeline/jobs/plan-redo", `{"from": "2026-01-31"}`, headers...).Want(200).Body
			assert.Contains(t, plan, fmt.Sprint(len(want), " events"))
		})
	}
}

func TestFinishedJobsAreVisibleWithTheirStreams(t *testing.T) {
	for _, c := range []struct {
		caller, chosenTenant string
		want                 []string
	}{
		{"token", "", subscriberJobs},
		{"token", "acme", []string{"acme", "shared"}},
		{"admin", "", []string{"shared"}},
		{"acme operator", "", []string{"acme"}},
		{"no history", "", nil},
	} {
		t.Run(c.caller+" "+c.chosenTenant, func(t *testing.T) {
			f := newJobsFixture(t, &fakeJobs{})
			headers := []string{"Authorization", c.caller}
			if c.chosenTenant != "" {
				headers = append(headers, access.TenantHeader, c.chosenTenant)
			}

			var listed []string
			body := f.Do("GET", "/v1/pipeline/jobs/finished", "", headers...).Want(200).Body
			for _, job := range apitest.Decode[jobs.FinishedPage](t, body).Items {
				listed = append(listed, job.Consumer)
			}

			assert.Equal(t, c.want, listed)
			for _, name := range subscriberJobs {
				isShown := f.Do("GET", showPath("finished"+name), "", headers...).Status == http.StatusOK
				assert.Equal(t, slices.Contains(c.want, name), isShown, name)
			}
		})
	}
}

func showPath(name string) string { return "/v1/pipeline/jobs/show?id=" + string(jobs.NewID(name, "")) }

func TestJobsHideRecordsAndReasons(t *testing.T) {
	f := newJobsFixture(t, &fakeJobs{})
	for _, c := range []struct {
		caller, path string
		hidden       []string
	}{
		{"acme operator", showPath("acmerecord"), []string{"iban", "bank", "fraud", "applied"}},
		{"acme operator", "/v1/pipeline/jobs?consumer=acmerecord", []string{"iban", "fraud", "applied"}},
		{"admin", "/v1/pipeline/operations", []string{"fraud", "applied", "globex"}},
	} {
		for _, text := range c.hidden {
			assert.NotContains(t, f.Do("GET", c.path, "", "Authorization", c.caller).Want(200).Body, text)
			assert.Contains(t, f.Do("GET", c.path, "", "Authorization", "token").Want(200).Body, text)
		}
	}

	f.Do("GET", showPath("done"), "", "Authorization", "acme operator").Want(404)
	f.Do("GET", showPath("done"), "", "Authorization", "token").Want(200)
}

func TestJobRequests(t *testing.T) {
	f := newJobsFixture(t, &fakeJobs{})
	for _, c := range []struct {
		caller, method, path, body string
		status                     int
		want                       string
	}{
		{"auditor", "GET", "/jobs", "", 200, ""},
		{"auditor", "POST", "/jobs/retry", "{}", 403, ""},
		{"repairer", "GET", "/jobs", "", 403, ""},
		{"repairer", "POST", "/jobs/retry", "{}", 200, ""},
		{"repairer", "POST", "/jobs/drop", "{}", 403, ""},
		{"repairer", "POST", "/jobs/plan-redo", "{}", 403, ""},
		{"repairer", "POST", "/jobs/redo", "{}", 403, ""},
		{"acme admin", "GET", "/jobs", "", 403, ""},
		{"acme operator", "GET", "/operations", "", 403, ""},
		{"acme operator", "POST", "/mails/pause", "", 403, ""},
		{"acme operator", "GET", "/jobs?tenant=globex", "", 200, `"total":0`},
		{"acme operator", "GET", "/jobs?stream=order/o-1", "", 200, `"total":1`},
		{"acme operator", "GET", "/jobs?stream=globex/order/o-1", "", 403, ""},
		{"token", "GET", "/jobs?stream=order/o-1", "", 400, "belong to tenants"},
		{"acme operator", "GET", "/jobs/finished?stream=globex/order/o-1", "", 403, ""},
		{"token", "GET", "/jobs/finished?stream=order/o-1", "", 400, "belong to tenants"},
		{"token", "GET", "/jobs?state=,", "", 400, "state"},
		{"token", "GET", "/jobs?limit=10001", "", 400, "limit"},
		{"token", "POST", "/jobs/retry", "{}", 400, jobs.AuthorHeader},
		{"admin", "POST", "/jobs/drop", `{"all":true}`, 400, "unknown field"},
		{"admin", "POST", "/jobs/drop", strings.Repeat(" ", operatorapi.MaxRequestBytes+1), 413, ""},
	} {
		got := f.Do(c.method, "/v1/pipeline"+c.path, c.body, "Authorization", c.caller).Want(c.status)
		assert.Contains(t, got.Body, c.want, "%s: %s", c.caller, c.path)
	}
}

func TestAuthorOfAChange(t *testing.T) {
	pipeline := &fakeJobs{}
	f := newJobsFixture(t, pipeline)
	for caller, want := range map[string]string{"token": "", "admin": "user:u", "acme operator": "user:acme/u"} {
		f.Do("POST", "/v1/pipeline/jobs/retry", "{}", "Authorization", caller, jobs.AuthorHeader, "on-call").Want(200)
		assert.Equal(t, jobs.Author{Principal: want, Claimed: "on-call"}, pipeline.author)
	}
}

func TestFailedChangeMayHaveBeenRecorded(t *testing.T) {
	f := newJobsFixture(t, &fakeJobs{err: event.ErrUnavailable})
	body := f.Do("POST", "/v1/pipeline/jobs/drop", "{}", "Authorization", "admin").Want(503).Body
	assert.Contains(t, body, "may take effect")
}
