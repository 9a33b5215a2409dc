//go:build integration || full

package cli

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// ledger is an import whose rows open a purse, credit it, or transfer money to another one.
var ledger = imports.Spec{
	Name:    "ledger",
	Columns: []string{"entry", "action", "purse", "amount", "to"},
	Key:     func(row *imports.Row) string { return row.Text("entry") },
	Grouped: true,
	Commands: func(rows []*imports.Row) (commands []imports.Command, _ error) {
		for _, row := range rows {
			command := imports.Command{Stream: row.ID("purse")}
			switch amount := row.Int32("amount"); row.Text("action") {
			case "open":
				command.Body = &schoolv1.OpenWallet{Balance: amount}
			case "credit":
				command.Body = &schoolv1.Credit{Amount: amount}
			case "transfer":
				command.Body = &schoolv1.Transfer{To: row.Text("to"), Amount: amount}
			default:
				row.Fail("action", "it must be open, credit or transfer")
			}

			commands = append(commands, command)
		}

		return commands, nil
	},
}

const ledgerHeader = "entry,action,purse,amount,to\n"

// purseParts has a saga of two steps: a transfer is credited, and the credit of a purse "taxed-X" is copied to "tax-X".
// Its subscriber never returns for the purse "stuck".
func purseParts() []cqrsflow.Part {
	taxes := reactor.Spec{Name: "taxes", BeginAt: consumers.Start, On: []reactor.Handler{
		reactor.Handle(func(e *event.Recorded, credited *schoolv1.Credited) (event.StreamID, *schoolv1.Credit) {
			if name, isTaxed := strings.CutPrefix(string(e.Stream), "taxed-"); isTaxed {
				return event.StreamID("tax-" + name), &schoolv1.Credit{Amount: credited.GetAmount()}
			}

			return "", nil
		}),
	}}
	mails := subscriber.Spec{Name: "mails", BeginAt: consumers.Start, On: []subscriber.Handler{
		subscriber.On(func(ctx context.Context, e *event.Recorded, _ *schoolv1.WalletOpened) error {
			if e.Stream == "stuck" {
				<-ctx.Done()
			}

			return ctx.Err()
		}),
	}}
	return append(saga.Parts(true), reactor.Part(taxes), subscriber.Part(mails), imports.Part(ledger),
		embedded.Config{Kafka: "127.0.0.1:0"}.Part())
}

// importSystem is a running application, and its command line.
type importSystem struct {
	t    *testing.T
	prog *program.Program
	app  *cqrsflow.App
	dir  string
	// importFlags are added to each import.
	importFlags string
}

func startImportSystem(t *testing.T, parts ...cqrsflow.Part) importSystem {
	t.Helper()
	testmode.RequireServers(t)

	cfg := cqrsflow.Config{
		DataDir: t.TempDir(), OpsAddr: "127.0.0.1:0", Partitions: 2,
		Logger: slog.New(slog.DiscardHandler),
	}
	server, err := cqrsflow.New(cfg, parts...)
	require.NoError(t, err)

	ended := make(chan error, 1)
	go func() { ended <- server.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-ended) })
	require.NoError(t, server.Ready(t.Context()))

	prog, err := program.New(parts...)
	require.NoError(t, err)
	return importSystem{t: t, prog: prog, app: server, dir: cfg.DataDir}
}

func (s importSystem) in(t *testing.T) importSystem {
	s.t = t
	return s
}

// run runs a subcommand, checks its exit code, and returns its output and its errors.
func (s importSystem) run(wantCode int, args, stdin string) (stdout, stderr string) {
	s.t.Helper()
	if strings.HasPrefix(args, "import ") {
		args += s.importFlags
	}

	var out, errs bytes.Buffer
	code := commandLine.Run(s.t.Context(), &cmdline.Env{
		Program: s.prog, Args: strings.Fields(args), Environ: []string{"CQRSFLOW_DATA=" + s.dir},
		Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs,
	})
	require.Equal(s.t, wantCode, code, "%s\n%s%s", args, &out, &errs)
	return out.String(), errs.String()
}

// load imports rows with the import "ledger", and returns the report.
func (s importSystem) load(wantCode int, rows string) string {
	s.t.Helper()
	report, _ := s.run(wantCode, "import ledger -", ledgerHeader+rows)
	return report
}

// credit is a Credited event.
type credit struct {
	Data []byte
	Time time.Time
}

// credits returns the credits of a purse, in any tenant, as the history has them now.
func (s importSystem) credits(purse string) []credit {
	s.t.Helper()
	pool, err := s.app.Pool(s.t.Context())
	require.NoError(s.t, err)
	rows, _ := pool.Query(s.t.Context(), `SELECT data, time FROM cqrsflow_views.all_history_events
		WHERE stream = $1 AND type = 'school.v1.Credited' ORDER BY version`, purse)
	credits, err := pgx.CollectRows(rows, pgx.RowToStructByPos[credit])
	require.NoError(s.t, err)
	return credits
}

func (s importSystem) amounts(purse string) (amounts []int) {
	s.t.Helper()
	for _, recorded := range s.credits(purse) {
		var credited schoolv1.Credited
		require.NoError(s.t, proto.Unmarshal(recorded.Data, &credited))
		amounts = append(amounts, int(credited.GetAmount()))
	}

	return amounts
}

// The cases share a system, and pause its consumers, so they run one after the other.
func TestImport(t *testing.T) {
	t.Parallel()
	system := startImportSystem(t, purseParts()...)
	system.importFlags = " --notify mails"
	for name, test := range map[string]func(importSystem){
		"sagas keep the order":          importSystem.sagasKeepTheOrder,
		"a paused reactor":              importSystem.aPausedReactorStopsTheImport,
		"a paused history":              importSystem.aPausedHistoryIsReported,
		"dead letters":                  importSystem.deadLettersAreReported,
		"changed rows":                  importSystem.aChangedRowIsNotApplied,
		"refused rows":                  importSystem.refusedRowsCanBeCorrected,
		"subscribers":                   importSystem.subscribersNeedConsent,
		"a wrong row":                   importSystem.aWrongRowPreventsTheImport,
		"columns without code":          importSystem.columnsBecomeFields,
		"independent rows wait at last": importSystem.independentRowsAreAwaitedAtTheEnd,
	} {
		t.Run(name, func(t *testing.T) { test(system.in(t)) })
	}
}

// Without the wait, each direct credit would overtake the two steps of the transfer before it.
func (s importSystem) sagasKeepTheOrder() {
	rows := "o1,open,stuck,0,\no2,open,taxed-o,0,\no3,open,tax-o,0,\n"
	var want []int
	for amount := 100; amount < 120; amount += 2 {
		rows += fmt.Sprintf("o%d,transfer,stuck,%d,taxed-o\no%d,credit,tax-o,%d,\n", amount, amount, amount+1, amount+1)
		want = append(want, amount, amount+1)
	}

	assert.Equal(s.t, "Read as CSV with commas, with the header in line 1.\n23 rows, 23 commands: 23 accepted\n",
		s.load(0, rows))
	assert.Equal(s.t, want, s.amounts("tax-o"))

	assert.Contains(s.t, s.load(0, rows), "everything had been imported before")
	assert.Equal(s.t, want, s.amounts("tax-o"))
}

func (s importSystem) independentRowsAreAwaitedAtTheEnd() {
	s.load(0, "i1,open,taxed-i,0,\ni2,open,tax-i,0,\n")
	s.pause("credits")
	rows := ledgerHeader + "i3,transfer,payer-i,5,taxed-i\ni4,credit,tax-i,6,\n"
	s.run(0, "import ledger - --independent --no-wait", rows)

	_, errs := s.run(1, "import ledger - --independent", rows)
	assert.Contains(s.t, errs, "the reactor credits is paused")

	s.run(0, "consumer resume credits", "")
	s.run(0, "import ledger - --independent", rows)
	assert.Equal(s.t, []int{6, 5}, s.amounts("tax-i"))
}

// pause returns when the consumer has stopped.
func (s importSystem) pause(name string) {
	s.t.Helper()
	s.run(0, "consumer pause "+name+" --reason test", "")
}

func (s importSystem) aPausedReactorStopsTheImport() {
	s.load(0, "p1,open,taxed-p,0,\np2,open,tax-p,0,\n")
	s.pause("credits")

	// The second run sends no new row either, because the saga of the first run is still open.
	rows := "p3,transfer,payer-p,1,taxed-p\np4,credit,tax-p,2,\n"
	for _, want := range []string{"1 accepted, 1 without an outcome", "0 accepted, 2 without an outcome"} {
		report, errs := s.run(1, "import ledger -", ledgerHeader+rows)
		assert.Contains(s.t, errs, "the reactor credits is paused")
		assert.Contains(s.t, report, want)
	}

	s.run(0, "consumer resume credits", "")
	assert.Contains(s.t, s.load(0, rows), "1 accepted, 1 imported before")
	assert.Equal(s.t, []int{1, 2}, s.amounts("tax-p"))
}

func (s importSystem) aPausedHistoryIsReported() {
	s.load(0, "h1,open,h,0,\n")
	s.pause("history")
	assert.Contains(s.t, s.load(1, "h2,credit,h,1,\n"), "because the read model history is paused")

	// Without the history, the import cannot know that h2 has taken effect in another stream.
	_, errs := s.run(1, "import ledger -", ledgerHeader+"h2,open,other-h,1,\n")
	assert.Contains(s.t, errs, "find the rows that have been imported before: the read model history is paused")

	s.run(0, "consumer resume history", "")
	s.load(0, "h2,credit,h,1,\n")
}

func (s importSystem) deadLettersAreReported() {
	rows := fmt.Sprintf("d1,open,d,0,\nd2,transfer,d2,5,nobody\nd3,transfer,d3,%d,d\nd4,transfer,d4,%d,d\n"+
		"d5,transfer,d5,1,d\n", saga.PoisonEventAmount, saga.PoisonCommandAmount)
	for range 2 {
		report := s.load(1, rows)
		assert.Contains(s.t, report, "Failed in reactors: 3 steps")
		assert.Contains(s.t, report, "line 3: credits got school.v1.Transfer of purse/d2, "+
			"but school.v1.Credit to purse/nobody was refused (purse_unknown)")
		assert.Contains(s.t, report, "line 4: credits got school.v1.Transfer of purse/d3, but it was not handled")
		assert.Contains(s.t, report, "line 5: credits got school.v1.Transfer of purse/d4, but school.v1.Credit to")
	}

	assert.Equal(s.t, []int{1}, s.amounts("d"))
	s.load(0, "d6,credit,d,2,\n") // The dead letters of another file do not count.
}

func (s importSystem) aChangedRowIsNotApplied() {
	s.load(0, "c1,open,c,0,\nc2,open,other-c,0,\nc3,credit,c,5,\nc3,credit,c,7,\n")
	for name, rows := range map[string]string{
		"another amount":      "c3,credit,c,6,\nc3,credit,c,7,\n",
		"another stream":      "c3,credit,other-c,5,\nc3,credit,other-c,7,\n",
		"another command":     "c3,transfer,c,5,other-c\nc3,credit,c,7,\n",
		"a line at the start": "c3,credit,c,1,\nc3,credit,c,5,\nc3,credit,c,7,\n",
		"a line less":         "c3,credit,c,5,\n",
	} {
		assert.Contains(s.t, s.load(1, rows), "line 2: row_changed", name)
		assert.Equal(s.t, []int{5, 7}, s.amounts("c"), name)
		assert.Empty(s.t, s.amounts("other-c"), name)
	}

	// After a crash in the middle of a group, its rest is still missing.
	report := s.load(0, "c9,credit,other-c,1,\nc3,credit,c,5,\nc3,credit,c,7,\nc3,credit,c,9,\n")
	assert.Contains(s.t, report, "2 accepted, 2 imported before")
	assert.Equal(s.t, []int{5, 7, 9}, s.amounts("c"))
}

func (s importSystem) refusedRowsCanBeCorrected() {
	path := filepath.Join(s.t.TempDir(), "refused.csv")
	rows := "r1,open,r,0,\nr2,credit,r,1,\nr3,credit,typo,3,\nr2,credit,typo,2,\n"
	report, _ := s.run(1, "import ledger - --refused "+path, ledgerHeader+rows)
	assert.Contains(s.t, report, "2 accepted, 2 refused (purse_unknown)")
	assert.Contains(s.t, report, "line 4: purse_unknown: it is not open")

	refused, err := os.ReadFile(path)
	require.NoError(s.t, err)
	assert.NotContains(s.t, string(refused), "r1")
	require.NoError(s.t, os.WriteFile(path, bytes.ReplaceAll(refused, []byte("typo"), []byte("r")), 0o600))

	_, errs := s.run(2, "import ledger "+path+" --refused "+path, "")
	assert.Contains(s.t, errs, "would overwrite "+path+", which")

	report, _ = s.run(0, "import ledger "+path, "")
	assert.Contains(s.t, report, "2 accepted, 1 imported before")
	assert.Equal(s.t, []int{1, 2, 3}, s.amounts("r"))
}

func (s importSystem) subscribersNeedConsent() {
	for _, flags := range []string{"", " --notify letters"} {
		unasked := s
		unasked.importFlags = flags
		_, errs := unasked.run(2, "import ledger -", ledgerHeader+"n1,open,n,0,\n")
		assert.Contains(s.t, errs, "--notify mails")
	}

	assert.Contains(s.t, s.load(0, "n1,open,n,0,\n"), "1 accepted")
}

func (s importSystem) aWrongRowPreventsTheImport() {
	_, errs := s.run(1, "import ledger -", ledgerHeader+"w1,open,w,0,\nw2,credit,w,one,\nw3,open,w,-1,\nw4,pay,w,1,\n")
	for _, want := range []string{
		"3 errors; nothing was sent", "line 3, column amount", "line 4: school.v1.OpenWallet: balance",
		"line 5, column action: it must be",
	} {
		assert.Contains(s.t, errs, want)
	}

	assert.Contains(s.t, s.load(0, "w1,open,w,0,\n"), "1 accepted")
}

func (s importSystem) columnsBecomeFields() {
	s.run(0, "import purse/open-wallet - --stream name --key name", `{"name": "BANK CHARGES", "balance": 1}`)
	s.run(0, "import purse/open-wallet - --stream name --key name --null NULL --new-flags",
		"name,balance\n10248,NULL")
	s.run(0, "import purse/credit - --stream name --key name --ids numbers "+
		"--time 2009-01-31 --time-zone Asia/Tokyo",
		"name,amount\n10248.0,3")
	assert.Equal(s.t, time.Date(2009, 1, 30, 15, 0, 0, 0, time.UTC), s.credits("10248")[0].Time.UTC())

	report, _ := s.run(0, "import purse/credit - --skip 1 --header ref,day,amount,text --only amount "+
		"--set purse=10248 --stream purse --key ref --time day --date-layout YYMMDD --new-flags",
		"Account 10248\nr-1;090201;4;Gebühr\n")
	assert.Equal(s.t, `Read as CSV with semicolons.
  Line 1 was skipped: "Account 10248"
  Dates and times without an offset are in UTC.
  The encoding is right if this value is: "Gebühr"
1 row, 1 command: 1 accepted
`, report)
	assert.Equal(s.t, []int{3, 4}, s.amounts("10248"))
	assert.Equal(s.t, time.Date(2009, 2, 1, 0, 0, 0, 0, time.UTC), s.credits("10248")[1].Time.UTC())

	const flags = "import purse/credit - --stream Konto --time Tag --column Betrag=amount --ignore Text --new-flags"
	clean := "Konto,Tag,Betrag,Text\nBANK CHARGES,2010-12-01,1200,a\nBANK CHARGES,2010-12-24,5,b\n"
	s.run(0, flags+" --key Konto,Tag", clean)

	excel := "Buchungen;;;\r\n;;;\r\nKONTO;TAG;BETRAG;TEXT\r\n" +
		"BANK CHARGES;24.12.2010;5;Geb\xfchr\r\n;;;\r\nBANK CHARGES;1.12.2010;1200;a\r\n"
	_, errs := s.run(1, flags+" --key tag,konto", excel)
	assert.Contains(s.t, errs, "line 4")
	assert.Contains(s.t, errs, "--encoding")

	report, _ = s.run(0, flags+" --key tag,konto --encoding windows-1252", excel)
	assert.Contains(s.t, report, "everything had been imported before")

	require.Equal(s.t, []int{1200, 5}, s.amounts("BANK_x20_CHARGES"))
	assert.Equal(s.t, time.Date(2010, 12, 24, 0, 0, 0, 0, time.UTC), s.credits("BANK_x20_CHARGES")[1].Time.UTC())
}

func TestImportKeepsTenantsApart(t *testing.T) {
	t.Parallel()
	s := startImportSystem(t, append(purseParts(), cqrsflow.Tenants())...)
	s.importFlags = " --notify mails"

	_, errs := s.run(1, "import ledger -", ledgerHeader+"1,open,a,0,\n")
	assert.Contains(t, errs, "name one with --tenant")

	for tenant, amount := range map[string]int{"acme": 1, "globex": 2} {
		rows := fmt.Sprintf("1,open,%s,0,\n2,transfer,payer,%d,%[1]s\n", tenant, amount)
		s.run(0, "import ledger - --tenant "+tenant, ledgerHeader+rows)
		assert.Equal(t, []int{amount}, s.amounts(tenant))
	}
}

func TestADryRunNeedsNoServerAndNamesSubscribers(t *testing.T) {
	t.Parallel()
	prog, err := program.New(purseParts()...)
	require.NoError(t, err)
	s := importSystem{t: t, prog: prog, dir: t.TempDir()}

	out, _ := s.run(0, "import ledger - --dry-run --json", ledgerHeader+"1,open,a,0,\n2,credit,a,1,\n2,credit,a,1,\n")
	assert.JSONEq(t, `{"rows": 3, "commands": {"school.v1.OpenWallet": 1, "school.v1.Credit": 2},
		"awaited": ["reactor credits", "reactor taxes"], "outward": ["subscriber mails"],
		"deadlines": [], "held": [],
		"files": [{"file": "-", "format": "CSV with commas", "headerLine": 1, "skipped": [], "remarks": []}]}`, out)

	const open = "import --dry-run purse/open-wallet - --column amount=balance "
	for args, want := range map[string]string{
		"--stream purse --key purse --ignore id":  `line 3: its key "a" is also that of line 2`,
		"--stream purse --key amount --ignore id": "line 3, column amount: school.v1.OpenWallet: balance",
		"--stream id --key id --ignore purse":     `line 3, column id: "4,0123E+12" has probably been rounded`,
		"--stream id --key id --time purse":       "line 2, column purse",
		"--stream id --key id":                    `column "purse": no field has this name`,
		"--stream id --key id --only pruse":       `the column "pruse", which the file does not have`,
	} {
		_, errs := s.run(1, open+args, "id;purse;amount\n1;a;1\n4,0123E+12;a;-2\n")
		assert.Contains(t, errs, want, args)
	}

	out, _ = s.run(0, "import --dry-run purse/open-wallet - --stream id --key id --only id", "id,balance\n1,1\n")
	assert.Contains(t, out, `The column "balance" was not read because of --only`)

	_, errs := s.run(2, open+"--stream id", "id;amount\n1;1\n")
	assert.Contains(t, errs, `if each purse has only one such row ever, write --key "id"`)
}
