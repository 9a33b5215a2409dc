package elastic

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestUsable(t *testing.T) {
	for name, c := range map[string]struct {
		privileges, indexes string
		status              int // of the list of indexes
		says                string
	}{
		"all privileges": {`{"has_all_requested":true}`, `{}`, 200, ""},
		"OpenSearch":     {`no such API`, `{}`, 200, ""},
		"may only read": {
			`{"has_all_requested":false}`,
			`{}`,
			200,
			`{"indices":[{"names":["cqrsflow-*"],"privileges":["read","write","manage"]}]}`,
		},
		"may not even see": {`no such API`, `{}`, 403, "lacks privileges"},
		"a web server":     {`<html>`, `<html>`, 200, "as Elasticsearch or OpenSearch would"},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "_has_privileges") {
				fmt.Fprint(w, c.privileges)
				return
			}

			w.WriteHeader(c.status)
			fmt.Fprint(w, c.indexes)
		}))
		defer node.Close()
		client, err := Connect(Config{URLs: []string{node.URL}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.CheckAccess(t.Context(), true); (err == nil) != (c.says == "") ||
			!strings.Contains(fmt.Sprint(err), c.says) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
