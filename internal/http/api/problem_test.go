package api_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

func TestProblem(t *testing.T) {
	cause := errors.New("10.0.0.7 refused")
	p := api.CustomProblem(http.StatusConflict, "order_gone", "Order gone", "It is gone.",
		event.FieldError{Field: "id", Message: "is gone"}).With("Retry-After", "1").Because(cause)
	if !errors.Is(p, cause) || p.Error() != "order_gone: It is gone.: 10.0.0.7 refused" {
		t.Error(p)
	}

	w := httptest.NewRecorder()
	p.Write(w, httptest.NewRequest(http.MethodGet, "/v1/orders/a%2Fb?secret=1", nil), "t-1")
	const want = `{"type":"/docs#problem-order_gone","title":"Order gone","status":409,"detail":"It is gone.","instance":"/v1/orders/a%2Fb","code":"order_gone","traceId":"t-1",` +
		`"errors":[{"field":"id","message":"is gone"}]}` + "\n"
	if h := w.Header(); w.Code != http.StatusConflict || w.Body.String() != want ||
		h.Get("Content-Type") != api.ProblemContentType || h.Get("Retry-After") != "1" ||
		h.Get("Cache-Control") != "no-store" {
		t.Errorf("%d %v\n%s", w.Code, h, w.Body)
	}

	if p.TraceID != "" {
		t.Error("writing it has changed it")
	}
}

// The page has the same text, escaped.
func TestPage(t *testing.T) {
	p := api.CustomProblem(http.StatusTooManyRequests, "rate_limited", "Too many", "Not <script>so</script> fast.").
		With("Retry-After", "7")
	w := httptest.NewRecorder()
	p.WritePage(w, httptest.NewRequest(http.MethodGet, "//elsewhere.example/%22", nil), "t-1")
	body, h := w.Body.String(), w.Header()
	for _, want := range []string{
		"<h1>Too many</h1>", "Not &lt;script&gt;so&lt;/script&gt; fast.",
		"Try again in 7 s.", "rate_limited", "t-1",
	} {
		if !strings.Contains(body, want) {
			t.Errorf("the page lacks %s:\n%s", want, body)
		}
	}

	if strings.Contains(body, "elsewhere") || w.Code != http.StatusTooManyRequests || h.Get("Retry-After") != "7" ||
		h.Get("Cache-Control") != "no-store" ||
		!strings.Contains(h.Get("Content-Security-Policy"), "default-src 'none'") {
		t.Errorf("%d %v\n%s", w.Code, h, body)
	}

	for accept, want := range map[string]bool{
		"":                     false,
		"*/*":                  false,
		"application/json":     false,
		"text/html;q=0":        false,
		"text/html, */*;q=0.8": true,
		"a, text/html;q=0.9":   true,
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("Accept", accept)
		if api.AcceptsHTML(r) != want {
			t.Errorf("%q: %v", accept, !want)
		}
	}
}

func TestTheOutermostCategoryDecidesTheStatus(t *testing.T) {
	err := fmt.Errorf("%w: %w", event.ErrUnavailable, event.ErrNotFound)
	if got := api.ProblemOf(err).Status; got != http.StatusServiceUnavailable {
		t.Errorf("the status is %d, want 503", got)
	}
}
