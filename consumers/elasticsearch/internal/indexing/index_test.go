//go:build integration || full

package indexing_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/elastictest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

func open(t *testing.T) (*side, *elastictest.Server) {
	t.Helper()
	server := elastictest.New(t)
	return newSide(t, pgtest.URL(t), connect(t, server.URL), searchtest.Sales(t),
		listing.Options{List: []string{"customer", "total"}, Search: []string{"lines.name"}}), server
}

func blue(customer string) *orderv1.OrderState {
	return searchtest.Sale(customer, "9.50", "USD", "Kind of Blue", "")
}

// documents returns those of the only index.
func documents(t *testing.T, server *elastictest.Server) map[string]string {
	t.Helper()
	names := server.Names()
	if len(names) != 1 {
		t.Fatalf("the indexes are %v", names)
	}

	return server.Documents(names[0])
}

func ids(documents map[string]string) string {
	return strings.Join(slices.Sorted(maps.Keys(documents)), " ")
}

// A document has the row's fields and words. A stream that is no longer shown has none.
func TestDocumentsMirrorRows(t *testing.T) {
	t.Parallel()
	s, server := open(t)
	s.Apply(s.Event("a", 1, blue("ada")), s.Event("b", 1, blue("bea")), s.Event("a", 2, blue("cleo")))
	got := documents(t, server)
	want := `{"id":"a","created":1767225600000000,"updated":1767225602000000,"fields":{"customer":"cleo","total":9.5},"texts":{"a":["a","kind of blue"]}}`
	if ids(got) != "a b" || got["a"] != want {
		t.Errorf("the documents are %v\nwant %s", got, want)
	}

	hidden := blue("cleo")
	hidden.Status = orderv1.OrderStatus_ORDER_STATUS_CANCELLED
	s.Apply(s.Event("a", 3, hidden))
	if got := ids(documents(t, server)); got != "b" {
		t.Errorf("there are documents of %s", got)
	}
}

// Requests are as large as proxies allow, however many rows are read at once.
func TestRequestsAreFilled(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ rows, words, requests int }{{1200, 1, 1}, {30, 9000, 2}} {
		s, server := open(t)
		var events []event.Recorded
		for i := range c.rows {
			events = append(events,
				s.Event(fmt.Sprint("s", i), 1,
					searchtest.Sale("ada", "9.50", "USD", strings.Repeat("blue ", c.words), "")))
		}

		s.Apply(events...)
		if n := len(documents(t, server)); n != c.rows || server.Bulks() != c.requests {
			t.Errorf("%+v: %d documents in %d requests", c, n, server.Bulks())
		}
	}
}

// An event whose document is rejected is poison, so that the runner dead-letters its stream. If Elasticsearch has no
// room at the moment, the batch fails as a whole, to be sent again.
func TestRefusedDocuments(t *testing.T) {
	t.Parallel()
	s, server := open(t)
	events := []event.Recorded{s.Event("a", 1, blue("ada")), s.Event("b", 1, blue("bea"))}
	if err := s.Rows.Apply(t.Context(), searchtest.Batch(s.Rows, events...)); err != nil {
		t.Fatal(err)
	}

	batch := searchtest.Batch(s.Mirror, events...)
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusForbidden} {
		server.Reject(func(id string) int { return map[string]int{"b": status}[id] })
		var poison *readmodel.RejectionError
		if err := s.Mirror.Apply(t.Context(), batch); !errors.Is(err, event.ErrUnavailable) || errors.As(err, &poison) {
			t.Errorf("after %d: %v", status, err)
		}
	}

	server.Reject(func(id string) int { return map[string]int{"b": http.StatusBadRequest}[id] })
	var poison *readmodel.RejectionError
	require.ErrorAs(t, s.Mirror.Apply(t.Context(), batch), &poison)
	assert.EqualValues(t, "b", poison.Stream)
	assert.EqualValues(t, 1, poison.Offset)

	server.Reject(func(string) int { return http.StatusBadRequest })
	if rejected := runner.Rejections(s.Mirror.Apply(t.Context(), batch)); len(rejected) != len(events) {
		t.Errorf("one attempt rejected %v, want all %d events", rejected, len(events))
	}

	if at, found := s.Mirror.Checkpoint(); found {
		t.Errorf("the checkpoint is %+v", at)
	}

	server.Reject(nil)
	if err := s.Mirror.Apply(t.Context(), batch); err != nil {
		t.Error(err)
	}

	if got := ids(documents(t, server)); got != "a b" {
		t.Errorf("there are documents of %s", got)
	}
}

// An operator removes a wrong setting just after the index has rejected a document because of it.
func TestIndexIsRepairedDuringABatch(t *testing.T) {
	t.Parallel()
	s, server := open(t)
	statuses := map[string]int{"b": http.StatusBadRequest}
	server.Reject(func(id string) int {
		defer delete(statuses, id)
		return statuses[id]
	})

	s.Apply(s.Event("a", 1, blue("ada")), s.Event("b", 1, blue("bea")))
	assert.Contains(t, documents(t, server)["b"], `"customer":"bea"`)
}

// applied applies events to the index, and reports whether it does not have to wait for the rows.
func applied(t *testing.T, s *side, events ...event.Recorded) bool {
	t.Helper()
	err := s.Mirror.Apply(t.Context(), searchtest.Batch(s.Mirror, events...))
	if err != nil && !errors.Is(err, runner.ErrHeld) {
		t.Fatal(err)
	}

	return err == nil
}

// The index waits until the rows include an event, and until they have this program's schema version.
func TestRowsComeFirst(t *testing.T) {
	t.Parallel()
	s, server := open(t)
	e := s.Event("a", 1, blue("ada"))
	if applied(t, s, e) {
		t.Error("the index did not wait for the row")
	}

	if err := s.Rows.Apply(t.Context(), searchtest.Batch(s.Rows, e)); err != nil {
		t.Fatal(err)
	}

	schemaVersion := func(change string) {
		t.Helper()
		if _, err := s.Store.Pool().Exec(t.Context(),
			`UPDATE cqrsflow_meta.versions SET schema_version = schema_version `+change+
				` WHERE consumer = 'lab_tests'`); err != nil {
			t.Fatal(err)
		}
	}
	schemaVersion("- 1")
	if applied(t, s, e) || server.Bulks() > 0 {
		t.Errorf("the index was filled from rows of an earlier program, with %d requests", server.Bulks())
	}

	schemaVersion("+ 1")
	if err := s.Mirror.Apply(t.Context(), searchtest.Batch(s.Mirror, e)); err != nil {
		t.Error(err)
	}

	if got := ids(documents(t, server)); got != "a" {
		t.Errorf("there are documents of %s", got)
	}
}

// A crash of PostgreSQL can lose rows after the index has waited for them. The index must then wait again.
func TestRowsAreLostDuringABatch(t *testing.T) {
	t.Parallel()
	s, server := open(t)

	// These rows need two reads, and the first request is sent between them.
	var events []event.Recorded
	for i := range 600 {
		sale := searchtest.Sale("ada", "9.50", "USD", strings.Repeat("blue ", 500), "")
		events = append(events, s.Event(fmt.Sprint("s", i), 1, sale))
	}

	if err := s.Rows.Apply(t.Context(), searchtest.Batch(s.Rows, events...)); err != nil {
		t.Fatal(err)
	}

	loseRows := sync.OnceFunc(func() {
		const sql = `UPDATE cqrsflow_meta.checkpoints SET next_offset = 0 WHERE consumer = 'lab_tests'`
		if _, err := s.Store.Pool().Exec(t.Context(), sql); err != nil {
			t.Error(err)
		}
	})
	server.Reject(func(string) int {
		loseRows()
		return 0
	})

	if applied(t, s, events...) {
		t.Error("the progress was stored")
	}
}

// A new index leaves out old events of streams that have later ones. One that is searched must show what its checkpoint
// says, however long it was away.
func TestOldEventsOfStreamsThatHaveChanged(t *testing.T) {
	t.Parallel()
	for filled, want := range map[bool]string{false: "", true: "a"} {
		s, server := open(t)
		old := s.Event("a", 1, blue("ada"))
		old.RecordedTime = time.Now().Add(-2 * time.Hour)
		if err := s.Rows.Apply(t.Context(), searchtest.Batch(s.Rows, old, s.Event("a", 2, blue("bea")))); err != nil {
			t.Fatal(err)
		}

		if _, err := s.Store.Pool().Exec(t.Context(), `UPDATE cqrsflow_views.lab_tests_search SET filled = $1`,
			filled); err != nil {
			t.Fatal(err)
		}

		if !applied(t, s, old) || ids(documents(t, server)) != want {
			t.Errorf("filled: %v; the documents are %v", filled, documents(t, server))
		}
	}
}

// An event that the rows have dead-lettered is dead-lettered here, too, and retried once the row includes it.
func TestDeadLetteredRows(t *testing.T) {
	t.Parallel()
	s, server := open(t)
	first := s.Event("a", 1, blue("ada"))
	second := s.Event("a", 2, blue("bea"))
	third := s.Event("b", 1, blue("cleo"))
	s.Apply(first)
	park := func(to runner.Session, reason error) {
		t.Helper()
		b := searchtest.Batch(to, second, third)
		b.Events = b.Events[1:]
		b.AddDeadLetters = []readmodel.DeadLetter{{
			Stream: "a", Offset: second.Offset, Reason: reason.Error(), Attempts: 1, DeadLetteredAt: time.Now(),
			IsDependent: errors.Is(reason, runner.ErrDependent),
		}}
		if err := to.Apply(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	park(s.Rows, errors.New("a test"))
	var poison *readmodel.RejectionError
	if err := s.Mirror.Apply(t.Context(), searchtest.Batch(s.Mirror, second, third)); !errors.As(err, &poison) ||
		poison.Offset != second.Offset {
		t.Fatalf("an event whose row is dead-lettered: %v", err)
	}

	park(s.Mirror, poison.Err)
	retried := func() bool {
		t.Helper()
		all, err := s.Mirror.DeadLetters(t.Context())
		if err != nil || len(all) != 1 {
			t.Fatalf("%+v, %v", all, err)
		}

		return all[0].Retry
	}
	if retried() {
		t.Error("it is retried although its row is still dead-lettered")
	}

	drain := func(to runner.Session) {
		t.Helper()
		b := searchtest.Batch(to, second)
		b.To = b.From
		b.RemoveDeadLetters = []int64{second.Offset}
		if err := to.Apply(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	drain(s.Rows)
	if !retried() {
		t.Error("it is not retried although its row is up to date")
	}

	drain(s.Mirror)
	if got := documents(t, server); !strings.Contains(got["a"], "bea") || ids(got) != "a b" {
		t.Errorf("the documents are %v", got)
	}
}

// When other rows become active, a new index is requested, unless one has waited for them.
func TestNewRowsRenewTheIndex(t *testing.T) {
	t.Parallel()
	s, _ := open(t)
	e := s.Event("a", 1, blue("ada"))
	s.Apply(e)
	rows, err := s.Store.Versions(lists.Model{List: s.List})
	if err != nil {
		t.Fatal(err)
	}

	building := func() int {
		t.Helper()
		all, err := s.Versions.Versions(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		one, _ := rebuild.Of(all, operator.VersionBuilding)
		return one.Number
	}
	replace := func() {
		t.Helper()
		next, _, err := rows.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		sink, err := rows.Prepare(t.Context(), next.Number)
		if err != nil {
			t.Fatal(err)
		}

		session, err := sink.Open(t.Context(), searchtest.Batch(s.Rows, e).Partition)
		if err != nil {
			t.Fatal(err)
		}

		if building() > 0 {
			waiting, err := s.Versions.Prepare(t.Context(), building())
			if err != nil {
				t.Fatal(err)
			}

			index, err := waiting.Open(t.Context(), searchtest.Batch(s.Rows, e).Partition)
			if err != nil {
				t.Fatal(err)
			}

			if err := index.Apply(t.Context(), searchtest.Batch(index, e)); !errors.Is(err, runner.ErrHeld) {
				t.Errorf("while the rows are being replaced, a new index is filled: %v", err)
			}
		}

		if err := session.Apply(t.Context(), searchtest.Batch(session, e)); err != nil {
			t.Fatal(err)
		}

		ends := func(context.Context) ([]runner.End, error) {
			return []runner.End{{Partition: searchtest.Batch(s.Rows, e).Partition, End: e.Offset + 1}}, nil
		}
		if ok, err := rows.Switch(t.Context(), next.Number, ends); err != nil || !ok {
			t.Fatalf("switched: %v, %v", ok, err)
		}
	}
	replace()
	first := building()
	if first != 2 {
		t.Fatalf("version %d of the index is being built", first)
	}

	replace() // the index was requested before these rows
	if next := building(); next != 3 {
		t.Errorf("version %d of the index is being built", next)
	}
}

// After the loss of the database, a session of the former index stores no progress for the new one, which would lack
// documents.
func TestNoProgressForAnotherIndex(t *testing.T) {
	t.Parallel()
	s, _ := open(t)
	e := s.Event("a", 1, blue("ada"))
	if err := s.Rows.Apply(t.Context(), searchtest.Batch(s.Rows, e)); err != nil {
		t.Fatal(err)
	}

	if _, err := s.Store.Pool().Exec(t.Context(),
		`UPDATE `+s.Store.Version(s.Index.Name(), 1)+`.documents SET suffix = 'new'`); err != nil {
		t.Fatal(err)
	}

	if applied(t, s, e) {
		t.Error("the progress was stored")
	}
}

// Once the checkpoint has passed a Forgotten event, no search may find the erased data. Other events need no refresh.
func TestErasureRefreshesIndex(t *testing.T) {
	t.Parallel()
	s, server := open(t)
	s.Put("a", blue("ada"))
	s.Refresh()
	before := server.Refreshes()

	s.Apply(s.Event("a", 2, blue("bea")))
	if got := server.Refreshes() - before; got != 0 {
		t.Errorf("got %d refreshes after an ordinary event, want 0", got)
	}

	forgotten := s.Event("a", 3, blue("bea"))
	if err := s.Rows.Apply(t.Context(), searchtest.Batch(s.Rows, forgotten)); err != nil {
		t.Fatal(err)
	}

	forgotten.Type = personal.ForgottenType
	if err := s.Mirror.Apply(t.Context(), searchtest.Batch(s.Mirror, forgotten)); err != nil {
		t.Fatal(err)
	}

	if got := server.Refreshes() - before; got != 1 {
		t.Errorf("got %d refreshes after a Forgotten event, want 1", got)
	}
}
