//go:build integration || full

package cli

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
)

var firstDay = time.Date(1994, 1, 1, 0, 0, 0, 0, time.UTC)

// datedFile is a file for an import without code. Its rows also describe the commands for the runtime in memory.
type datedFile struct {
	command, columns string
	rows             []datedRow
}

type datedRow struct {
	day            int
	stream, fields string
	body           proto.Message
}

func (r datedRow) time() time.Time { return firstDay.AddDate(0, 0, r.day) }

func byDay(a, b datedRow) int { return a.day - b.day }

// arguments writes the files, and returns the arguments that import them.
func (s importSystem) arguments(tenant string, files ...datedFile) string {
	args := "import --tenant " + tenant
	for _, file := range files {
		text := "ref,day,id" + file.columns + "\n"
		for i, row := range slices.SortedStableFunc(slices.Values(file.rows), byDay) {
			text += fmt.Sprintf("r%d,%s,%s%s\n", i, row.time().Format(time.DateOnly), row.stream, row.fields)
		}

		path := filepath.Join(s.t.TempDir(), "rows.csv")
		require.NoError(s.t, os.WriteFile(path, []byte(text), 0o600))
		args += " " + file.command + " " + path + " --stream id --key ref --time day"
	}

	return args
}

// eventsIn returns the types and days of the events of a tenant, by stream.
func (s importSystem) eventsIn(tenant string) map[string][]string {
	pool, err := s.app.Pool(s.t.Context())
	require.NoError(s.t, err)
	rows, _ := pool.Query(s.t.Context(), `SELECT stream, type, time FROM cqrsflow_views.all_history_events
		WHERE tenant = $1 ORDER BY version`, tenant)

	events := map[string][]string{}
	var stream, eventType string
	var at time.Time
	_, err = pgx.ForEachRow(rows, []any{&stream, &eventType, &at}, func() error {
		events[stream] = append(events[stream], eventType+" "+at.UTC().Format(time.DateOnly))
		return nil
	})
	require.NoError(s.t, err)
	return events
}

// importInMemory sends the rows to the runtime in memory, which defines the result of an import.
func importInMemory(
	t *testing.T, parts []cqrsflow.Part, send func(*cqrsflowtest.Memory, datedRow), files ...datedFile,
) *cqrsflowtest.Memory {
	var rows []datedRow
	for _, file := range files {
		rows = append(rows, file.rows...)
	}

	mem := cqrsflowtest.InMemory(t, firstDay, parts...)
	for _, row := range slices.SortedStableFunc(slices.Values(rows), byDay) {
		mem.AdvanceTo(row.time())
		send(mem, row)
	}

	return mem
}

// eventsInMemory is like eventsIn.
func eventsInMemory(mem *cqrsflowtest.Memory) map[string][]string {
	events := map[string][]string{}
	for _, e := range mem.AllEvents() {
		events[string(e.Stream)] = append(events[string(e.Stream)], e.Type+" "+e.Time.Format(time.DateOnly))
	}

	return events
}

func (s importSystem) isPaused(deadline string) bool {
	list, _ := s.run(0, "consumer list", "")
	for line := range strings.Lines(list) {
		if strings.HasPrefix(line, deadline+" ") {
			return strings.Contains(line, "paused")
		}
	}

	require.Fail(s.t, "there is no consumer "+deadline, list)
	return false
}

func withTenantsAndServers(parts ...cqrsflow.Part) []cqrsflow.Part {
	return append(parts, cqrsflow.Tenants(), embedded.Config{Kafka: "127.0.0.1:0"}.Part())
}

// bankFiles returns accounts, loans and deposits. Whether an instalment bounces depends on their order.
func bankFiles(random *rand.Rand) []datedFile {
	accounts := datedFile{command: "account/open", columns: ",iban"}
	loans := datedFile{command: "loan/grant", columns: ",account,instalment,months"}
	deposits := datedFile{command: "account/book", columns: ",cents"}
	for i := range 5 {
		account := fmt.Sprint("a", i)
		day := random.IntN(2) * 7
		accounts.rows = append(accounts.rows, datedRow{day, account, "," + account, &lendingv1.Open{Iban: account}})
		grant := &lendingv1.Grant{Account: account, Instalment: 100, Months: 12}
		loans.rows = append(loans.rows, datedRow{day, fmt.Sprint("l", i), "," + account + ",100,12", grant})

		for month := 1; month <= 4; month++ { // on the day before the instalment, on its day, or on the next
			due := firstDay.AddDate(0, month, day).Sub(firstDay).Hours() / 24
			deposits.rows = append(deposits.rows,
				datedRow{int(due) + random.IntN(3) - 1, account, ",60", &lendingv1.Book{Cents: 60}})
		}
	}

	return []datedFile{accounts, loans, deposits}
}

func sendToBank(mem *cqrsflowtest.Memory, row datedRow) {
	if _, isLoan := row.body.(*lendingv1.Grant); isLoan {
		mem.Send(lending.Loans, event.StreamID(row.stream), row.body)
	} else {
		mem.Send(lending.Accounts, event.StreamID(row.stream), row.body)
	}
}

func TestAnImportFiresDeadlinesBetweenItsRows(t *testing.T) {
	t.Parallel()
	s := startImportSystem(t, withTenantsAndServers(lending.Parts()...)...)
	for seed, flag := range []string{"", " --same-time-independent"} {
		tenant := fmt.Sprint("t", seed)
		files := bankFiles(rand.New(rand.NewPCG(uint64(seed), 1)))
		want := eventsInMemory(importInMemory(t, lending.Parts(), sendToBank, files...))
		for stream := range want {
			want[stream] = slices.DeleteFunc(want[stream], isReminder) // It has FiringTime.
		}

		args := s.arguments(tenant, files...) + flag
		_, errs := s.run(2, args, "")
		assert.Contains(t, errs, "loan.nextReview, loan.remindAt")
		assert.Empty(t, s.eventsIn(tenant))
		assert.False(t, s.isPaused("loan.nextReview"))

		// The import stops in the saga of the first deadline.
		args += " --deadlines fire"
		s.pause("saga")
		report, _ := s.run(1, args, "")
		assert.Contains(t, report, "stay paused, for all streams: loan.nextReview, loan.remindAt")
		s.run(0, "consumer resume saga", "")

		report, _ = s.run(1, args, "")
		assert.Contains(t, report, "loan.nextReview is overdue since 1994-0")
		assert.Contains(t, report, "because they have cqrsflow.FiringTime: loan.remindAt")
		assert.Equal(t, want, s.eventsIn(tenant))

		s.run(0, args+" --overdue keep", "")
		assert.Equal(t, want, s.eventsIn(tenant))
		assert.True(t, s.isPaused("loan.nextReview"))

		_, errs = s.run(1, "consumer resume loan.nextReview", "")
		assert.Contains(t, errs, "An import has paused the deadline")

		forgotten := datedFile{command: "account/collect", columns: ",cents", rows: []datedRow{{9, "a0", ",1", nil}}}
		_, errs = s.run(1, s.arguments(tenant, forgotten)+" --deadlines fire", "")
		assert.Contains(t, errs, "begins at 1994-01-10T00:00:00Z, but an earlier import has fired the deadline")

		_, errs = s.run(1, s.arguments("other", files...)+" --deadlines fire", "")
		assert.Contains(t, errs, "an import for the tenant "+tenant+" has paused the deadline")

		s.run(0, args+" --overdue fire", "")
		later := s.eventsIn(tenant)["l0"]
		assert.Len(t, slices.DeleteFunc(slices.Clone(later), isNoInstalment), 12)
		assert.True(t, slices.ContainsFunc(later, isReminder), later)
		assert.False(t, s.isPaused("loan.nextReview"))
		assert.False(t, s.isPaused("loan.remindAt"))
	}
}

func isReminder(e string) bool     { return strings.HasPrefix(e, "lending.v1.Reminded") }
func isNoInstalment(e string) bool { return !strings.HasPrefix(e, "lending.v1.InstalmentDue") }

// invoices have two deadlines and no reactor. A payment puts off the review by a week, and a missed review is followed
// by a reminder. The review of the invoice "stuck" is rejected.
var invoices = decider.New[*lendingv1.Loan]("invoice",
	decider.Handle(func(c decider.CommandInfo, _ *lendingv1.Loan, _ *lendingv1.Book) (decider.Events, error) {
		return decider.Events{&lendingv1.Granted{NextReview: timestamppb.New(c.Time.AddDate(0, 0, 7))}}, nil
	}),
	decider.Handle(func(c decider.CommandInfo, _ *lendingv1.Loan, _ *lendingv1.Review) (decider.Events, error) {
		if c.Stream == "stuck" {
			return nil, event.Reject("not_now", "it is stuck")
		}

		return decider.Events{&lendingv1.ArrearsAdded{RemindAt: timestamppb.New(c.Time.AddDate(0, 0, 3))}}, nil
	}),
	decider.Handle(func(decider.CommandInfo, *lendingv1.Loan, *lendingv1.Remind) (decider.Events, error) {
		return decider.Events{&lendingv1.Reminded{}}, nil
	}),
	decider.Apply(func(s *lendingv1.Loan, e *lendingv1.Granted) { s.NextReview = e.GetNextReview() }),
	decider.Apply(func(s *lendingv1.Loan, e *lendingv1.ArrearsAdded) {
		s.NextReview = nil
		s.RemindAt = e.GetRemindAt()
	}),
	decider.Apply(func(s *lendingv1.Loan, _ *lendingv1.Reminded) { s.RemindAt = nil }))

var invoicesPart = cqrsflow.Aggregate(invoices, cqrsflow.List(),
	cqrsflow.Deadline("next_review", &lendingv1.Review{}, cqrsflow.DueTime),
	cqrsflow.Deadline("remind_at", &lendingv1.Remind{}, cqrsflow.DueTime))

func TestAnImportKeepsTheOrderOfEachStreamAndItsDeadlines(t *testing.T) {
	t.Parallel()
	s := startImportSystem(t, withTenantsAndServers(invoicesPart)...)
	payments := func(rows ...datedRow) datedFile { return datedFile{command: "invoice/book", rows: rows} }

	random := rand.New(rand.NewPCG(1, 2))
	var rows []datedRow
	for range 150 {
		rows = append(rows, datedRow{day: random.IntN(100), stream: fmt.Sprint("i", random.IntN(12))})
	}

	send := func(mem *cqrsflowtest.Memory, row datedRow) {
		mem.Send(invoices, event.StreamID(row.stream), &lendingv1.Book{})
	}

	// An operator's pause stays, and the overdue deadlines of one tenant do not fire on the clock of another.
	s.pause("invoice.nextReview")
	s.run(0, s.arguments("held", payments(datedRow{stream: "i"}))+" --deadlines hold --overdue keep", "")
	assert.False(t, s.isPaused("invoice.remindAt"))

	args := s.arguments("many", payments(rows...)) + " --deadlines fire"
	s.run(0, args+" --overdue keep", "")
	mem := importInMemory(t, []cqrsflow.Part{invoicesPart}, send, payments(rows...))
	assert.Equal(t, eventsInMemory(mem), s.eventsIn("many"))

	s.run(0, args+" --overdue fire", "")
	assert.True(t, s.isPaused("invoice.nextReview"))
	assert.False(t, s.isPaused("invoice.remindAt"))
	assert.Len(t, s.eventsIn("held")["i"], 1)

	stuck := payments(datedRow{stream: "stuck"}, datedRow{day: 9, stream: "stuck"})
	_, errs := s.run(1, s.arguments("stuck", stuck)+" --deadlines fire", "")
	assert.Contains(t, errs, "stays due at 1994-01-08T00:00:00Z, because its command was refused (not_now")
	assert.Len(t, s.eventsIn("stuck")["stuck"], 1)

	const fromInput = "import invoice/book - --tenant wrong --stream id --key id --deadlines fire"
	_, errs = s.run(1, fromInput+" --time day", "id,day\na,1994-01-02\nb,1994-01-01\n")
	assert.Contains(t, errs, "line 3 of - (1994-01-01T00:00:00Z) is earlier than line 2")
	_, errs = s.run(1, fromInput, "id\na\n")
	assert.Contains(t, errs, "line 2 of - has no effective time")
}
