//go:build integration || full

package subscribers_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// finished returns the first page of all finished jobs.
func (f *fixture) finished() []jobs.Finished {
	f.t.Helper()
	page, err := f.queue.Finished(f.t.Context(), jobs.FinishedRequest{Visible: jobs.AllStreams()})
	require.NoError(f.t, err)
	return page.Items
}

func (f *fixture) awaitFinished(count int) (finished []jobs.Finished) {
	f.t.Helper()
	poll.Until(f.t, fmt.Sprint(count, " jobs are finished"), func() bool {
		finished = f.finished()
		return len(finished) >= count
	})
	require.Len(f.t, finished, count)
	return finished
}

// countFinishedRows includes the expired rows.
func (f *fixture) countFinishedRows() (count int) {
	f.t.Helper()
	require.NoError(f.t, f.store.Pool().QueryRow(f.t.Context(), `SELECT count(*) FROM {meta}.finished_jobs`).Scan(&count))
	return count
}

func TestAFinishedJobHasOneRow(t *testing.T) {
	t.Parallel()
	failure := errors.New(`the bank does not know "Ada"`)
	for name, c := range map[string]struct {
		results  []error
		skipped  bool
		attempts int
		error    string
	}{
		"a success at once":    {results: []error{nil}, attempts: 1},
		"a skip":               {results: []error{consumers.ErrSkip}, skipped: true, attempts: 1},
		"work in two calls":    {results: []error{consumers.Continue, nil}, attempts: 1},
		"a success at a retry": {results: []error{failure, nil}, attempts: 2, error: `the bank does not know "…"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.isPersonal = true
			w := calling(func(_ context.Context, call int32) error { return c.results[call-1] })
			w.retryFor = time.Hour
			began := time.Now()
			f.ship("a")
			f.run(w, consumers.Start)

			got := f.awaitFinished(1)[0]
			assert.Equal(t, jobs.NewID("mails", got.Input), got.ID)
			assert.Equal(t, "mails", got.Consumer)
			assert.Equal(t, "order/a", got.StreamName())
			assert.Equal(t, c.skipped, got.Skipped)
			assert.Equal(t, c.attempts, got.Attempts)
			assert.Equal(t, c.error, got.Error)
			assert.WithinDuration(t, began, got.Time, time.Minute+time.Since(began))
		})
	}
}

func TestACallThatOutlastsItsTimeoutKeepsItsResult(t *testing.T) {
	t.Parallel()
	for name, result := range map[string]error{"succeeded": nil, "skipped": consumers.ErrSkip} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			release := make(chan struct{})
			w := calling(func(context.Context, int32) error {
				<-release
				return result
			})
			w.timeout = 10 * time.Millisecond
			w.retryFor = time.Hour
			f.ship("a")
			f.run(w, consumers.Start)
			f.awaitError("has not returned")
			require.Empty(t, f.finished())

			close(release)
			got := f.awaitFinished(1)[0]
			assert.Equal(t, name, got.Result())
			assert.Equal(t, 1, got.Attempts)
		})
	}
}

func TestADroppedJobIsNotFinished(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.ship("a", "a")
	f.run(calling(func(_ context.Context, call int32) error {
		if call == 1 {
			return consumers.DeadLetter(errPartner)
		}

		return nil
	}), consumers.Start)
	dead := f.awaitDeadLetter()
	require.Empty(t, f.finished())

	f.queue.Apply(jobs.Drop, dead)
	assert.NotEqual(t, dead.ID, f.awaitFinished(1)[0].ID)
}

func TestARedoAddsAnotherFinishedJob(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.finish(&recorder{})
	first := f.awaitFinished(1)[0]
	f.queue.Apply(jobs.Redo, jobs.Job{Ref: jobs.Ref{ID: first.ID}, Subject: first.Subject, Consumer: first.Consumer})

	both := f.awaitFinished(2)
	assert.Equal(t, first.ID, both[0].ID)
	assert.True(t, both[0].ReadAgain)
	assert.Equal(t, first, both[1])
	assert.False(t, first.ReadAgain)
}

func TestFinishedJobsStayBoundedUnderConstantLoad(t *testing.T) {
	t.Parallel()
	const capacity, batches, batchSize = 40, 6, 25
	f, w := newFixture(t), &recorder{}
	var limit int
	const readLimit = `SELECT seqmax FROM pg_sequence WHERE seqrelid = '{meta}.finished_job_slots'::regclass`
	require.NoError(t, f.store.Pool().QueryRow(t.Context(), readLimit).Scan(&limit))
	require.Equal(t, 1_000_000, limit)

	f.exec(fmt.Sprint(`ALTER SEQUENCE {meta}.finished_job_slots MAXVALUE `, capacity))
	f.run(w, consumers.Start)
	for batch := range batches {
		prefix := fmt.Sprintf("b%d-", batch)
		for i := range batchSize {
			f.ship(fmt.Sprint(prefix, i))
		}

		isEarlier := func(job jobs.Finished) bool { return !strings.HasPrefix(string(job.Stream), prefix) }
		poll.Until(t, "the latest jobs are kept", func() bool {
			return len(slices.DeleteFunc(f.finished(), isEarlier)) == batchSize
		})
		assert.Equal(t, min(capacity, (batch+1)*batchSize), f.countFinishedRows())
	}
}

// addFinished adds rows for the query values, which selects id, consumer, tenant, stream and age.
func (f *fixture) addFinished(values string) {
	f.exec(`INSERT INTO {meta}.finished_jobs
		SELECT nextval('{meta}.finished_job_slots'), id, consumer, '', '', '', tenant, stream, '', 0, 0, false, false, 1, '',
			now() - age::interval
		FROM (` + values + `) AS given (id, consumer, tenant, stream, age)`)
}

func TestFinishedJobsExpireAfterSevenDays(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.addFinished(`VALUES ('recent', 'mails', '', 'order/a', '167 hours')`)
	f.addFinished(`SELECT 'old', 'mails', '', 'order/a', '169 hours' FROM generate_series(1, 5001)`)
	require.Len(t, f.finished(), 1, "expired rows are not listed")

	require.NoError(t, f.queue.ExpireFinished(t.Context()))
	assert.Equal(t, 1, f.countFinishedRows())
	assert.Len(t, f.finished(), 1)
}

func TestSelectFinishedJobs(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.addFinished(`VALUES ('a', 'mails', '', 'order/o-1', '1 hour'), ('c', 'payouts', 'acme', 'acme/order/o-1', '3 hours'),
		('b', 'mails', 'globex', 'globex/order/o-1', '3 hours'), ('d', 'mails', 'order', 'order/user/u-1', '5 hours')`)

	type request = jobs.FinishedRequest
	all := jobs.AllStreams()
	hoursAgo := func(hours time.Duration) time.Time { return time.Now().Add(-hours * time.Hour) }
	for name, c := range map[string]struct {
		request request
		want    string
	}{
		"latest first":     {request{Visible: all}, "acbd"},
		"pages":            {request{Visible: all, Limit: 1}, "acbd"},
		"job":              {request{Visible: all, ID: "b"}, "b"},
		"consumer":         {request{Visible: all, Consumer: "mails"}, "abd"},
		"tenant":           {request{Visible: all, Tenant: "acme"}, "c"},
		"stream":           {request{Visible: all, Stream: "order/o-1"}, "a"},
		"period":           {request{Visible: all, From: hoursAgo(4), Before: hoursAgo(2)}, "cb"},
		"a NUL":            {request{Visible: all, Tenant: "\x00"}, ""},
		"nothing visible":  {request{}, ""},
		"a visible tenant": {request{Visible: jobs.Visibility{AllAggregates: true, Tenants: []string{"acme"}}}, "c"},
		"a visible type":   {request{Visible: jobs.Visibility{AllTenants: true, Aggregates: []string{"order"}}}, "acb"},
	} {
		var listed strings.Builder
		for hasMore := true; hasMore; hasMore = c.request.Cursor != "" {
			page, err := f.queue.Finished(t.Context(), c.request)
			require.NoError(t, err, name)
			for _, job := range page.Items {
				listed.WriteString(string(job.ID))
			}

			c.request.Cursor = page.Cursor
		}

		assert.Equal(t, c.want, listed.String(), name)
	}

	withNUL := base64.RawURLEncoding.EncodeToString([]byte("2027-01-01T00:00:00Z \x00"))
	for _, cursor := range []string{"?", "YQ", withNUL} {
		_, err := f.queue.Finished(t.Context(), request{Visible: all, Cursor: cursor})
		assert.ErrorIs(t, err, event.ErrInvalid, cursor)
	}
}
