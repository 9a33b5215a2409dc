//go:build integration || full

package backup

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
	"github.com/cqrsflow/cqrsflow/topology"
)

// operationFor returns an operation for the jobs of the first events of some streams.
func operationFor(verb jobs.Verb, streams ...event.Address) jobs.Operation {
	op := jobs.Operation{Action: jobs.Action{Verb: verb, Consumer: "mails", Reason: "a test"}}
	for _, s := range streams {
		subject := jobs.SubjectOf(&event.Envelope{
			Tenant: s.Tenant, Aggregate: s.Aggregate, Stream: s.Stream, Version: 1, RecordedTime: time.Unix(1, 0),
		})
		ref := jobs.Ref{ID: jobs.NewID("mails", subject.Input), Revision: "r"}
		op.Targets = append(op.Targets, jobs.Target{Ref: ref, Subject: subject})
	}

	return op
}

func (l *fixture) record(op jobs.Operation) jobs.Operation {
	l.t.Helper()
	recorded, err := l.operations().Append(asOperator(l.t.Context()), op)
	l.must(err)
	return recorded
}

// recorded returns the operations except for restores, and the authors of the restores.
func (l *fixture) recorded() (others []jobs.Operation, restoredBy []string) {
	l.t.Helper()
	l.must(l.operations().ReadAfter(l.t.Context(), "", func(op jobs.Operation) error {
		if op.Verb == restoreVerb {
			restoredBy = append(restoredBy, op.Author.Claimed)
		} else {
			others = append(others, op)
		}

		return nil
	}))
	return others, restoredBy
}

func TestOperationsAreRestored(t *testing.T) {
	t.Parallel()
	purse := event.Address{Aggregate: "purse", Stream: "a"}
	live := newFixture(t, 1, saga.Parts(false))
	live.startProcessor(t.TempDir())
	live.send("", "purse/a", &schoolv1.OpenWallet{})
	dir := t.TempDir()
	drop := live.record(operationFor(jobs.Drop, slices.Repeat([]event.Address{purse}, 100)...)) // fills a transaction
	live.take(dir)
	live.take(dir)
	lostRetry := live.record(operationFor(jobs.Retry, purse))
	live.take(dir)
	saved := []jobs.Operation{drop, lostRetry}

	t.Run("each increment has only the new operations", func(t *testing.T) {
		manifests, err := readManifests(dir, 0)
		require.NoError(t, err)
		assert.Nil(t, manifests[1].Operations)
		assert.EqualValues(t, 1, manifests[2].Operations.Lines)
	})

	t.Run("an interrupted restore keeps their IDs and their order, and records each attempt", func(t *testing.T) {
		target := newFixture(t, 2, saga.Parts(false))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		target.Progress = func(step string, _, _ int64) {
			if step == "writing" {
				cancel()
			}
		}
		_, err := restore(ctx, target.System, Options{Path: dir})
		require.ErrorContains(t, err, "incomplete")

		target.restore(Options{Path: dir})
		restored, restoredBy := target.recorded()
		assert.Equal(t, saved, restored)
		assert.Equal(t, []string{"operator", "operator"}, restoredBy)
	})

	t.Run("a surviving topic keeps the drops since the backup", func(t *testing.T) {
		target := newFixture(t, 1, saga.Parts(false))
		target.must(target.topology.EnsureOperationsTopic(t.Context()))
		for _, op := range saved {
			target.must(target.client.ProduceSync(t.Context(), operations.RecordOf("", op)).FirstErr())
		}

		laterDrop := target.record(operationFor(jobs.Drop, event.Address{Aggregate: "purse", Stream: "b"}))
		_, err := restore(t.Context(), target.System, Options{Path: dir, WithoutTenants: []string{"gone"}})
		target.assertError(err, event.ErrConfig, "cannot change its records")

		target.restore(Options{Path: dir})
		restored, _ := target.recorded()
		assert.Equal(t, []jobs.Operation{drop, lostRetry, laterDrop}, restored)
	})

	t.Run("a restore without an author changes nothing", func(t *testing.T) {
		target := newFixture(t, 1, saga.Parts(false))
		_, err := NewRestorer(target.System, Options{Path: dir}).Run(t.Context())
		target.assertError(err, event.ErrInvalid, "needs an author")

		topics, err := target.admin.ListTopics(t.Context())
		require.NoError(t, err)
		assert.Empty(t, topics)
	})

	t.Run("a backup fails without the topic", func(t *testing.T) {
		_, err := live.admin.DeleteTopic(t.Context(), topology.OperationsTopic(""))
		require.NoError(t, err)
		_, err = Take(t.Context(), live.System, dir)
		assert.ErrorContains(t, err, topology.OperationsTopic(""))
	})

	t.Run("a missing file is noticed", func(t *testing.T) {
		require.NoError(t, os.Remove(filepath.Join(dir, incrementName(1), operationsFile)))
		_, err := Verify(t.Context(), live.System, dir)
		assert.ErrorIs(t, err, event.ErrCorrupt)
	})
}

func TestRestoredFormOfAnOperation(t *testing.T) {
	t.Parallel()
	target := newFixture(t, 1, append(saga.PartsNamed("wallet", false), cqrsflow.Tenants()))
	restorer := NewRestorer(target.System, Options{
		Tenant: "acme", WithoutTenants: []string{"gone"}, RenamedAggregates: map[string]string{"purse": "wallet"},
	})
	excluded := event.Address{Tenant: "gone", Aggregate: "purse", Stream: "a"}

	t.Run("a drop follows its event, and loses the jobs of excluded tenants", func(t *testing.T) {
		former := event.Address{Aggregate: "purse", Stream: "a"}
		got, _ := restorer.placeOperation(operationFor(jobs.Drop, former, excluded))
		assert.Equal(t, operationFor(jobs.Drop, event.Address{Tenant: "acme", Aggregate: "wallet", Stream: "a"}), got)
	})

	t.Run("a drop with only such jobs is left out", func(t *testing.T) {
		_, isRestored := restorer.placeOperation(operationFor(jobs.Drop, excluded))
		assert.False(t, isRestored)
	})

	t.Run("an author of an excluded tenant is removed", func(t *testing.T) {
		action := jobs.Action{Author: jobs.Author{Principal: "user:gone/u-1"}}
		got, _ := restorer.placeOperation(jobs.Operation{Action: action})
		assert.Equal(t, excludedPrincipal, got.Author.String())
	})

	t.Run("an import follows its rows into the tenant", func(t *testing.T) {
		got, _ := restorer.placeOperation(jobs.Operation{Imports: []jobs.Import{{Flags: []string{"--key=id"}}}})
		assert.Equal(t, []jobs.Import{{Tenant: "acme", Flags: []string{"--key=id"}}}, got.Imports)

		_, isRestored := restorer.placeOperation(jobs.Operation{Imports: []jobs.Import{{Tenant: "gone"}}})
		assert.False(t, isRestored)
	})

	t.Run("a redo creates jobs in no database", func(t *testing.T) {
		got, _ := restorer.placeOperation(jobs.Operation{Action: jobs.Action{Verb: jobs.Redo}, Database: "former"})
		assert.Empty(t, got.Database)
	})
}
