package apitest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
)

// Do sends a request. Headers are alternating names and values; an empty value removes the header.
func (f *Fixture) Do(method, path, body string, headers ...string) Reply {
	f.T.Helper()
	var content io.Reader
	if body != "" {
		content = strings.NewReader(body)
	}

	r := httptest.NewRequest(method, path, content)
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}

	for i := 0; i+1 < len(headers); i += 2 {
		if headers[i+1] == "" {
			r.Header.Del(headers[i])
		} else {
			r.Header.Set(headers[i], headers[i+1])
		}
	}

	return f.Send(r)
}

// Send serves a request, and reads the response.
func (f *Fixture) Send(r *http.Request) Reply {
	f.T.Helper()
	w := httptest.NewRecorder()
	f.API.ServeHTTP(w, r)
	res := w.Result()
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		f.T.Fatal(err)
	}

	return Reply{T: f.T, Status: res.StatusCode, Header: res.Header, Body: string(text)}
}

// PlaceBody is a valid body of the command that places an order, for the customer c1.
const PlaceBody = `{"customer":"c1","lines":[{"sku":"cd","name":"A CD","quantity":2,"price":{"amount":"5.5","currency":"USD"}}],"notes":"Wrap it."}`

// As sends a request as a caller of the form "user/role". See [ByName].
func (f *Fixture) As(who, method, path, body string) Reply {
	f.T.Helper()
	return f.Do(method, path, body, "Authorization", "Bearer "+who)
}

// NDJSON is the content type of batches.
const NDJSON = "application/x-ndjson"
