package service_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// history is a history that has reached every position. It contains only current states.
type history struct {
	service.History
	states       map[event.StreamID]aggregates.Snapshot
	deadLettered event.StreamID
	// beforeEvents is called before events are read. It may be nil.
	beforeEvents func()
	// afterState is called once, after the next read of a state. It may be nil.
	afterState func()
	outcomes   []wire.Outcome
	// stateErr is the error of every read of a state, unless it is nil.
	stateErr error
}

func (h *history) State(_ context.Context, _ string, id event.StreamID, _ readstore.At) (aggregates.Snapshot, error) {
	snapshot, found := h.states[id]
	if after := h.afterState; after != nil {
		h.afterState = nil
		after()
	}

	if h.stateErr != nil {
		return aggregates.Snapshot{}, h.stateErr
	}
	if !found {
		return snapshot, event.ErrNotFound
	}

	return snapshot, nil
}

func (h *history) Events(context.Context, string, event.StreamID, event.Version, int) ([]readstore.Event, bool, error) {
	if h.beforeEvents != nil {
		h.beforeEvents()
	}

	return []readstore.Event{{}}, false, nil
}

func (h *history) Outcomes(
	context.Context, string, event.StreamID, []event.Kind, int64, int, string,
) ([]wire.Outcome, bool, error) {
	return h.outcomes, false, nil
}

func (h *history) IsDeadLettered(_ context.Context, _, _ string, id event.StreamID) (bool, error) {
	return id == h.deadLettered, nil
}

func (*history) Wait(context.Context, []event.Position) ([]event.Position, error) { return nil, nil }

// fixture is a Service with a list in PostgreSQL. Ada owns the trial a, tests b, and both owns and tests c. She has
// nothing to do with d.
type fixture struct {
	*service.Service
	t       *testing.T
	ada     context.Context
	side    *searchtest.Side
	list    service.List
	history *history
	config  service.Config
}

// Policies for the fixture.
const (
	ownersAndTestersRead = `@id("read") permit (principal, action == Action::"lab-tests.read", resource)
		when { resource.owner == principal || resource.testers.contains(principal) };`
	ownersSeeHistory = `@id("history") permit (principal, action == Action::"lab-tests.history", resource)
		when { resource.owner == principal };`
	allButTestersRead = `@id("all") permit (principal, action in Action::"queries", resource);
		@id("blind") forbid (principal, action, resource) when { resource.testers.contains(principal) };`
)

func newFixture(t *testing.T, policies string, options ...decider.Option) *fixture {
	t.Helper()
	typ := searchtest.Trials(t, options...)
	side := searchtest.New(t, pgtest.URL(t), typ, listing.Options{List: []string{"number"}, Search: []string{}})
	words, err := policy.NewVocabulary([]*aggregates.Type{typ})
	if err != nil {
		t.Fatal(err)
	}

	set, err := policy.Parse(words, []policy.Source{{Name: "test.cedar", Text: []byte(policies)}})
	if err != nil {
		t.Fatal(err)
	}

	f := &fixture{
		t:       t,
		ada:     principal.NewContext(t.Context(), principal.Principal{Kind: principal.User, ID: "ada"}),
		side:    side,
		list:    service.List{List: side.List, States: side.States},
		history: &history{states: map[event.StreamID]aggregates.Snapshot{}},
	}
	types := []*aggregates.Type{typ}
	log := slog.New(slog.DiscardHandler)
	f.config = service.Config{
		Aggregates:  types,
		Guard:       access.NewGuard(access.Config{Aggregates: types, Policies: set, Logger: log}),
		History:     f.history,
		DeadLetters: f.history,
		Lists:       []service.List{f.list},
		Progress:    map[string]readstore.Progress{side.List.Name(): f.history, readstore.HistoryModel.Name: f.history},
		Logger:      log,
	}
	f.Service = service.New(f.config)
	for id, state := range map[string]*samplev1.Sample{
		"a": searchtest.Trial(1, "ada"),
		"b": searchtest.Trial(2, "bea", "ada"),
		"c": searchtest.Trial(3, "ada", "ada"),
		"d": searchtest.Trial(4, "bea"),
	} {
		side.Put(id, state)
		f.record(event.StreamID(id), state)
	}

	return f
}

// record changes a stream in the history, but not in the list.
func (f *fixture) record(id event.StreamID, state *samplev1.Sample) {
	f.history.states[id] = aggregates.Snapshot{State: state, Version: f.history.states[id].Version + 1}
}

func (f *fixture) stream(id event.StreamID) reads.Stream {
	return reads.Stream{Type: f.list.Type, ID: id}
}

// visible returns the streams that a function can read. It fails the test unless the other streams are not found.
func (f *fixture) visible(read func(id event.StreamID) error) string {
	f.t.Helper()
	var ids []string
	for _, id := range []event.StreamID{"a", "b", "c", "d"} {
		if err := read(id); err == nil {
			ids = append(ids, string(id))
		} else if !errors.Is(err, event.ErrNotFound) {
			f.t.Fatalf("%s: got %v, want no error or ErrNotFound", id, err)
		}
	}

	return strings.Join(ids, " ")
}

func (f *fixture) readRow(id event.StreamID) error {
	_, err := f.Row(f.ada, reads.Request{}, f.list, id)
	return err
}

func (f *fixture) readState(id event.StreamID) error {
	_, err := f.CurrentState(f.ada, reads.Request{}, f.stream(id))
	return err
}

func (f *fixture) readEvents(id event.StreamID) error {
	_, _, err := f.Events(f.ada, reads.Request{}, reads.EventsQuery{Stream: f.stream(id), Limit: 1})
	return err
}

// runQuery runs a custom query that selects the IDs of all rows that it sees.
func (f *fixture) runQuery(spec query.Spec[string]) (any, error) {
	spec.Handle = func(ctx context.Context, r *query.Request) (string, error) {
		rows, _ := r.Tx.Query(ctx, `SELECT id FROM lab_tests ORDER BY id`)
		ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
		return strings.Join(ids, " "), err
	}

	return f.runSpec(spec)
}

func (f *fixture) runSpec(spec query.Spec[string]) (any, error) {
	model := enginetest.ListProjection(f.list.List).Model
	custom := service.CustomQuery{
		Operation:  service.OperationOf(spec),
		Reads:      f.list.States.Model(),
		Action:     "lab-tests.read",
		Conditions: map[string]sqlviews.Relations{model.Name(): readmodel.RelationsOf(model)},
	}
	custom.Handle = func(ctx context.Context, caller sqlviews.Caller, r *query.Request) (any, error) {
		return custom.Run(ctx, f.side.Store.Pool(), caller, r)
	}
	return f.RunCustomQuery(f.ada, reads.Request{}, custom, reads.Arguments{})
}

var bothRelations = []string{"owner", "testers"}

func TestEachActionHasItsOwnRelations(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ownersAndTestersRead+ownersSeeHistory)
	if got := f.visible(f.readState); got != "a b c" {
		t.Errorf("got the states of %q, want a b c", got)
	}

	if got := f.visible(f.readEvents); got != "a c" {
		t.Errorf("got the events of %q, want a c", got)
	}
}

func TestAForbiddenRelationHidesStreams(t *testing.T) {
	t.Parallel()
	f := newFixture(t, allButTestersRead)
	readOutcome := func(id event.StreamID) error {
		outcome := wire.Outcome{Aggregate: "lab-test", Stream: id, Kind: event.Accepted, Version: 1}
		if !f.CanSeeStreamOf(f.ada, outcome, access.Read) {
			return event.ErrNotFound
		}

		return nil
	}

	for name, read := range map[string]func(event.StreamID) error{
		"rows": f.readRow, "states": f.readState, "events": f.readEvents, "outcomes": readOutcome,
	} {
		if got := f.visible(read); got != "a d" {
			t.Errorf("got the %s of %q, want a d", name, got)
		}
	}

	envelope := &event.Envelope{Aggregate: "lab-test", Stream: "a"}
	envelope.Transaction.Aggregate = "lab-test"
	envelope.Transaction.Stream = "b"
	if f.config.Guard.CanSeeTarget(f.ada, envelope) {
		t.Error("an event names the forbidden subject of its transaction")
	}
}

func TestCustomQueriesGetOnlyTheRowsOfTheirRelations(t *testing.T) {
	t.Parallel()
	const denied = "denied"
	specs := map[string]query.Spec[string]{
		"both":    {Relations: bothRelations},
		"testers": {Relations: []string{"testers"}},
		"owned":   {Relations: []string{"owner"}},
		"none":    {},
	}
	const onlyTestersRead = `@id("a") permit (principal, action, resource) when { principal in resource.testers };`
	const ownersUnlessTesters = `@id("a") permit (principal, action, resource) when { resource.owner == principal }
		unless { resource.testers.contains(principal) };`
	for name, c := range map[string]struct {
		policies string
		want     map[string]string // by spec
	}{
		"either":   {ownersAndTestersRead, map[string]string{"both": "a b c", "testers": "b c", "owned": "a c"}},
		"testers":  {onlyTestersRead, map[string]string{"both": "b c", "testers": "b c"}},
		"negation": {allButTestersRead, map[string]string{"both": "a d", "testers": "a d"}},
		"unless":   {ownersUnlessTesters, map[string]string{"both": "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c.policies)
			for specName, spec := range specs {
				got, err := f.runQuery(spec)
				if errors.Is(err, query.ErrDenied) {
					got = denied
				}

				want, isPermitted := c.want[specName]
				if !isPermitted {
					want = denied
				}

				if got != want {
					t.Errorf("the query %q: got %q, %v; want %q", specName, got, err, want)
				}
			}
		})
	}
}

func TestEachWayToRunAStatementIsRestricted(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ownersAndTestersRead)
	for name, read := range map[string]func(ctx context.Context, tx pgx.Tx, sql string, id *string) error{
		"Query": func(ctx context.Context, tx pgx.Tx, sql string, id *string) (err error) {
			rows, _ := tx.Query(ctx, sql)
			*id, err = pgx.CollectOneRow(rows, pgx.RowTo[string])
			return err
		},
		"QueryRow": func(ctx context.Context, tx pgx.Tx, sql string, id *string) error {
			return tx.QueryRow(ctx, sql).Scan(id)
		},
		"SendBatch": func(ctx context.Context, tx pgx.Tx, sql string, id *string) error {
			var batch pgx.Batch
			batch.Queue(sql).QueryRow(func(row pgx.Row) error { return row.Scan(id) })
			return tx.SendBatch(ctx, &batch).Close()
		},
		"Begin": func(ctx context.Context, tx pgx.Tx, sql string, id *string) error {
			return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return tx.QueryRow(ctx, sql).Scan(id) })
		},
		"Exec": func(ctx context.Context, tx pgx.Tx, sql string, id *string) error {
			_, err := tx.Exec(ctx, "DECLARE last CURSOR FOR "+sql)
			return errors.Join(err, tx.QueryRow(ctx, "FETCH last").Scan(id))
		},
		"Prepare": func(ctx context.Context, tx pgx.Tx, sql string, id *string) error {
			name := fmt.Sprint("statement", len(sql))
			_, err := tx.Prepare(ctx, name, sql)
			return errors.Join(err, tx.QueryRow(ctx, name).Scan(id))
		},
	} {
		run := func(from string) (any, error) {
			return f.runSpec(query.Spec[string]{
				Relations: bothRelations,
				Handle: func(ctx context.Context, r *query.Request) (id string, err error) {
					err = read(ctx, r.Tx, "SELECT max(id) FROM "+from, &id)
					if id == "d" {
						err = fmt.Errorf("%w: the last ID is %s", event.ErrInvalid, id)
					}

					return id, err
				},
			})
		}

		t.Run(name, func(t *testing.T) {
			got, err := run("lab_tests")
			require.NoError(t, err)
			assert.Equal(t, "c", got)

			_, err = run("cqrsflow_views.lab_tests")
			assert.ErrorContains(t, err, "name it without its schema")

			_, err = run("cqrsflow_lab_tests_v1.states")
			assert.ErrorContains(t, err, "names the schema cqrsflow_lab_tests_v1")
			assert.NotContains(t, fmt.Sprint(err), "the last ID", "the handler's error can quote a row")
		})
	}

	_, err := f.runSpec(query.Spec[string]{
		Relations: bothRelations,
		Handle: func(ctx context.Context, r *query.Request) (id string, err error) {
			return id, r.Tx.Conn().QueryRow(ctx, `SELECT max(id) FROM cqrsflow_lab_tests_v1.states`).Scan(&id)
		},
	})
	assert.ErrorContains(t, err, "Request.Tx.Conn")
}

// A list does not apply the events of a stream that it has dead-lettered. During a rebuild, its rows have the relations
// of an earlier version of the program.
func TestStaleRowsDoNotKeepAccess(t *testing.T) {
	t.Parallel()
	for name, makeStale := range map[string]func(f *fixture) error{
		"dead letter": func(f *fixture) error {
			batch := searchtest.Batch(f.side.Rows, f.side.Event("b", 2, nil))
			batch.Events = nil
			for i, id := range []event.StreamKey{"b", "c"} {
				batch.AddDeadLetters = append(batch.AddDeadLetters, readmodel.DeadLetter{Stream: id, Offset: int64(i)})
			}

			return f.side.Rows.Apply(f.ada, batch)
		},
		"rebuild": func(f *fixture) error {
			f.readAsNextRelease()
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, ownersAndTestersRead)
			if err := makeStale(f); err != nil {
				t.Fatal(err)
			}

			spec := query.Spec[string]{Relations: bothRelations}
			if got, err := f.runQuery(spec); got != "a b c" {
				t.Errorf("before ada leaves, the custom query has %q, %v; want a b c", got, err)
			}

			f.record("b", searchtest.Trial(2, "bea"))

			if got := f.visible(f.readRow); got != "a c" {
				t.Errorf("got the rows %q, want a c", got)
			}

			// The first page has only a, so b could show only in the total, the facets and the next page.
			q := reads.ListQuery{Search: "blue", Sort: "id", Limit: 1, Count: true, Facets: []string{"number"}}
			first, err := f.Rows(f.ada, reads.Request{}, f.list, q)
			if got := fmt.Sprint(first.Total, first.Facets); err != nil || got != "2 map[number:[{1 1} {3 1}]]" {
				t.Fatalf("got the counts %s, %v; want those of a and c", got, err)
			}

			q.Cursor = first.Cursor
			second, err := f.Rows(f.ada, reads.Request{}, f.list, q)
			require.NoError(t, err)
			require.Len(t, second.Items, 1)
			assert.EqualValues(t, "c", second.Items[0].ID)
			assert.Empty(t, second.Cursor)

			if got, err := f.runQuery(spec); !errors.Is(err, event.ErrUnavailable) {
				t.Errorf("the custom query has %q, %v; want ErrUnavailable", got, err)
			}
		})
	}
}

func TestEventsAfterLeavingAreNotShown(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ownersSeeHistory)
	f.history.beforeEvents = func() { f.record("a", searchtest.Trial(1, "bea")) }
	if err := f.readEvents("a"); !errors.Is(err, event.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound, because ada left while the events were read", err)
	}
}

func TestOutcomesAfterLeavingAreNotShown(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ownersSeeHistory)

	// The history has the outcome of the command with which ada left, but gets its event only later.
	f.history.outcomes = []wire.Outcome{{Kind: event.Accepted, Version: 2}}
	f.history.afterState = func() { f.record("a", searchtest.Trial(1, "bea")) }

	q := reads.OutcomesQuery{Stream: f.stream("a"), Limit: 1}
	err := f.ReadOutcomes(f.ada, reads.Request{}, q, func(context.Context, []wire.Outcome, bool) error {
		return nil
	})
	if !errors.Is(err, event.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

func TestStatesBeforeJoiningNeedTheHistory(t *testing.T) {
	t.Parallel()
	// joinAfterRead makes ada the owner of d, right after a state in which she is not the owner has been read.
	joinAfterRead := func(f *fixture) {
		f.history.afterState = func() { f.record("d", searchtest.Trial(5, "ada")) }
	}

	t.Run("the current state", func(t *testing.T) {
		f := newFixture(t, ownersAndTestersRead)
		joinAfterRead(f)
		if err := f.readState("d"); !errors.Is(err, event.ErrNotFound) {
			t.Errorf("got %v, want ErrNotFound", err)
		}
	})

	for name, c := range map[string]struct {
		policies  string
		wantState bool
	}{
		"the state of an own command, without the history": {ownersAndTestersRead, false},
		"the state of an own command, with the history":    {ownersAndTestersRead + ownersSeeHistory, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, c.policies)
			joinAfterRead(f)

			sender := principal.FromContext(f.ada).String()
			outcome := wire.Outcome{Stream: "d", Principal: sender, Kind: event.Rejected, Version: 1}
			state, err := f.RecordedState(f.ada, reads.Request{}, f.stream("d"), outcome)
			if err != nil || (state != nil) != c.wantState {
				t.Errorf("got %v, %v; want a state: %t", state, err, c.wantState)
			}
		})
	}
}

func TestUnknownRelationsHideAStream(t *testing.T) {
	t.Parallel()
	lead := decider.Relation("lead", func(s *samplev1.Sample) string { return []string{"", "", "", "", ""}[s.Number] })
	f := newFixture(t, allButTestersRead, lead)
	f.history.deadLettered = "a"
	f.record("d", searchtest.Trial(99, "bea")) // the function of the relation panics

	if got := f.visible(f.readState); got != "" {
		t.Errorf("got the states of %q, want none", got)
	}

	state := f.history.states["d"].State
	typ := f.list.Type
	if f.config.Guard.CanSendTo(principal.FromContext(f.ada), typ.Commands[0], typ.At("", "d"), state) {
		t.Error("a preview offers a command that the processor would deny")
	}
}

// pausedIndex is a list whose search index has no progress, so waiting for it fails.
type pausedIndex struct{ reads.States }

func (pausedIndex) SearchModel() readstore.Model { return readstore.Model{Name: "paused"} }

func TestRestrictedSearchesDoNotWaitForTheIndex(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ownersAndTestersRead)
	list := service.List{List: f.list.List, States: pausedIndex{f.list.States}}
	req := reads.Request{After: []event.Position{{Aggregate: "lab-test"}}}

	found, err := f.Rows(f.ada, req, list, reads.ListQuery{Search: "blue", Limit: 9})
	if err != nil || len(found.Items) != 3 {
		t.Errorf("got %d rows, %v; want 3", len(found.Items), err)
	}
}

// readAsNextRelease raises the version of the list for the readers, but does not rebuild the rows.
func (f *fixture) readAsNextRelease() {
	f.side.List.Version++
	f.list.States = readstore.NewStates(f.side.Store.Pool(), f.side.List)
	f.config.Lists = []service.List{f.list}
	f.Service = service.New(f.config)
}

func TestTheRowsOfAnotherReleaseAreNotShownAsCurrent(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ownersAndTestersRead)
	f.readAsNextRelease()
	for search, want := range map[string]int{"": 3, "absent": 0} {
		found, err := f.Rows(f.ada, reads.Request{}, f.list, reads.ListQuery{Search: search, Limit: 9})
		require.NoError(t, err)
		assert.Len(t, found.Items, want)
		assert.True(t, found.Filling)
	}
}

func TestAnOwnerIsToldToRepeatAReadOfANewerEvent(t *testing.T) {
	f := newFixture(t, ownersAndTestersRead+ownersSeeHistory)
	f.history.stateErr = &readstore.EventError{Err: wire.ErrUnknownField}
	assert.ErrorIs(t, wire.OneCategory(f.readState("a")), wire.ErrReleaseMismatch)
	assert.ErrorIs(t, wire.OneCategory(f.readEvents("a")), event.ErrUnavailable)

	f.history.stateErr = &readstore.EventError{Err: event.ErrUndecodable}
	assert.ErrorIs(t, f.readState("a"), event.ErrNotFound, "a damaged stream has no known owner")
}
