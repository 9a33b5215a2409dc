package pages_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	jobsPath = "/v1/pipeline/jobs"

	deadJob = `{"id":"webhooks:a","revision":"r1","consumer":"webhooks","state":"dead","log":"order","stream":"o-2",
		"error":"<it> failed","needsReview":true}`
	waitingJob = `{"id":"webhooks:b","revision":"r2","consumer":"webhooks","state":"waiting","log":"order","stream":"o-1",
		"key":"acme","error":"<503>","attempts":17,"dueAt":"2026-05-01T10:05:00Z"}`
	dropAction  = `{"verb":"jobs drop","author":{"claimed":"on-call"},"reason":"<paid> by hand","applied":1,"lost":2}`
	finishedJob = `{"id":"payouts:d","consumer":"payouts","log":"order","stream":"o-1","attempts":3,
		"error":"<timeout>","time":"2026-05-01T10:07:08Z"}`
	droppedJob = `{"id":"webhooks:c","state":"dropped","log":"order","stream":"o-1","drop":` + dropAction + `}`
)

func newJobsFixture(t *testing.T, list string) *fixture {
	t.Helper()
	b := newFixture(t)
	b.login()
	b.api.responses[jobsPath] = list
	return b
}

// lastRequest returns the last request that the API has received below jobsPath.
func lastRequest(t *testing.T, b *fixture) (last request) {
	t.Helper()
	for _, r := range b.api.paths() {
		if strings.HasPrefix(r.path, jobsPath) {
			last = r
		}
	}

	return last
}

// planOf returns the plan in the confirmation form of a page.
func planOf(t *testing.T, p page) string {
	t.Helper()
	match := regexp.MustCompile(`name="plan" value="([^"]*)"`).FindStringSubmatch(p.body)
	require.NotNil(t, match, "the page has no plan:\n%s", p.body)
	return html.UnescapeString(match[1])
}

func TestListJobs(t *testing.T) {
	const list = `{"total":1265,"cursor":"next","items":[` + deadJob + `,` + waitingJob + `,` + droppedJob + `],
		"groups":[{"consumer":"webhooks","state":"dead","error":"no *","count":1219}]}`

	t.Run("totals, groups and the next page", func(t *testing.T) {
		p := newJobsFixture(t, list).get("/console/jobs?tenant=acme")
		expectPage(t, p, http.StatusOK, "3 of 1,265 jobs", ">1,219<", "&lt;it&gt; failed", `value="webhooks:a"`,
			"/console/jobs?consumer=webhooks&amp;error=no&#43;%2A&amp;state=dead&amp;tenant=acme",
			"/console/jobs?cursor=next&amp;tenant=acme", "/console/jobs/drop?state=dead&amp;tenant=acme")
		expectAbsent(t, p, `value="webhooks:c"`, "data-live")
	})

	t.Run("every filter reaches the API", func(t *testing.T) {
		b := newJobsFixture(t, list)
		b.get("/console/jobs?id=i&consumer=c&state=dead&tenant=t&stream=a/b&error=e&older=1h&newer=2h&cursor=n")
		assert.Equal(t, jobsPath+"?before=2027-01-15T07%3A00%3A00Z&consumer=c&cursor=n&error=e"+
			"&from=2027-01-15T06%3A00%3A00Z&id=i&limit=50&state=dead&stream=a%2Fb&tenant=t", lastRequest(t, b).path)
	})

	t.Run("a wrong filter keeps the form", func(t *testing.T) {
		p := newJobsFixture(t, list).get("/console/jobs?older=soon")
		expectPage(t, p, http.StatusBadRequest, "is not an age", `value="soon"`)
		expectAbsent(t, p, "No job matches")
	})

	t.Run("an auditor gets no verbs", func(t *testing.T) {
		b := newFixture(t)
		b.api.responses["/v1/me"] = `{"id":"u-1","roles":["auditor"]}`
		b.api.responses[jobsPath] = list
		b.login()
		p := b.get("/console/jobs")
		expectPage(t, p, http.StatusOK, "webhooks:a")
		expectAbsent(t, p, "checkbox", "Retry", "/drop", "Redo")
	})
}

func TestListFinishedJobs(t *testing.T) {
	const caveat = "A missing row proves nothing"
	start := func(t *testing.T, list string) *fixture {
		t.Helper()
		b := newJobsFixture(t, "")
		b.api.responses[jobsPath+"/finished"] = list
		return b
	}

	t.Run("results and the next page", func(t *testing.T) {
		b := start(t, `{"cursor":"next","items":[`+finishedJob+`,{"skipped":true,"readAgain":true}]}`)
		expectPage(t, b.get("/console/jobs/finished?tenant=acme"), http.StatusOK, "status succeeded", "10:07:08", ">3<",
			"&lt;timeout&gt;", "status skipped", "repetition", "/jobs/finished?cursor=next&amp;tenant=acme", caveat)
	})

	t.Run("every filter reaches the API", func(t *testing.T) {
		b := start(t, `{"items":[]}`)
		p := b.get("/console/jobs/finished?id=i&consumer=c&tenant=t&stream=a/b&older=1h&newer=2h&cursor=n")
		expectPage(t, p, http.StatusOK, "No finished job matches", caveat)
		assert.Equal(t, jobsPath+"/finished?before=2027-01-15T07%3A00%3A00Z&consumer=c&cursor=n"+
			"&from=2027-01-15T06%3A00%3A00Z&id=i&limit=50&stream=a%2Fb&tenant=t", lastRequest(t, b).path)
	})

	t.Run("a wrong filter keeps the form", func(t *testing.T) {
		p := start(t, `400 {"detail":"Only subscribers."}`).get("/console/jobs/finished?consumer=orders")
		expectPage(t, p, http.StatusBadRequest, "Only subscribers.", `value="orders"`)
		expectAbsent(t, p, "No finished job matches")
	})
}

func TestShowAJob(t *testing.T) {
	for name, c := range map[string]struct {
		details string
		shown   []string
	}{
		"waiting":  {`{"job":` + waitingJob + `}`, []string{"acme", ">17<", "10:05:00", "/drop?id=webhooks%3ab"}},
		"dropped":  {`{"job":` + droppedJob + `,"operations":[` + dropAction + `]}`, []string{"on-call (claimed)"}},
		"done":     {`{"operations":[{"verb":"jobs retry"}]}`, []string{"no longer in the list", "jobs retry"}},
		"finished": {`{"finished":[` + finishedJob + `]}`, []string{"status succeeded", "10:07:08"}},
		"record": {
			`{"job":{"state":"dead","partition":1,"offset":40},"record":{"key":"PGI+","value":"/w=="}}`,
			[]string{"1@40", "&lt;b&gt;", `\xff`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newJobsFixture(t, "")
			b.api.responses[jobsPath+"/show?id=x"] = c.details
			expectPage(t, b.get("/console/jobs/show?id=x"), http.StatusOK, c.shown...)
		})
	}
}

func TestRepairJobs(t *testing.T) {
	const list = `{"total":1,"items":[` + deadJob + `]}`

	t.Run("the confirmation names exactly the previewed jobs", func(t *testing.T) {
		b := newJobsFixture(t, list)
		plan := planOf(t, b.get("/console/jobs/drop?state=dead"))
		expectPosts(t, b, "")

		b.api.responses[jobsPath] = `{"total":2,"items":[{"id":"webhooks:a","revision":"r9"},` + waitingJob + `]}`
		b.api.responses[jobsPath+"/drop"] = `{"skipped":[{"id":"webhooks:a","reason":"it has changed"}]}`
		p := b.get(b.post("/console/jobs/drop?state=dead", url.Values{"plan": {plan}, "reason": {"settled"}}).to())
		assert.JSONEq(t, `{"jobs":[{"id":"webhooks:a","revision":"r1"}],"reason":"settled"}`, lastRequest(t, b).body)
		expectPage(t, p, http.StatusOK, "applied to 0 jobs, and has skipped 1 job.", "it has changed")
	})

	t.Run("a filter alone changes nothing", func(t *testing.T) {
		b := newJobsFixture(t, list)
		expectPage(t, b.post("/console/jobs/retry?state=dead", nil), http.StatusBadRequest, "no plan")
		expectPosts(t, b, "")
	})

	t.Run("no tick selects no job", func(t *testing.T) {
		expectPage(t, newJobsFixture(t, list).get("/console/jobs/drop"), http.StatusBadRequest, "Tick at least one")
	})

	t.Run("no tick keeps the list and its filters", func(t *testing.T) {
		b := newJobsFixture(t, list)
		p := b.get("/console/jobs?consumer=webhooks&state=dead&cursor=n")
		listed := lastRequest(t, b).path
		for _, verb := range []string{"drop", "retry"} {
			p = b.get("/console/jobs/" + verb + "?" + hiddenInputs(t, p, `action="/console/jobs/retry"`).Encode())
			expectPage(t, p, http.StatusBadRequest, "Tick at least one", `value="webhooks:a"`, `value="webhooks"`)
			assert.Equal(t, listed, lastRequest(t, b).path)
		}
	})

	t.Run("a ticked job has finished", func(t *testing.T) {
		b := newJobsFixture(t, list)
		expectPage(t, b.get("/console/jobs/retry?id=a&id=b"), http.StatusOK, "Retry 1 job?", "no longer exist: 1")
		assert.Equal(t, jobsPath+"?id=a%2Cb&limit=1000", lastRequest(t, b).path)
	})

	t.Run("a part of a large selection is stated", func(t *testing.T) {
		p := newJobsFixture(t, `{"total":5000,"items":[`+deadJob+`,`+waitingJob+`]}`).get("/console/jobs/retry?state=dead")
		expectPage(t, p, http.StatusOK, "selects 5,000 jobs", "only on the first 2", "Retry 2 jobs")
		expectAbsent(t, p, `name="reviewed"`)
	})

	t.Run("a single job can be reviewed", func(t *testing.T) {
		b := newJobsFixture(t, list)
		p := b.get("/console/jobs/retry?id=webhooks:a")
		expectPage(t, p, http.StatusOK, `name="reviewed" value="true" required`)
		b.post("/console/jobs/retry", url.Values{"plan": {planOf(t, p)}, "reviewed": {"true"}})
		assert.JSONEq(t, `{"jobs":[{"id":"webhooks:a","revision":"r1"}],"reviewed":true}`, lastRequest(t, b).body)
	})

	t.Run("a failure keeps the plan", func(t *testing.T) {
		b := newJobsFixture(t, list)
		plan := planOf(t, b.get("/console/jobs/drop?state=dead"))
		b.api.responses[jobsPath+"/drop"] = `503 {"detail":"It may have been recorded."}`
		p := b.post("/console/jobs/drop", url.Values{"plan": {plan}, "reason": {"settled"}})
		expectPage(t, p, http.StatusInternalServerError, "It may have been recorded.", `value="settled"`)
		assert.Equal(t, plan, planOf(t, p))
	})
}

func TestRedo(t *testing.T) {
	const target = `{"id":"mails:a","revision":"p1","input":"i","source":"events","log":"order","stream":"o-1",
		"partition":0,"offset":7}`
	form := url.Values{
		"consumer": {"mails"},
		"streams":  {"order/o-1\r\n\r\norder/o-2"},
		"from":     {"2026-05-01T10:00:00Z"},
		"rejected": {"true"},
	}

	t.Run("the confirmation names exactly the planned events", func(t *testing.T) {
		b := newJobsFixture(t, "")
		b.api.responses[jobsPath+"/plan-redo"] = `{"consumer":"mails","rejected":true,"events":[` + target + `],
			"notes":["Calls are repeated."],"skipped":[{"log":"order","stream":"o-2","reason":"it is dropped"}]}`
		p := b.post("/console/jobs/plan-redo", form)
		expectPage(t, p, http.StatusOK, "Redo 1 event", "Calls are repeated.", "it is dropped")
		assert.JSONEq(t, `{"consumer":"mails","streams":["order/o-1","order/o-2"],"from":"2026-05-01T10:00:00Z",
			"rejected":true}`, lastRequest(t, b).body)

		b.api.responses[jobsPath+"/redo"] = `{"applied":1}`
		p = b.get(b.post("/console/jobs/redo", url.Values{"plan": {planOf(t, p)}}).to())
		expectPage(t, p, http.StatusOK, "applied to 1 job.")
		assert.JSONEq(t, `{"consumer":"mails","rejected":true,"events":[`+target+`]}`, lastRequest(t, b).body)
	})

	t.Run("a large plan cannot be confirmed", func(t *testing.T) {
		b := newJobsFixture(t, "")
		b.api.responses[jobsPath+"/plan-redo"] = `{"events":[` + strings.Repeat(target+",", 1000) + target + `]}`
		p := b.post("/console/jobs/plan-redo", form)
		expectPage(t, p, http.StatusOK, "1,001 events", "too large for the console")
		expectAbsent(t, p, `name="plan"`)
	})

	t.Run("a wrong time does not widen the selection", func(t *testing.T) {
		b := newJobsFixture(t, "")
		p := b.post("/console/jobs/plan-redo", url.Values{"streams": {"order/o-7"}, "before": {"noon"}})
		expectPage(t, p, http.StatusBadRequest, "must be a time", ">order/o-7</textarea>")
		expectPosts(t, b, "")
	})
}

func TestOperations(t *testing.T) {
	b := newJobsFixture(t, "")
	b.api.responses["/v1/pipeline/operations?consumer=mails&cursor=a&limit=50"] = `{"cursor":"b",
		"items":[` + dropAction + `]}`
	expectPage(t, b.get("/console/operations?consumer=mails&cursor=a"), http.StatusOK,
		"on-call (claimed)", "&lt;paid&gt; by hand", "too late for 2", "consumer=mails&amp;cursor=b")
}

func TestOperationsOnUsers(t *testing.T) {
	b := newJobsFixture(t, "")
	b.api.responses["/v1/pipeline/operations"] = `{"items":[{"verb":"user lock","details":"` + graceID + ` stolen"}]}`

	expectPage(t, b.get("/console/operations"), http.StatusOK, "<td>user lock</td>", `<td class="long">stolen</td>`,
		"<code>personal-data erase</code> is not recorded", "<code>user forget</code> records")
}

func TestAFilterByStreamSaysWhichFormItNeeds(t *testing.T) {
	for _, path := range []string{"jobs", "jobs/finished", "operations"} {
		p := newJobsFixture(t, "").get("/console/" + path + "?stream=o-1")
		expectError(t, p, "stream", "must have the type before the ID, such as order/o-1")
	}
}
