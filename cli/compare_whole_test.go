//go:build integration || full

package cli

import (
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/variants/compare"
)

type comparison struct {
	Consequences struct {
		Reactors, Deadlines []string
		ChangeTotals        bool
	}
	Metrics []struct {
		Control, Candidate, Before float64
		Months                     []struct{ Month string }
	}
	Whole struct {
		Streams []struct {
			Count, Differ, NotReproduced int
			Examples                     []struct {
				Stream    string
				Candidate struct {
					Cents int64 `json:",string"`
				}
				Cause struct{ Stream, CommandType string }
			}
		}
	}
}

func (s importSystem) compare(args string) (report comparison) {
	s.t.Helper()
	out, _ := s.run(0, "compare --json "+args, "")
	require.NoError(s.t, json.Unmarshal([]byte(out), &report))
	return report
}

// eventCount returns a metric that counts the events of a type.
func eventCount[E proto.Message](aggregate string) compare.Metric {
	of := func(events []proto.Message) (count float64) {
		for _, e := range events {
			if _, isCounted := e.(E); isCounted {
				count++
			}
		}

		return count
	}
	return compare.Metric{Aggregate: aggregate, Name: "count", Title: "Count", Of: of}
}

func countIn(events map[string][]string, eventType, from string) (count float64) {
	for _, stream := range events {
		for _, e := range stream {
			if name, day, _ := strings.Cut(e, " "); name == eventType && day >= from {
				count++
			}
		}
	}

	return count
}

// reviewWeekly collects a quarter of the instalment each week.
func reviewWeekly(c decider.CommandInfo, s *lendingv1.Loan, _ *lendingv1.Review) (decider.Events, error) {
	due := &lendingv1.InstalmentDue{Account: s.GetAccount(), Cents: s.GetInstalment() / 4}
	if s.GetMonthsLeft() > 1 {
		due.NextReview = timestamppb.New(c.Time.AddDate(0, 0, 7))
	}

	return decider.Events{due}, nil
}

func TestAWholeComparisonRunsSagasAndDeadlines(t *testing.T) {
	t.Parallel()
	weekly := decider.Variant("weekly", decider.Handle(reviewWeekly, decider.Internal))
	parts := append(lending.Parts(weekly), compare.Part(eventCount[*lendingv1.Bounced]("account")))
	s := startImportSystem(t, withTenantsAndServers(parts...)...)

	// A command of today precedes the history, and another one follows it while the deadlines are paused.
	const today = "publish t/account/%s open {\"iban\":\"%[1]s\"}"
	s.run(0, fmt.Sprintf(today, "first"), "")
	files := bankFiles(rand.New(rand.NewPCG(3, 1)))
	s.run(0, s.arguments("t", files...)+" --deadlines fire --overdue keep", "")
	s.run(0, fmt.Sprintf(today, "last"), "")

	const bounced = "lending.v1.Bounced"
	recorded := s.eventsIn("t")
	mem := importInMemory(t, lending.Parts(weekly, decider.DefaultVariant("weekly")), sendToBank, files...)
	changed := eventsInMemory(mem)
	require.NotEqual(t, countIn(recorded, bounced, ""), countIn(changed, bounced, ""))

	r := s.compare("loan --whole")
	assert.InDelta(t, countIn(recorded, bounced, ""), r.Metrics[0].Control, 0)
	assert.InDelta(t, countIn(changed, bounced, ""), r.Metrics[0].Candidate, 0)
	assert.Equal(t, "1994-02", r.Metrics[0].Months[0].Month)

	accounts := r.Whole.Streams[0]
	assert.Equal(t, 7, accounts.Count)
	assert.Zero(t, accounts.NotReproduced)
	require.NotEmpty(t, accounts.Examples)
	assert.Equal(t, "lending.v1.Review", accounts.Examples[0].Cause.CommandType)
	for _, example := range accounts.Examples {
		want := mem.State(lending.Accounts, event.StreamID(path.Base(example.Stream)))
		assert.Equal(t, want.GetCents(), example.Candidate.Cents, example.Stream)
	}

	r = s.compare("loan --whole --effective-from 1994-03-05")
	assert.InDelta(t, countIn(recorded, bounced, "1994-03-05"), r.Metrics[0].Control, 0)
	assert.InDelta(t, countIn(recorded, bounced, ""), r.Metrics[0].Control+r.Metrics[0].Before, 0)
	assert.Zero(t, r.Whole.Streams[0].NotReproduced)

	r = s.compare("loan --whole --effective-to 1994-03-05")
	assert.InDelta(t, countIn(recorded, bounced, "")-countIn(recorded, bounced, "1994-03-05"), r.Metrics[0].Control, 0)
	assert.Zero(t, r.Whole.Streams[0].NotReproduced)

	r = s.compare("loan")
	assert.Equal(t, []string{"saga"}, r.Consequences.Reactors)
	assert.Equal(t, []string{"loan.nextReview"}, r.Consequences.Deadlines)
	assert.Empty(t, r.Metrics)
	out, _ := s.run(1, "compare loan --max-diff 100%", "")
	assert.Contains(t, out, "Failed: the share of differences is incomplete")

	// The system fires all overdue deadlines at once, so their sagas overlap.
	s.run(0, "consumer resume loan.nextReview --yes", "")
	poll.Within(t, time.Minute, "all instalments are due", func() bool {
		return countIn(s.eventsIn("t"), "lending.v1.InstalmentDue", "") == 5*12
	})

	r = s.compare("loan --whole --control v1 --candidate v1")
	assert.Greater(t, r.Metrics[0].Control, countIn(recorded, bounced, ""))
	assert.InDelta(t, r.Metrics[0].Control, r.Metrics[0].Candidate, 0)
	assert.Zero(t, r.Whole.Streams[0].Differ+r.Whole.Streams[1].Differ)
}

// Without a reactor, an import does not keep the order of rows in different partitions.
func TestAWholeComparisonReproducesAnImportOfSeparateStreams(t *testing.T) {
	t.Parallel()
	s := startImportSystem(t,
		withTenantsAndServers(invoicesPart, compare.Part(eventCount[*lendingv1.Reminded]("invoice")))...)

	// Each invoice is paid just in time, until the end.
	var rows []datedRow
	for i := range 2000 {
		rows = append(rows, datedRow{day: i % 100 * 6, stream: fmt.Sprint("i", i/100)})
	}

	for i := range 500 {
		rows = append(rows, datedRow{day: i, stream: fmt.Sprint("once", i)})
	}

	s.run(0, s.arguments("t", datedFile{command: "invoice/book", rows: rows})+" --deadlines fire --overdue keep", "")
	r := s.compare("invoice --whole --candidate v1")
	assert.Equal(t, 520, r.Whole.Streams[0].Count)
	assert.Zero(t, r.Whole.Streams[0].NotReproduced)
	assert.InDelta(t, 500, r.Metrics[0].Control, 0)
}

func TestEachBranchOfASagaHasItsOwnCause(t *testing.T) {
	t.Parallel()
	bookTimes := func(factor int64) decider.Option {
		book := func(_ decider.CommandInfo, _ *lendingv1.Account, c *lendingv1.Book) (decider.Events, error) {
			return decider.Events{&lendingv1.Booked{Cents: factor * c.GetCents()}}, nil
		}
		return decider.Handle(book)
	}
	till := decider.New[*lendingv1.Account]("till", bookTimes(1), decider.Variant("double", bookTimes(2)),
		decider.Handle(func(decider.CommandInfo, *lendingv1.Account, *lendingv1.Relay) (decider.Events, error) {
			return decider.Events{&lendingv1.Relayed{}}, nil
		}),
		decider.Apply(func(s *lendingv1.Account, e *lendingv1.Booked) { s.Cents += e.GetCents() }),
		decider.Ignore[*lendingv1.Relayed]())
	copies := decider.New[*lendingv1.Loan]("copy",
		decider.Handle(func(_ decider.CommandInfo, _ *lendingv1.Loan, c *lendingv1.AddArrears) (decider.Events, error) {
			return decider.Events{&lendingv1.ArrearsAdded{Cents: c.GetCents()}}, nil
		}),
		decider.Apply(func(s *lendingv1.Loan, e *lendingv1.ArrearsAdded) { s.Arrears += e.GetCents() }))

	// A relay books on the tills a and b, and each booking is copied to another stream.
	saga := reactor.Spec{Name: "saga", BeginAt: consumers.Start, On: []reactor.Handler{
		reactor.OnEach(func(*event.Recorded, *lendingv1.Relayed) iter.Seq2[event.StreamID, *lendingv1.Book] {
			return func(yield func(event.StreamID, *lendingv1.Book) bool) {
				_ = yield("a", &lendingv1.Book{Cents: 1}) && yield("b", &lendingv1.Book{Cents: 1})
			}
		}),
		reactor.Handle(func(e *event.Recorded, booked *lendingv1.Booked) (event.StreamID, *lendingv1.AddArrears) {
			return e.Stream, &lendingv1.AddArrears{Cents: booked.GetCents()}
		}),
	}}
	s := startImportSystem(t, withTenantsAndServers(
		cqrsflow.Aggregate(till), cqrsflow.Aggregate(copies), reactor.Part(saga), compare.Part())...)
	s.run(0, "import till/relay - --tenant t --stream id --key id", "id\nx\n")

	// Both variants decide this in the same way, which must not end the difference.
	s.run(0, `publish t/copy/a add-arrears {"cents":5}`, "")

	causes := map[string]string{}
	for _, final := range s.compare("till --whole").Whole.Streams {
		for _, example := range final.Examples {
			causes[example.Stream] = example.Cause.Stream
		}
	}

	want := map[string]string{"t/till/a": "t/a", "t/copy/a": "t/a", "t/till/b": "t/b", "t/copy/b": "t/b"}
	assert.Equal(t, want, causes)
}
