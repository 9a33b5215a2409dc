//go:build integration || full

package random_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// This file has the part of the law of the rows that says that an incomplete response is no success.

const statementPath = "/v1/statement"

// watchFirstFill queries the statements, the list and the history of a new database until each of them has responded.
// Call it when the old database is gone.
func (r *run) watchFirstFill(s step) {
	lost := time.Now()
	watched := account(s.tenantName(), s.accountName(0))
	for i, path := range []string{statementPath, watched.path(), watched.path() + "/state"} {
		p := r.processes[(s.process+i)%processCount]
		r.callers.Go(func() {
			// Other steps can delay the fill until the operator acts, which the law of the recovery checks.
			r.await(3*gracePeriod, func() bool {
				resp, err := r.attempt(p, request{tenant: watched.tenant, method: http.MethodGet, path: path})
				if err != nil || (resp.Status != http.StatusOK && resp.Status != http.StatusNotFound) {
					return false
				}

				r.logf("%s of the new database responds with %d", path, resp.Status)
				r.abort(checkFilled(path, resp, r.entriesBefore(watched, lost)))
				return true
			})
		})
	}
}

// entriesBefore returns the refs of the debits and credits of an account that were certainly in the log at a time.
func (r *run) entriesBefore(s stream, t time.Time) (refs []string) {
	f := r.journal.read()
	for _, c := range f.calls {
		_, isCredit := c.event.(*bankv1.Credited)
		_, isDebit := c.event.(*bankv1.Debited)
		isRecorded := f.stands(c.accepted) && c.accepted.Before(t) && !r.mayBeLate(f, c)
		isInLog := isRecorded || (c.deposit != nil && c.deposit.Old)
		if c.stream == s && (isCredit || isDebit) && isInLog {
			refs = append(refs, c.event.GetRef())
		}
	}

	return refs
}

// mayBeLate reports whether the events of an accepted command can have reached the log long after its outcome.
func (r *run) mayBeLate(f facts, c call) bool {
	torn := r.firstTearAt.Load()
	return f.performedAny("broker") || (torn != nil && c.accepted.After(*torn))
}

// checkFilled requires that a statement, a row or a state includes the entries that are older than its database.
func checkFilled(path string, resp harness.Response, refs []string) error {
	if resp.Status != http.StatusOK {
		return lawRows.violated("%s of a new database has the status %d, although the stream exists", path, resp.Status)
	}

	if path != statementPath {
		if version := gjson.GetBytes(resp.Body, "version").Int(); version < int64(len(refs)) {
			return lawRows.violated("%s of a new database has the version %d, after %v", path, version, refs)
		}

		return nil
	}

	var entries []bank.Entry
	if err := json.Unmarshal(resp.Body, &entries); err != nil {
		return lawRows.violated("the statement is %s: %v", resp.Body, err)
	}

	for _, ref := range refs {
		if !slices.ContainsFunc(entries, func(e bank.Entry) bool { return e.Ref == ref }) {
			return lawRows.violated("the statement of a new database lacks %s", ref)
		}
	}

	return nil
}

// failOneEntry makes the statements dead-letter the credits of one account. Queries with their positions must fail
// until a retry, and only those. It runs after the recovery, when no other fault can explain a 503.
func (r *run) failOneEntry(p plan) error {
	s := step{tenant: len(p) % len(bank.Tenants), process: len(p) / 2 % processCount, choice: 1}
	r.logf("the statements dead-letter an account")
	defect := bank.StatementFile(r.defectsDir, s.tenantName(), "unlisted")
	r.must(os.WriteFile(defect, nil, 0o600))

	// The second credit is a dead letter because it waits behind the first one.
	credits := []struct{ account, ref, position string }{
		{account: "unlisted"}, {account: "unlisted"}, {account: "listed"},
	}
	for i := range credits {
		c := &credits[i]
		c.ref = fmt.Sprint(s.tenantName(), "-", c.account, i)
		c.position = r.send(s, submission{
			to: account(s.tenantName(), c.account), verb: "adjust",
			command: &bankv1.Adjust{Ref: c.ref, Amount: 1}, event: &bankv1.Credited{Ref: c.ref, Amount: 1},
		})
		if c.position == "" { // With a short window, a slow command is not repeated.
			r.logf("dead letters of the statements are not checked, because %s has no response", c.ref)
			return context.Cause(r.ctx)
		}
	}

	// The last credit comes first, so that lag cannot explain the failure of the other queries.
	if err := r.awaitEntry(s, credits[2].position, credits[2].ref); err != nil {
		return err
	}

	for _, c := range credits[:2] {
		if err := r.checkDeadEntry(s, c.position); err != nil {
			return err
		}
	}

	r.must(os.Remove(defect))
	dead := r.awaitJobs(step{lasts: time.Minute}, "state=dead&consumer=statements", 1)
	r.request(r.processes[0], jobs.Retry, dead...)
	return r.awaitEntry(s, credits[1].position, credits[1].ref)
}

// readAfter queries the statement with a position.
func (r *run) readAfter(s step, position string) (harness.Response, error) {
	return r.attempt(r.processes[s.process], request{
		tenant: s.tenantName(), method: http.MethodGet, path: statementPath,
		headers: []string{"Cqrs-After: " + position, "Prefer: wait=5"},
	})
}

// awaitEntry requires that a query with the position of a credit soon succeeds, and then has the entry.
func (r *run) awaitEntry(s step, position, ref string) error {
	var resp harness.Response
	err := poll.Try(time.Minute, func() (err error) {
		resp, err = r.readAfter(s, position)
		return requireOK(statementPath, resp, err)
	})
	if err != nil {
		return lawRows.unmet("the query with the position of %s fails: %v", ref, err)
	}

	return checkOwnWrite(resp.Body, ref)
}

// checkDeadEntry requires that a query with the position of a dead letter fails.
func (r *run) checkDeadEntry(s step, position string) error {
	var resp harness.Response
	err := poll.Try(time.Minute, func() (err error) {
		resp, err = r.readAfter(s, position)
		return err
	})
	if err != nil {
		return lawRows.unmet("the query with the position %s has no response: %v", position, err)
	}
	if resp.Status != http.StatusServiceUnavailable {
		return lawRows.violated("a query has the status %d, although its write is a dead letter", resp.Status)
	}

	return nil
}

func TestAnIncompleteResponseViolatesTheLawOfTheRows(t *testing.T) {
	refs := []string{"a", "b"}
	ok := func(body string) harness.Response { return harness.Response{Status: http.StatusOK, Body: []byte(body)} }
	assertVerdict(t, "", checkFilled(statementPath, ok(`[{"ref": "a"}, {"ref": "b"}, {"ref": "c"}]`), refs))
	assertVerdict(t, "lacks b", checkFilled(statementPath, ok(`[{"ref": "a"}]`), refs))
	assertVerdict(t, "", checkFilled("/row", ok(`{"version": 2}`), refs))
	assertVerdict(t, "the version 1", checkFilled("/row", ok(`{"version": 1}`), refs))
	assertVerdict(t, "404", checkFilled("/row", harness.Response{Status: http.StatusNotFound}, refs))
}
