//go:build integration || full

package sagas_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestALateDeadlineHasTheTimeThatItStates(t *testing.T) {
	in := newTenant(t, "late")
	granted := time.Date(1993, time.July, 20, 0, 0, 0, 0, time.UTC)
	in.send(lending.Loans, "l", &lendingv1.Grant{Account: "a", Instalment: 1, Months: 1}, producer.WithTime(granted))

	events := eventsOf(t, "late")
	require.Len(t, events, 5)
	for _, e := range events {
		switch e.Body.(type) {
		case *lendingv1.Granted:
		case *lendingv1.Reminded:
			assert.Equal(t, e.RecordedTime, e.Time)
		default:
			assert.Equal(t, granted.AddDate(0, 1, 0), e.Time, e.Type)
		}
	}
}

func TestARefusalCreatesNoStream(t *testing.T) {
	in := newTenant(t, "refusal")
	accounts := cqrsflowtest.Read(t, lending.Accounts)
	in.send(lending.Loans, "l", &lendingv1.Grant{Months: 1}, producer.WithTime(time.Now().AddDate(100, 0, 0)))
	for _, id := range []event.StreamID{"a", "b"} {
		refused := in.send(lending.Accounts, id, &lendingv1.Collect{Loan: "l", Cents: 1})
		assert.True(t, proto.Equal(&lendingv1.Account{}, refused.State))
	}

	cqrsflowtest.AwaitIdle(t)
	for row, err := range accounts.List(in.ctx) {
		t.Errorf("the list has %v, %v", row, err)
	}

	_, err := accounts.State(in.ctx, "a")
	require.ErrorIs(t, err, event.ErrNotFound)
	_, err = accounts.State(in.ctx, "a", query.AtVersion(1))
	require.ErrorIs(t, err, event.ErrNotFound)

	yesterday := cqrsflowtest.Now(t).Add(-day)
	opened := in.send(lending.Accounts, "a", &lendingv1.Open{Iban: "DE-a"},
		producer.IfVersion(0), producer.WithTime(yesterday))
	row, err := accounts.State(in.ctx, "a", query.After(opened.Position), query.EffectiveAt(yesterday))
	require.NoError(t, err, "the refusal is later, but is not the event that creates the stream")
	assert.Equal(t, "DE-a", row.State.Iban)

	cqrsflowtest.AwaitIdle(t)
	pool, err := cqrsflowtest.Start(t).App.Pool(t.Context())
	require.NoError(t, err)
	var created time.Time
	const sql = `SELECT created_at FROM cqrsflow_views.all_accounts WHERE tenant = 'refusal'`
	require.NoError(t, pool.QueryRow(t.Context(), sql).Scan(&created))
	assert.WithinDuration(t, opened.RecordedTime, created, 0)

	ada := tenant{t: t, ctx: cqrsflowtest.AsUser(t, "refusal/ada")}
	ada.send(lending.Accounts, "b", &lendingv1.Open{Iban: "DE-b"})
	_, err = cqrsflowtest.Client(t, lending.Accounts).Do(ada.ctx, "b", &lendingv1.Open{Iban: "DE-b"})
	assert.ErrorContains(t, err, producer.CodePermissionDenied)
}

func TestACommandWithoutAStreamIsADeadJob(t *testing.T) {
	in := newTenant(t, "empty")
	in.send(lending.Accounts, "a", &lendingv1.Collect{Cents: 1})

	logged := &logger{TB: t}
	cqrsflowtest.AwaitIdle(logged)
	assert.Contains(t, logged.text, "it caused a lending.v1.AddArrears")
}

// logger collects the log of a test.
type logger struct {
	testing.TB
	text string
}

func (l *logger) Logf(format string, args ...any) { l.text += fmt.Sprintf(format+"\n", args...) }
