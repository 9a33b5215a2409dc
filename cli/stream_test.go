package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The list of events shows which variant decided them, but has no empty column if there were no variants.
func TestStreamShowsVariants(t *testing.T) {
	const placed = `{"type":"order.v1.OrderPlaced","sequence":1,"time":"t","recordedTime":"r","data":{}`
	for items, want := range map[string]string{
		placed + `}`: "VERSION  TYPE                  TIME  RECORDED  DATA\n1        order.v1.OrderPlaced  t     r  " +
			"       {}\n",
		placed +
			`,"assignment":{"experiment":"shipping","variant":"v2","unit":"ada"}},{"type":"x","sequence":2,"time":"t","recordedTime":"r","data":null}`: "" +
			"VERSION  TYPE                  TIME  RECORDED  VARIANT      DATA\n" +
			"1        order.v1.OrderPlaced  t     r         shipping=v2  {}\n" +
			"2        x                     t     r         -            null\n",
	} {
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, `{"items":[`+items+`]}`)
		}))
		code, out, errs := runCLI(t, "", nil, "stream", "show", "order/o-1", "--server", api.URL)
		api.Close()
		if code != 0 || out != want {
			t.Errorf("%d\n%s%s\nwant\n%s", code, out, errs, strings.TrimSpace(want))
		}
	}
}
