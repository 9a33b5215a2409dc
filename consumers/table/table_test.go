//go:build integration || full

package table_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"
	"google.golang.org/genproto/googleapis/type/date"
	"google.golang.org/genproto/googleapis/type/decimal"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/projection/projectiontest"
	"github.com/cqrsflow/cqrsflow/consumers/table"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/console"
	ledgerv1 "github.com/cqrsflow/cqrsflow/internal/testkit/ledger/v1"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

var accounts = decider.New[*ledgerv1.Booked]("account",
	decider.Handle(func(_ decider.CommandInfo, _ *ledgerv1.Booked, cmd *ledgerv1.Book) (decider.Events, error) {
		return decider.Events{cmd.Booking}, nil
	}),
	decider.Apply(func(state, e *ledgerv1.Booked) {
		proto.Reset(state)
		proto.Merge(state, e)
	}))

var totals = table.New[*ledgerv1.Total]("daily_totals",
	table.Key("day", "payee"), table.Alphabetical("payee"), table.Index("cents"), table.Relation("owner", "payee")).
	On(func(rows table.Rows[*ledgerv1.Total], _ *event.Recorded, e *ledgerv1.Booked) {
		row := rows.At(&ledgerv1.Total{Day: e.Day, Payee: e.Payee})
		row.Cents += e.Cents
		row.Rate = e.Rate
	})

type payeeSum struct {
	Payee string `json:"payee"`
	Cents int64  `json:"cents"`
}

// bookedSums reads the typed columns of the table of events.
var bookedSums = query.Spec[[]payeeSum]{
	Path: "/v1/sums", Model: "bookings", Summary: "Sum up the bookings of January.",
	Handle: func(ctx context.Context, r *query.Request) ([]payeeSum, error) {
		rows, _ := r.Tx.Query(ctx, `SELECT payee, sum(cents) FROM bookings
			WHERE day < date '2027-02-01' AND rate < 50 AND time <= now() GROUP BY payee ORDER BY payee`)
		return pgx.CollectRows(rows, pgx.RowToStructByPos[payeeSum])
	},
}

const policies = `
@id("analysts") permit (principal == User::"analyst", action, resource);
@id("owners") permit (principal is User, action == Action::"daily_totals.read", resource)
when { resource.owner == principal };
@id("lists") permit (principal is User, action == Action::"accounts.read", resource);`

func TestMain(m *testing.M) {
	login := func(r *http.Request) (principal.Principal, error) {
		return principal.Principal{Kind: principal.User, ID: r.Header.Get("Login")}, nil
	}
	cqrsflowtest.Main(m, cqrsflow.Config{Authenticate: login},
		cqrsflow.Aggregate(accounts, cqrsflow.List("payee", "day", "rate"), cqrsflow.Alphabetical("payee")),
		table.Part(totals), table.OfEvents[*ledgerv1.Booked]("bookings"), cqrsflow.Query(bookedSums),
		cqrsflow.Policies(policies), console.Part())
}

func booking(payee string, cents int64, month, day int32, rate string) *ledgerv1.Booked {
	return &ledgerv1.Booked{
		Payee: payee, Cents: cents, Day: &date.Date{Year: 2027, Month: month, Day: day},
		Rate: &decimal.Decimal{Value: rate},
	}
}

const formula = "x;=1+1"

// book records the same events for all tests. A repetition has no effect.
func book(t *testing.T) {
	withFee := booking("adam", 5, 1, 9, "-3.00")
	withFee.Fee, withFee.Tags = &typev1.Money{Amount: "0.50", Currency: "EUR"}, []string{"a", "b"}
	client := cqrsflowtest.Client(t, accounts)
	for id, e := range map[string]*ledgerv1.Booked{
		"a": withFee,
		"b": booking("Zoe", -70, 1, 10, "-20.50"),
		"c": booking("Émile", 0, 11, 2, "100.00"),
		"d": booking(formula, 1000, 2, 1, "9.00"),
		"e": booking("adam", 6, 1, 9, "-3.00"),
	} {
		_, err := client.Do(t.Context(), event.StreamID(id), &ledgerv1.Book{Booking: e}, producer.WithID("first"))
		require.NoError(t, err)
	}

	cqrsflowtest.AwaitIdle(t)
}

func get(t *testing.T, user, path, accept string) *httptest.ResponseRecorder {
	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil)
	request.Header.Set("Login", user)
	request.Header.Set("Accept", accept)
	response := httptest.NewRecorder()
	cqrsflowtest.Start(t).App.ServeHTTP(response, request)
	return response
}

// payees returns the payees on all pages, each of which has two rows.
func payees(t *testing.T, user, path string) string {
	var found []string
	for cursor := ""; ; {
		response := get(t, user, path+"&limit=2"+cursor, "application/json")
		require.Equal(t, http.StatusOK, response.Code, "%s: %s", path, response.Body)
		page := gjson.Parse(response.Body.String())
		for _, payee := range page.Get("items.#.payee").Array() {
			found = append(found, payee.Str)
		}

		if !page.Get("cursor").Exists() {
			return strings.Join(found, " ")
		}

		cursor = "&cursor=" + page.Get("cursor").Str
	}
}

func TestRowsAreFilteredAndSortedByValue(t *testing.T) {
	book(t)
	for path, want := range map[string]string{
		"/v1/daily-totals?":                                    "adam Zoe x;=1+1 Émile",
		"/v1/daily-totals?sort=payee":                          "adam Émile x;=1+1 Zoe",
		"/v1/daily-totals?sort=-cents":                         "x;=1+1 adam Émile Zoe",
		"/v1/daily-totals?sort=rate":                           "Zoe adam x;=1+1 Émile",
		"/v1/daily-totals?cents=11":                            "adam",
		"/v1/daily-totals?dayFrom=2027-01-10&dayTo=2027-02-01": "Zoe x;=1+1",
		"/v1/accounts?sort=-payee":                             "Zoe x;=1+1 Émile adam adam",
		"/v1/accounts?sort=rate":                               "Zoe adam adam x;=1+1 Émile",
		"/v1/accounts?sort=day&minRate=-3&maxRate=9":           "adam adam x;=1+1",
		"/v1/accounts?sort=-day&dayFrom=2027-01-10":            "Émile x;=1+1 Zoe",
		"/v1/bookings?sort=payee":                              "Zoe adam adam x;=1+1 Émile",
		"/v1/bookings?stream=b":                                "Zoe",
	} {
		assert.Equal(t, want, payees(t, "analyst", path), path)
	}

	for _, params := range []string{"sort=nothing", "cents=x", "dayFrom=2027-02-30", "cursor=x", "unknown=1"} {
		assert.Equal(t, http.StatusBadRequest, get(t, "analyst", "/v1/daily-totals?"+params, "*/*").Code, params)
	}

	var cents []int64
	for row, err := range cqrsflow.ReadTable(t.Context(), cqrsflowtest.Start(t).App, totals, query.PageSize(1)) {
		require.NoError(t, err)
		cents = append(cents, row.Cents)
	}

	assert.Equal(t, []int64{11, -70, 1000, 0}, cents)
}

func TestDownloadsHaveAllPages(t *testing.T) {
	book(t)
	for path, want := range map[string]string{
		"/v1/daily-totals?limit=1&sort=cents": "payee,day,cents,rate,successor\nZoe,2027-01-10,-70,-20.50,\n" +
			"Émile,2027-11-02,0,100.00,\nadam,2027-01-09,11,-3.00,\nx;'=1+1,2027-02-01,1000,9.00,\n",
		"/v1/daily-totals?payee=nobody": "payee,day,cents,rate,successor\n",
		"/v1/sums":                      "payee,cents\nZoe,-70\nadam,11\n",
	} {
		response := get(t, "analyst", path, "text/csv")
		assert.Equal(t, "\ufeff"+want, response.Body.String(), path)
		assert.Equal(t, "text/csv; charset=utf-8", response.Header().Get("Content-Type"))
	}

	for _, path := range []string{"/v1/accounts?limit=1", "/v1/bookings?limit=1"} {
		file := get(t, "analyst", path, "text/csv").Body.String()
		assert.Regexp(t, `,\d{4}-\d\d-\d\d \d\d:\d\d:[\d.]+,`, file, "a time as spreadsheets read it")
		assert.Equal(t, 6, strings.Count(file, "\n"), file)
		assert.Contains(t, file, `adam,5,2027-01-09,-3.00,0.50,EUR,"[""a"",""b""]"`)
	}
}

func TestPoliciesSelectTheRows(t *testing.T) {
	book(t)
	assert.Equal(t, "adam", payees(t, "adam", "/v1/daily-totals?"))
	assert.Equal(t, 2, strings.Count(get(t, "adam", "/v1/daily-totals", "text/csv").Body.String(), "\n"))
	for _, path := range []string{"/v1/bookings", "/v1/sums", "/console/downloads/bookings"} {
		assert.Equal(t, http.StatusForbidden, get(t, "adam", path, "text/csv").Code, "the list does not open %s", path)
	}

	home := get(t, "adam", "/console/", "text/html").Body.String()
	assert.Contains(t, home, "/console/tables/daily_totals")
	assert.NotContains(t, home, "/console/tables/bookings")
}

func TestTheConsoleShowsAndDownloadsATable(t *testing.T) {
	book(t)
	page := get(t, "analyst", "/console/tables/daily_totals?maxCents=11", "text/html").Body.String()
	assert.Contains(t, page, `<td>Émile</td><td>2027-11-02</td><td class="num">0</td><td class="num">100.00</td>`)
	assert.Contains(t, page, "2027-01-10, Zoe: -70", "a bar of the chart")
	assert.NotContains(t, page, "1,000")

	const address = "/console/downloads/daily-totals?maxCents=11"
	assert.Contains(t, page, `href="`+address+`"`)
	file := get(t, "analyst", address, "*/*")
	assert.Equal(t, get(t, "analyst", "/v1/daily-totals?maxCents=11", "text/csv").Body.String(), file.Body.String())
	assert.Equal(t, "attachment; filename=daily_totals.csv", file.Header().Get("Content-Disposition"))
	assert.Equal(t, http.StatusNotFound, get(t, "analyst", "/console/downloads/principal", "*/*").Code)
}

func TestGivenTable(t *testing.T) {
	projectiontest.GivenTable(t, totals).
		When("a", booking("adam", 5, 1, 9, "1")).
		When("b", booking("adam", -7, 1, 9, "2")).
		Then("SELECT payee, day::text, cents FROM daily_totals", "adam, 2027-01-09, -2")
}

func TestInvalidTablesAreRefused(t *testing.T) {
	define := func(name string, options ...table.Option) cqrsflow.Part {
		return table.Part(table.New[*ledgerv1.Total](name, options...).
			On(func(table.Rows[*ledgerv1.Total], *event.Recorded, *ledgerv1.Booked) {}))
	}
	for want, invalid := range map[string]cqrsflow.Part{
		"has no key":                  define("totals"),
		"cannot be in its key":        define("totals", table.Key("rate")),
		"nothing":                     define("totals", table.Key("nothing")),
		"cannot be Alphabetical":      define("totals", table.Key("payee"), table.Alphabetical("cents")),
		"lower case letters":          define("Totals", table.Key("payee")),
		"accounts":                    define("accounts", table.Key("payee")),
		"reads no events":             table.Part(table.New[*ledgerv1.Total]("totals", table.Key("payee"))),
		"of the type ledger.v1.Total": table.OfEvents[*ledgerv1.Total]("totals"),
	} {
		_, err := cqrsflow.New(cqrsflow.Config{}, cqrsflow.Aggregate(accounts, cqrsflow.List()), invalid)
		require.ErrorIs(t, err, event.ErrConfig, want)
		assert.ErrorContains(t, err, want)
	}
}
