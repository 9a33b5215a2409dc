package pages_test

import (
	"crypto/rand"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// hiddenInputs returns the hidden inputs of the form whose tag contains a text.
func hiddenInputs(t *testing.T, p page, tag string) url.Values {
	t.Helper()
	_, form, found := strings.Cut(p.body, tag)
	require.True(t, found, "the page has no form with %s:\n%s", tag, p.body)
	form, _, _ = strings.Cut(form, "</form>")
	values := url.Values{}
	for _, m := range regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(form, -1) {
		values.Add(m[1], html.UnescapeString(m[2]))
	}

	return values
}

func TestARepetitionNeedsAConfirmation(t *testing.T) {
	for path, c := range map[string]struct{ api, response string }{
		"/console/account/codes":           {"/v1/auth/mfa/recovery-codes", `{"recoveryCodes":["AAAA-BBBB"]}`},
		"/console/pipeline/orders/rebuild": {"/v1/pipeline/orders/rebuild", `{"version":4}`},
		"/console/jobs/redo":               {jobsPath + "/redo", `{"applied":1}`},
	} {
		t.Run(path, func(t *testing.T) {
			b := newConsumersFixture(t)
			b.api.responses[c.api] = c.response
			fresh := func() url.Values {
				plan := `{"consumer":"mails","events":[{"revision":"` + rand.Text() + `","offset":7}]}`
				return url.Values{"once": {rand.Text()}, "plan": {plan}}
			}

			first := fresh()
			result := b.post(path, first).to()
			assert.Equal(t, result, b.post(path, first).to())
			expectPosts(t, b, c.api)

			question := b.post(path, fresh())
			expectPage(t, question, http.StatusOK, "You already did this", html.EscapeString(result))
			expectPosts(t, b, "")

			confirmation := hiddenInputs(t, question, `id="repeat"`)
			expectPage(t, b.post(path, confirmation), http.StatusSeeOther)
			expectPosts(t, b, c.api)

			confirmation.Set("once", rand.Text()) // as the script does after Back
			expectPage(t, b.post(path, confirmation), http.StatusOK, "You already did this")
			expectPosts(t, b, "")

			b.now = b.now.Add(time.Hour)
			b.login()
			expectPage(t, b.post(path, fresh()), http.StatusSeeOther)
			expectPosts(t, b, c.api)
		})
	}
}

func TestOnlyTheSameSuccessfulActionIsARepetition(t *testing.T) {
	b := newConsumersFixture(t)
	redo := func(offset int) page {
		return b.post("/console/jobs/redo", url.Values{"plan": {fmt.Sprintf(`{"events":[{"offset":%d}]}`, offset)}})
	}

	b.api.responses[jobsPath+"/redo"] = denied
	expectPage(t, redo(1), http.StatusForbidden)
	b.api.responses[jobsPath+"/redo"] = `{"applied":1}`
	expectPage(t, redo(1), http.StatusSeeOther)
	expectPage(t, redo(2), http.StatusSeeOther)
	expectPage(t, redo(1), http.StatusOK, "You already did this")
}

func TestARebuildAfterACancellationIsNoRepetition(t *testing.T) {
	const path = "/pipeline/orders/"
	b := newConsumersFixture(t)
	b.api.responses["/v1"+path+"rebuild"] = `{"version":2}`
	b.api.responses["/v1"+path+"cancel-rebuild"] = `{"version":2}`
	cancelAndRebuild := func(state string) page {
		b.api.responses["/v1/pipeline/versions"] = `{"items":[
			{"projection":"orders","version":2,"state":"` + state + `"}]}`
		expectPage(t, b.post("/console"+path+"cancel-rebuild", url.Values{"version": {"2"}}), http.StatusSeeOther)
		return b.post("/console"+path+"rebuild", nil)
	}

	b.post("/console"+path+"rebuild", nil)
	expectPage(t, cancelAndRebuild("active"), http.StatusOK, "You already did this")
	expectPage(t, cancelAndRebuild("building"), http.StatusSeeOther)
}

func TestAReloadShowsTheSameResult(t *testing.T) {
	for _, verb := range []string{"retry", "drop", "redo"} {
		t.Run(verb, func(t *testing.T) {
			b := newJobsFixture(t, "")
			b.api.responses[jobsPath+"/"+verb] = `{"applied":7}`
			form := url.Values{"plan": {"{}"}, "once": {"k"}}
			address := b.post("/console/jobs/"+verb, form).to()
			assert.Equal(t, address, b.post("/console/jobs/"+verb, form).to())
			for range 2 {
				expectPage(t, b.get(address), http.StatusOK, "The "+verb+" was applied to 7 jobs.")
			}

			expectPosts(t, b, jobsPath+"/"+verb)
			expectPage(t, b.get("/console/jobs/result?result=other"), http.StatusOK, "no longer available")

			b.api.responses["/v1/me"] = `{"id":"u-2","roles":["admin"]}`
			b.login()
			expectPage(t, b.get(address), http.StatusOK, "no longer available")
		})
	}
}

func TestSkippedJobs(t *testing.T) {
	retry := func(t *testing.T, skipped ...string) page {
		t.Helper()
		b := newJobsFixture(t, "")
		b.cookies["cqrsflow-zone"] = &http.Cookie{Name: "cqrsflow-zone", Value: "America/Los_Angeles"}
		b.api.responses[jobsPath+"/retry"] = `{"skipped":[` + strings.Join(skipped, ",") + `]}`
		return b.get(b.post("/console/jobs/retry", url.Values{"plan": {"{}"}}).to())
	}

	t.Run("a reason has the name of the user and the zone of the page", func(t *testing.T) {
		p := retry(t, "{\"reason\":\"`jobs retry` by user:u-1 for <b> (claimed) at 2027-01-08T19:07:10Z came first\"}")
		expectPage(t, p, http.StatusOK, "by you for &lt;b&gt; (claimed) at", "2027-01-08 11:07:10", " came first")
	})

	t.Run("a long list is shortened", func(t *testing.T) {
		skipped := make([]string, 1000)
		for i := range skipped {
			skipped[i] = `{"id":"mails:` + rand.Text() + `","reason":"it has changed"}`
		}

		expectPage(t, retry(t, skipped...), http.StatusOK, "has skipped 1,000 jobs", "it has changed", "Only the first")
	})
}
