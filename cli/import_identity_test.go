//go:build integration || full

package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
)

// tills books any amount, with either of two commands.
func tills(commands ...decider.Option) []cqrsflow.Part {
	till := decider.New[*lendingv1.Account]("till", append(commands, decider.Ignore[*lendingv1.Booked]())...)
	return []cqrsflow.Part{cqrsflow.Aggregate(till), embedded.Config{Kafka: "127.0.0.1:0"}.Part()}
}

func bookWith[C interface {
	*lendingv1.Book | *lendingv1.Collect
	GetCents() int64
}](_ decider.CommandInfo, _ *lendingv1.Account, command C) (decider.Events, error) {
	return decider.Events{&lendingv1.Booked{Cents: command.GetCents()}}, nil
}

func TestAnImportRefusesRowsThatItMightNotRecognize(t *testing.T) {
	t.Parallel()
	book, collect := decider.Handle(bookWith[*lendingv1.Book]), decider.Handle(bookWith[*lendingv1.Collect])
	s := startImportSystem(t, tills(book, collect)...)
	const header = "ref,day,till,cents\n"
	const flags = " - --stream till --key ref,day --time day"
	refused := func(args, rows, want string) {
		t.Helper()
		before := s.eventsIn("")
		_, errs := s.run(1, args, header+rows)
		assert.Contains(t, errs, want)
		assert.Equal(t, before, s.eventsIn(""))
	}

	first := "008,2026-03-02 10:00,007,5\n9,2026-03-02 10:00,12,5\n"
	s.run(0, "import till/book"+flags, header+first)
	report, _ := s.run(0, "import till/book - --key DAY,Ref --stream till --time day --time-zone UTC", header+first)
	assert.Contains(t, report, "nothing changed")

	for _, other := range []string{"--time-zone Europe/Berlin", "--key till", "--date-order mdy", "--encoding latin1"} {
		refused("import till/book"+flags+" "+other, first, "has last run with `--key=day,ref --time=day`")
	}

	for rows, want := range map[string]string{
		"8,2026-03-02 10:00,12,5\n":                  `00Z, 8", but there is already "2026-03-02T10:00:00Z, 008"`,
		"09,2026-03-02 10:00,12,5\n":                 `00Z, 09", but there is already`,
		"1,2026-03-03,7,5\n":                         `the stream "7", but there is already "007"`,
		"1,2026-03-03,012,5\n":                       `the stream "012", but there is already "12"`,
		"1,2026-03-03,5,5\n2,2026-03-03,05,5\n":      `line 3 of - has the stream "05"`,
		"0077,2026-03-03,12,5\n77,2026-03-03,12,5\n": "line 3 of - has the key",
	} {
		refused("import till/book"+flags, rows, want)
	}

	s.run(0, "import till/book"+flags, header+"8,2026-03-03,12,5\n7,2026-03-02 10:00,007,5\n")
	s.run(0, "import till/book"+flags+" --zeros-differ", header+"8,2026-03-02 10:00,7,5\n")
	s.run(0, "import till/book"+flags, header+"8,2026-03-02 10:00,7,5\n"+first) // Both spellings are known now.

	overlapping := filepath.Join(t.TempDir(), "march.csv")
	require.NoError(t, os.WriteFile(overlapping, []byte(header+"x,2026-03-05,12,5\n"), 0o600))
	refused("import till/book"+flags+" till/book "+overlapping+" --stream till --key ref,day --time day",
		"x,2026-03-05,007,5\n", "march.csv has the key of line 2 of -")

	// The command line of the next release has only the new command.
	var err error
	s.prog, err = program.New(tills(collect)...)
	require.NoError(t, err)
	const renamed = "import till/collect" + flags + " --renamed-from lending.v1.Book"
	refused("import till/collect"+flags, first, "add --renamed-from lending.v1.Book")
	refused(renamed+"s", first, "no row has been imported as till/lending.v1.Books")

	grown := first + "10,2026-03-04,new,5\n"
	for _, want := range []string{"1 accepted, 2 imported before", "nothing changed"} {
		report, _ = s.run(0, renamed, header+grown)
		assert.Contains(t, report, want)
	}

	refused("import till/collect"+flags, grown, "add --renamed-from lending.v1.Book")
	s.run(0, renamed+" --time-zone Asia/Tokyo --new-flags", header+"11,2026-03-05,new,5\n")
	refused(renamed, grown, "has last run with `--key=day,ref --time=day --time-zone=Asia/Tokyo`")
}

func TestAnImportKnowsTheRowsOfARenamedAggregate(t *testing.T) {
	t.Parallel()
	book, collect := decider.Handle(bookWith[*lendingv1.Book]), decider.Handle(bookWith[*lendingv1.Collect])
	safe := decider.New[*lendingv1.Account]("safe", collect, decider.Ignore[*lendingv1.Booked]())
	s := startImportSystem(t, append(tills(book), cqrsflow.Aggregate(safe))...)
	const flags, rows = " - --stream id --key id", "id,cents\na,1\n"
	s.run(0, "import safe/collect"+flags, rows)

	var err error
	s.prog, err = program.New(tills(book)...)
	require.NoError(t, err)
	_, errs := s.run(1, "import till/book"+flags, rows)
	assert.Contains(t, errs, "add --renamed-from safe/lending.v1.Collect")

	report, _ := s.run(0, "import till/book"+flags+" --renamed-from safe/lending.v1.Collect", rows)
	assert.Contains(t, report, "nothing changed")
}
