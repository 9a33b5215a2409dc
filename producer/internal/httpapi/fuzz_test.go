package httpapi_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

func FuzzCommandBody(f *testing.F) {
	for _, s := range []string{
		apitest.PlaceBody, `{"text":"x"}`, `{}`, ``, `null`, `{"lines":[{"total":{"amount":"-1"}}]}`,
		"{\"a\":\"\xff\"}", `{"customer":"\u0000"}`, strings.Repeat("[", 1000),
	} {
		f.Add("place", []byte(s), "key")
		f.Add("annotate", []byte(s), "")
	}

	fix := apitest.New(f)
	f.Fuzz(func(t *testing.T, command string, body []byte, key string) {
		fix.T = t
		r := httptest.NewRequest(http.MethodPost, "/v1/orders/o1/"+url.PathEscape(command),
			strings.NewReader(string(body)))
		r.Header["Content-Type"] = []string{"application/json"}
		if key != "" {
			r.Header["Idempotency-Key"] = []string{key}
		}

		apitest.CheckResponse(t, fix.Send(r))
	})
}

func FuzzBatchBody(f *testing.F) {
	f.Add([]byte(`{"aggregate":"order","id":"o1","command":"place","data":` + apitest.PlaceBody + "}\n{}\n"))
	f.Add([]byte(`{"aggregate":"order","id":"o1","command":"pay","expectedVersion":"1"}`))
	f.Add([]byte("\n\r\n \xff"))
	fix := apitest.New(f)
	f.Fuzz(func(t *testing.T, body []byte) {
		fix.T = t
		r := httptest.NewRequest(http.MethodPost, "/v1/commands", strings.NewReader(string(body)))
		r.Header["Content-Type"] = []string{apitest.NDJSON}
		got := fix.Send(r)
		apitest.CheckResponse(t, got)
		if got.Status == 200 {
			for line := range strings.Lines(got.Body) {
				if !json.Valid([]byte(line)) || strings.Contains(line, `"status":500`) {
					t.Fatalf("a line of the response: %s", line)
				}
			}
		}
	})
}
