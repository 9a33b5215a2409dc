//go:build integration || full

package tables_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/type/date"
	"google.golang.org/genproto/googleapis/type/decimal"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/internal/tables"
	"github.com/cqrsflow/cqrsflow/consumers/table"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	ledgerv1 "github.com/cqrsflow/cqrsflow/internal/testkit/ledger/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// totals follows the successors of a payee, so the keys that it needs depend on stored rows. A tag selects a further
// step.
var totals = table.New[*ledgerv1.Total]("totals", table.Key("payee")).
	On(func(rows table.Rows[*ledgerv1.Total], _ *event.Recorded, e *ledgerv1.Booked) {
		row := rows.At(&ledgerv1.Total{Payee: e.Payee})
		for row.Successor != "" {
			row = rows.At(&ledgerv1.Total{Payee: row.Successor})
		}

		row.Cents += e.Cents
		switch step, argument, _ := strings.Cut(strings.Join(e.Tags, ""), " "); step {
		case "succeed":
			row.Successor = argument
		case "delete":
			rows.Delete(&ledgerv1.Total{Payee: argument})
		case "rename":
			row.Payee = argument
		case "overfill":
			rows.At(row).Cents++
		case "rate":
			row.Rate = &decimal.Decimal{Value: argument}
		case "day":
			row.Day = &date.Date{Year: 2027, Month: 2, Day: 30}
		case "panic":
			panic("a bug")
		}
	})

func booked(payee string, cents int64, step ...string) *ledgerv1.Booked {
	return &ledgerv1.Booked{Payee: payee, Cents: cents, Tags: step}
}

// fixture is the table totals in a database of its own.
type fixture struct {
	t     *testing.T
	store *enginetest.Store
	model readmodel.ReadModel
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	_, model, err := tables.New(hidden.Get(totals), nil)
	require.NoError(t, err)
	return &fixture{t: t, store: enginetest.OpenStore(t, pgtest.URL(t), model), model: model}
}

// partition applies the batches of one partition.
type partition struct {
	runner.Session
	t  *testing.T
	id readmodel.Partition
}

// own opens partitions in one sink, as a process does.
func (f *fixture) own(numbers ...int32) (owned []partition) {
	sink, err := f.store.Sink(f.model, 1)
	require.NoError(f.t, err)
	for _, number := range numbers {
		id := readmodel.Partition{Aggregate: "account", Source: readmodel.Events, Number: number, TopicID: [16]byte{1}}
		session, err := sink.Open(f.t.Context(), id)
		require.NoError(f.t, err)
		f.t.Cleanup(func() { _ = session.Close() })
		owned = append(owned, partition{session, f.t, id})
	}

	return owned
}

const more, last = true, false

// apply applies a batch, in which each event has the stream of its payee.
func (p partition) apply(hasBacklog bool, bodies ...*ledgerv1.Booked) error {
	from, _ := p.Checkpoint()
	batch := &readmodel.Batch{Partition: p.id, From: from, HasBacklog: hasBacklog}
	batch.To = readmodel.Checkpoint{TopicID: p.id.TopicID, Next: from.Next + int64(len(bodies))}
	for i, body := range bodies {
		offset := from.Next + int64(i)
		envelope := event.Envelope{Aggregate: "account", Stream: event.StreamID(body.Payee), Offset: offset}
		batch.Events = append(batch.Events, event.Recorded{Envelope: envelope, Body: body})
	}

	return p.Apply(p.t.Context(), batch)
}

func (f *fixture) rows() string {
	rows, _ := f.store.Pool().Query(f.t.Context(), `SELECT payee || '=' || cents FROM cqrsflow_views.totals ORDER BY 1`)
	texts, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(f.t, err)
	return strings.Join(texts, " ")
}

func TestHandlersSeeTheStoredRowsThatTheyName(t *testing.T) {
	f := newFixture(t)
	p := f.own(0)[0]
	require.NoError(t, p.apply(last, booked("a", 1, "succeed b"), booked("b", 2, "succeed c"), booked("c", 4)))
	require.NoError(t, p.apply(last, booked("a", 8), booked("d", -16)))
	assert.Equal(t, "a=1 b=2 c=12 d=-16", f.rows())

	require.NoError(t, p.apply(last, booked("d", 0, "delete a"), booked("a", 32), booked("e", 1, "delete d")))
	assert.Equal(t, "a=32 b=2 c=12 e=1", f.rows(), "a deleted row begins anew")
}

func TestAFailingHandlerChangesNoRow(t *testing.T) {
	f := newFixture(t)
	p := f.own(0)[0]
	require.NoError(t, p.apply(last, booked("a", 1)))
	for want, failing := range map[string]*ledgerv1.Booked{
		`rate has the value "12,50"`: booked("b", 1, "rate 12,50"),
		"the date 2027-02-30":        booked("b", 1, "day"),
		"a bug":                      booked("b", 1, "panic"),
		"has changed the key":        booked("b", 1, "rename c"),
		"the field cents of":         booked("b", 1, "overfill"),
		"the key has 1001 byte":      booked(strings.Repeat("b", 1001), 1),
	} {
		err := p.apply(last, booked("a", 2), failing, booked("a", 4))
		require.ErrorContains(t, err, want)
		rejections := runner.Rejections(err)
		require.Len(t, rejections, 1)
		assert.EqualValues(t, failing.Payee, rejections[0].Stream)
		assert.Equal(t, "a=1", f.rows())
	}
}

func TestHeldBatchesAreStoredWithTheirCheckpoints(t *testing.T) {
	f := newFixture(t)
	owned := f.own(0, 1)
	require.NoError(t, owned[0].apply(more, booked("a", 1)))
	require.NoError(t, owned[1].apply(more, booked("a", 2), booked("b", 4)))
	assert.Empty(t, f.rows())
	_, isStored := f.own(1)[0].Checkpoint()
	assert.False(t, isStored)

	require.Error(t, owned[0].apply(more, booked("a", 8), booked("b", 16, "panic")))
	assert.Equal(t, "a=3 b=4", f.rows(), "a failing batch neither joins nor loses the held ones")
	stored, _ := f.own(1)[0].Checkpoint()
	assert.EqualValues(t, 2, stored.Next)
}

func TestHeldBatchesAreRepeatedIfAPartitionLeaves(t *testing.T) {
	f := newFixture(t)
	owned := f.own(0, 1)
	require.NoError(t, owned[0].apply(more, booked("a", 1)))
	require.NoError(t, owned[1].apply(more, booked("a", 2)))
	require.NoError(t, owned[1].Close())
	require.ErrorIs(t, owned[0].apply(last, booked("a", 4)), wire.ErrFenced)
	assert.Empty(t, f.rows())
}

func TestHeldRowsDoNotOverwriteThoseOfAnotherProcess(t *testing.T) {
	f := newFixture(t)
	successor, predecessor := f.own(0)[0], f.own(1)[0]
	require.NoError(t, successor.apply(more, booked("a", 1)))
	require.NoError(t, predecessor.apply(last, booked("a", 2)))
	require.ErrorIs(t, successor.apply(last, booked("a", 4)), wire.ErrFenced)

	require.NoError(t, f.own(0)[0].apply(last, booked("a", 1), booked("a", 4)))
	assert.Equal(t, "a=7", f.rows())
}
