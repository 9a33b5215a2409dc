package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/texttest"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestBatch(t *testing.T) {
	f := apitest.New(t)
	lines := []struct {
		line   string
		status float64
		key    string
		want   any
	}{
		{
			`{"aggregate":"order","id":"o1","command":"place","commandId":"k1","expectedVersion":0,"data":` +
				apitest.PlaceBody + `}`,
			200,
			"version",
			1.0,
		},
		{`{"aggregate":"order","id":"o1","command":"pay"}`, 200, "version", 2.0},
		{`{"aggregate":"order","id":"o1","command":"ship","expectedVersion":"2","data":{}}`, 200, "version", 3.0},
		{
			`{"aggregate":"order","id":"o1","command":"place","commandId":"k1","data":` + apitest.PlaceBody + `}`,
			200,
			"commandId",
			"k1",
		},
		{`{"aggregate":"order","id":"o1","command":"pay"}`, 409, "code", "order_already_paid"},
		{
			`{"aggregate":"order","id":"o1","command":"annotate","expectedVersion":1,"data":{"text":"x"}}`,
			412,
			"code",
			"version_conflict",
		},
		{`{"aggregate":"order","id":"o1","command":"annotate","data":{}}`, 422, "code", "invalid_command"},
		{`{"aggregate":"orders","id":"o1","command":"pay"}`, 404, "code", "unknown_aggregate"},
		{`{"aggregate":"order","id":"o1","command":"fly"}`, 404, "code", "unknown_command"},
		{`{"aggregate":"customer","id":"c1","command":"record-purchase"}`, 404, "code", "unknown_command"},
		{`{"aggregate":"order","id":"o 1","command":"pay"}`, 400, "code", "malformed_request"},
		{
			`{"aggregate":"order","id":"o1","command":"pay","commandId":"` + strings.Repeat("k", 65) + `"}`,
			400,
			"code",
			"malformed_request",
		},
		{`{"aggregate":"order","id":"o1","command":"pay","expectedVersion":-1}`, 400, "code", "malformed_request"},
		{`{"aggregate":"order","id":"o1","command":"pay","colour":1}`, 400, "code", "malformed_request"},
		{`{"aggregate":"order","id":"o1","command":"pay","data":{"x":1}}`, 400, "code", "malformed_request"},
		{`{"aggregate":"order"`, 400, "code", "malformed_request"},
		{`[]`, 400, "code", "malformed_request"},
		{`{"aggregate":7}`, 400, "code", "malformed_request"},
		{`{"aggregate":"order","id":"o1","command":"pay"} {}`, 400, "code", "malformed_request"},
		{`{"aggregate":"account","id":"a1","command":"deposit","data":{"amount":5}}`, 200, "version", 1.0},
	}
	var body strings.Builder
	for _, l := range lines {
		body.WriteString(l.line + "\r\n\n")
	}

	r := f.Do(http.MethodPost, "/v1/commands", body.String(), "Content-Type", apitest.NDJSON).Want(200)
	if got := r.Header.Get("Content-Type"); got != apitest.NDJSON {
		t.Errorf("the content type is %q", got)
	}

	responses := strings.Split(strings.TrimSuffix(r.Body, "\n"), "\n")
	if len(responses) != len(lines) {
		t.Fatalf("%d responses to %d lines", len(responses), len(lines))
	}

	for i, text := range responses {
		got := apitest.Decode[map[string]any](t, text)
		if got["status"] != lines[i].status || got[lines[i].key] != lines[i].want {
			t.Errorf("line %d, %s: %s", i, lines[i].line, text)
		}
		if lines[i].status >= 400 && (got["traceId"] == nil || got["title"] == nil) {
			t.Errorf("line %d is an incomplete problem: %s", i, text)
		}
	}

	if got := apitest.Decode[map[string]any](t, responses[4]); got["instance"] != "/v1/orders/o1/pay" ||
		got["state"] == nil {
		t.Errorf("the rejected line: %s", responses[4])
	}

	for i, c := range f.Processor.Published()[:3] {
		if want := []string{"order.v1.PlaceOrder", "order.v1.PayOrder", "order.v1.ShipOrder"}[i]; c.Type != want {
			t.Errorf("command %d is %s, not %s: the order is lost", i, c.Type, want)
		}
	}
}

func TestALargeBatchKeepsOnlyTheLastStateOfEachStream(t *testing.T) {
	const limit, notes = 32 << 10, 40
	lines := []string{`{"aggregate":"order","id":"o1","command":"place","data":` + apitest.PlaceBody + `}`}
	for range notes {
		lines = append(lines,
			`{"aggregate":"order","id":"o1","command":"annotate","data":{"text":"`+strings.Repeat("x", 200)+`"}}`)
	}

	lines = append(lines,
		`{"aggregate":"order","id":"o1","command":"ship"}`, // rejected
		`{"aggregate":"order","id":"o1","command":"pay"}`,
		`{"aggregate":"order","id":"o2","command":"place","data":`+apitest.PlaceBody+`}`,
		`{"aggregate":"order","id":"o1","command":"fly"}`)
	type response struct {
		Status       int
		State        *struct{ Version int }
		StateOmitted bool
	}
	send := func(prefer string) (responses []response, size int) {
		f := apitest.New(t, func(c *apitest.Setup) { c.MaxBody, c.MaxBatchBody = limit, limit })
		body := f.Do(http.MethodPost, "/v1/commands", strings.Join(lines, "\n"), "Content-Type", apitest.NDJSON,
			"Prefer", prefer).Want(200).Body
		for line := range strings.Lines(body) {
			responses = append(responses, apitest.Decode[response](t, line))
		}

		return responses, len(body)
	}

	responses, size := send("return=representation")
	assert.Less(t, size, 2*limit)
	assert.Equal(t, response{Status: 200, State: &struct{ Version int }{2}}, responses[1], "within the limit")
	assert.Equal(t, []response{
		{Status: 200, StateOmitted: true},
		{Status: 409, StateOmitted: true},
		{Status: 200, State: &struct{ Version int }{notes + 2}},
		{Status: 200, State: &struct{ Version int }{1}},
		{Status: 404},
	}, responses[notes:])

	responses, _ = send("return=minimal")
	assert.Equal(t, response{Status: 200}, responses[notes], "the caller has not requested the state")
}

func TestBatchWaitsAndFails(t *testing.T) {
	f := apitest.New(t)
	f.Models["orders_search"].Err = query.ErrBehind
	line := `{"aggregate":"order","id":"o%d","command":"place","data":` + apitest.PlaceBody + "}\n"
	r := f.Do(http.MethodPost, "/v1/commands", fmt.Sprintf(line+line, 1, 2), "Content-Type", apitest.NDJSON,
		"Cqrs-Wait-For", "sql,search").Want(200)
	if n := strings.Count(r.Body, `"behind":["search"]`); n != 2 {
		t.Errorf("%d of 2 lines are behind: %s", n, r.Body)
	}

	f.Processor.Override = func(c wire.Command, _, _ string, _ []byte) (wire.Outcome, error) {
		if c.Stream == "o1" {
			return wire.Outcome{}, event.ErrUnavailable
		}

		return wire.Outcome{}, event.ErrOutcomeUnknown
	}
	r = f.Do(http.MethodPost, "/v1/commands", fmt.Sprintf(line+line, 1, 2), "Content-Type", apitest.NDJSON).Want(200)
	responses := strings.Split(r.Body, "\n")
	for i, want := range []string{`"status":503`, `"status":504`} {
		if !strings.Contains(responses[i], want) || !strings.Contains(responses[i], "commandId") {
			t.Errorf("line %d: %s", i, responses[i])
		}
	}
}

func TestEveryFormOfABatchPublishesAllItsLines(t *testing.T) {
	batch := `{"aggregate":"order","id":"o1","command":"place","data":` + apitest.PlaceBody + "}\n" +
		`{"aggregate":"order","id":"o1","command":"annotate","data":{"text":"Grüße"}}` + "\n"
	for form, body := range texttest.Forms(batch) {
		r := apitest.New(t).Do(http.MethodPost, "/v1/commands", body, "Content-Type", apitest.NDJSON).Want(200)
		assert.Equal(t, 2, strings.Count(r.Body, `"status":200`), "%s: %s", form, r.Body)
		assert.Contains(t, r.Body, "Grüße", form)
	}
}

func TestABatchWithInvalidUTF8IsRefusedAsAWhole(t *testing.T) {
	f := apitest.New(t)
	body := `{"aggregate":"order","id":"o1","command":"pay"}` + "\n\n{\"aggregate\":\"\xff\"}\n"
	problem := f.Do(http.MethodPost, "/v1/commands", body, "Content-Type", apitest.NDJSON).Want(400).Problem()
	assert.Contains(t, problem.Detail, "line 3 is not valid UTF-8")
	assert.Empty(t, f.Processor.Published())
}

func TestBadBatches(t *testing.T) {
	line := `{"aggregate":"order","id":"o1","command":"pay"}` + "\n"
	for name, tc := range map[string]struct {
		body    string
		headers []string
		status  int
		code    string
	}{
		"too many lines":   {strings.Repeat(line, 1001), nil, 413, "request_too_large"},
		"too large":        {strings.Repeat(" ", 16<<20+1), nil, 413, "request_too_large"},
		"JSON":             {line, []string{"Content-Type", "application/json"}, 415, "unsupported_media_type"},
		"key":              {line, []string{"Idempotency-Key", "k"}, 400, "malformed_request"},
		"expected version": {line, []string{"If-Match", `"1"`}, 400, "malformed_request"},
		"wait":             {line, []string{"Prefer", "wait=-1"}, 400, "malformed_request"},
	} {
		f := apitest.New(t)
		p := f.Do(http.MethodPost, "/v1/commands", tc.body,
			append([]string{"Content-Type", apitest.NDJSON}, tc.headers...)...).Want(tc.status).Problem()
		if p.Code != tc.code || len(f.Processor.Published()) > 0 {
			t.Errorf("%s: %s, %d published", name, p.Code, len(f.Processor.Published()))
		}
	}

	f := apitest.New(t)
	if r := f.Do(http.MethodPost, "/v1/commands", strings.Repeat(line, 1000), "Content-Type", apitest.NDJSON).
		Want(200); strings.Count(r.Body, "\n") != 1000 {
		t.Errorf("%d responses to 1,000 lines", strings.Count(r.Body, "\n"))
	}

	if r := f.Do(http.MethodPost, "/v1/commands", "", "Content-Type", apitest.NDJSON).Want(200); r.Body != "" {
		t.Errorf("the response to nothing is %q", r.Body)
	}

	large := `{"aggregate":"order","id":"o1","command":"annotate","data":{"text":"` + strings.Repeat("a", 1<<20) +
		`"}}` + "\n"
	r := f.Do(http.MethodPost, "/v1/commands", large+line, "Content-Type", apitest.NDJSON).Want(200)
	if responses := strings.Split(r.Body, "\n"); !strings.Contains(responses[0], `"status":413`) ||
		!strings.Contains(responses[1], `"status":409`) {
		t.Errorf("a large line: %.300s", r.Body)
	}
}

func TestABatchNamesTheFieldThatReplacesAHeader(t *testing.T) {
	f := apitest.New(t)
	for header, field := range map[string]string{
		"Idempotency-Key": "commandId",
		"If-Match":        "expectedVersion",
		"If-None-Match":   "expectedVersion",
		"Cqrs-Unit":       "unit",
	} {
		refusal := f.Do(http.MethodPost, "/v1/commands", "", "Content-Type", apitest.NDJSON, header, "1").
			Want(400).Problem()
		assert.Contains(t, refusal.Detail, "set "+field+" on each line", header)
	}
}

func TestARefusalBeforeTheProcessorLeavesEarlierAttemptsOpen(t *testing.T) {
	f := apitest.New(t)
	const path = "/v1/orders/o1/pay"
	assert.Empty(t, f.Do(http.MethodPost, path, "{").Want(400).Problem().EarlierAttempts)

	retried := f.Do(http.MethodPost, path, "{", "Idempotency-Key", "k").Want(400).Problem()
	assert.Equal(t, "unknown", retried.EarlierAttempts)
	assert.Contains(t, retried.Detail, "may have been accepted")

	const line = `{"aggregate":"order","id":"o1","command":"unknown","commandId":"k"}`
	assert.Contains(t, f.Do(http.MethodPost, "/v1/commands", line, "Content-Type", apitest.NDJSON).Body,
		"earlierAttempts")
}

func TestARequestThatCannotBeARetryIsNotWarnedOfEarlierAttempts(t *testing.T) {
	f := apitest.New(t)
	const path = "/v1/orders/o1/pay"
	const line = `{"aggregate":"order","id":"o1","command":"pay","commandId":"once:k"}`
	for name, body := range map[string]string{
		"the gateway has generated the key": f.Do(http.MethodPost, path, `{"misspelt":1}`,
			"Idempotency-Key", "k", "Cqrs-Generated-Key", "true").Want(400).Body,
		"the key is invalid": f.Do(http.MethodPost, path, "{}", "Idempotency-Key", "once:k").Want(400).Body,
		"the key of a line is invalid": f.Do(http.MethodPost, "/v1/commands", line,
			"Content-Type", apitest.NDJSON).Body,
		"a batch has no key":      f.Do(http.MethodPost, "/v1/commands", "", "Idempotency-Key", "k").Body,
		"a query changes nothing": f.Do(http.MethodGet, "/v1/nothing", "", "Idempotency-Key", "k").Want(404).Body,
	} {
		assert.NotContains(t, body, "earlier", name)
	}
}

func TestAClientCannotChooseAPermanentID(t *testing.T) {
	f := apitest.New(t)
	assert.Contains(t, f.Do(http.MethodPost, "/v1/orders/o1/pay", "{}", "Idempotency-Key", "once:k").Want(400).Body,
		"reserved")

	const line = `{"aggregate":"order","id":"o1","command":"pay","commandId":"once:k"}`
	assert.Contains(t, f.Do(http.MethodPost, "/v1/commands", line, "Content-Type", apitest.NDJSON).Body, "reserved")
	assert.Empty(t, f.Processor.Published())
}
