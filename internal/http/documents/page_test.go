package documents_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
)

func TestDocs(t *testing.T) {
	f := documented(t)
	r := f.Do(http.MethodGet, "/docs", "").Want(200)
	if got := r.Header.Get("Content-Type"); got != "text/html; charset=utf-8" {
		t.Errorf("the content type is %q", got)
	}

	for _, m := range regexp.MustCompile(`(?:src|href)="([^"]*)"`).FindAllStringSubmatch(r.Body, -1) {
		if m[1] != "/openapi.json" && !strings.HasPrefix(m[1], "#") {
			t.Errorf("the page refers to %s", m[1])
		}

		if id, ok := strings.CutPrefix(m[1], "#"); ok && !strings.Contains(r.Body, `id="`+id+`"`) {
			t.Errorf("the link #%s leads nowhere", id)
		}
	}

	for _, k := range api.ProblemKinds {
		if !strings.Contains(r.Body, `id="problem-`+k.Code+`"`) {
			t.Errorf("the problem %s is not described", k.Code)
		}
	}

	if named := f.Do(http.MethodGet, "/docs", "", "X-Forwarded-Host", "shop.example", "X-Forwarded-Proto",
		"https"); !strings.Contains(named.Body, "curl https://shop.example/v1/orders") ||
		strings.Contains(named.Body, documents.ExampleHost) {
		t.Error("the examples do not name this server")
	}

	if evil := f.Do(http.MethodGet, "/docs", "", "X-Forwarded-Host", "a'; rm"); strings.Contains(evil.Body, "a'; rm") {
		t.Error("the examples have what a header says")
	}
	if strings.Contains(r.Body, "<script") || strings.Contains(r.Body, "ZgotmplZ") {
		t.Error("the page has a script, or something that the template rejected")
	}

	f.Do(http.MethodGet, "/docs", "", "If-None-Match", r.Header.Get("ETag")).Want(304)
	if f.Do(http.MethodGet, "/openapi.json", "", "If-None-Match", "*").Want(304).Body != "" {
		t.Error("a 304 has a body")
	}
}
