package service

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// slowDatabase answers 40 queries a second through a Service's quotas. It does the work of a query that is canceled.
type slowDatabase struct {
	service *Service
	cores   *semaphore.Weighted
}

const queriesPerSecond = 40

func newSlowDatabase() slowDatabase {
	return slowDatabase{service: New(Config{Connections: 16, HasLogin: true}), cores: semaphore.NewWeighted(2)}
}

// queryResults counts the queries that were answered, refused at once, or failed after they had waited.
type queryResults struct{ answered, refused, failed atomic.Int64 }

func (d slowDatabase) query(caller principal.Principal, results *queryResults) {
	ctx, cancel := context.WithTimeout(principal.NewContext(context.Background(), caller), reads.ReadTimeout)
	defer cancel()
	release, err := d.service.acquireQuota(ctx, "orders")
	if err == nil {
		defer release()
		err = d.cores.Acquire(ctx, 1)
	}
	if err == nil {
		<-time.After(2 * time.Second / queriesPerSecond)
		d.cores.Release(1)
	}

	switch {
	case ctx.Err() != nil:
		results.failed.Add(1)
	case err != nil:
		results.refused.Add(1)
	default:
		results.answered.Add(1)
	}
}

// offer sends queries for 30 seconds, and waits for their results.
func (d slowDatabase) offer(perSecond int, caller func(i int) principal.Principal) *queryResults {
	var results queryResults
	var queries sync.WaitGroup
	for i := range 30 * perSecond {
		queries.Go(func() { d.query(caller(i), &results) })
		<-time.After(time.Second / time.Duration(perSecond))
	}

	queries.Wait()
	return &results
}

func userIn(tenant string, id int) principal.Principal {
	return principal.Principal{Kind: principal.User, ID: strconv.Itoa(id), Tenant: tenant}
}

func TestQueriesThatWouldWaitTooLongAreRefused(t *testing.T) {
	for name, caller := range map[string]func(int) principal.Principal{
		"one caller":   func(int) principal.Principal { return userIn("", 0) },
		"one tenant":   func(i int) principal.Principal { return userIn("acme", i) },
		"many callers": func(i int) principal.Principal { return userIn("", i) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				database := newSlowDatabase()
				overloaded := database.offer(3*queriesPerSecond, caller)
				require.Zero(t, overloaded.failed.Load())
				require.Greater(t, overloaded.answered.Load(), int64(30*queriesPerSecond))

				sustainable := database.offer(queriesPerSecond*8/10, caller)
				require.Zero(t, sustainable.refused.Load()+sustainable.failed.Load())
			})
		})
	}
}

func TestAFloodOfQueriesGetsNobodyElseRefused(t *testing.T) {
	for name, flooder := range map[string]func(int) principal.Principal{
		"of a caller in the same tenant": func(int) principal.Principal { return userIn("acme", 0) },
		"of another tenant":              func(i int) principal.Principal { return userIn("globex", i) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				database := newSlowDatabase()
				flood := make(chan *queryResults)
				go func() { flood <- database.offer(10*queriesPerSecond, flooder) }()

				other := database.offer(2, func(int) principal.Principal { return userIn("acme", 1) })
				require.EqualValues(t, 60, other.answered.Load())
				require.Positive(t, (<-flood).refused.Load())
			})
		})
	}
}
